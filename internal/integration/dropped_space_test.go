package integration_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

func (c *cluster) setCapacity(of func(used uint64) uint64) {
	for _, disk := range c.disks {
		disk.SetCapacity(of(disk.Used()))
	}
}

func (c *cluster) putLarge(name string, key int) error {
	value := make([]byte, 128<<10)
	rand.Read(value)
	_, err := c.Host(0).DB(name).Put(c.within(5*time.Second), []byte(strconv.Itoa(key)), value)
	return err
}

// fill writes to a store until a write fails, and returns the last key that it has acknowledged.
func (c *cluster) fill(name string) string {
	key := 0
	for c.putLarge(name, key) == nil {
		key++
	}
	return strconv.Itoa(key - 1)
}

// fillWithTenant creates the stores "greedy" and "other", and lets the first take the space of both.
func (c *cluster) fillWithTenant() (greedy kv.GroupInfo, lastKey string) {
	greedy = c.create("greedy", 0)
	c.create("other", 0)
	c.awaitBackup()
	c.setCapacity(func(used uint64) uint64 { return used + 16<<20 })
	lastKey = c.fill("greedy")
	c.fill("other")
	return greedy, lastKey
}

func (c *cluster) hasFiles(i int, g kv.GroupInfo) bool {
	names, _ := c.disks[i].List(datadir.Replica("data", node.GroupID(g.ID)))
	return slices.ContainsFunc(names, func(name string) bool { return name != datadir.DroppedFile })
}

func (c *cluster) requireWrites(name string) {
	for key := range 16 {
		require.NoError(c.t, c.putLarge(name, key))
	}
}

// slowBucket delays all writes.
type slowBucket struct {
	archive.Storage
	delay *atomic.Int64
}

func (b slowBucket) Put(ctx context.Context, name string, data []byte) error {
	select {
	case <-time.After(time.Duration(b.delay.Load())):
		return b.Storage.Put(ctx, name, data)
	case <-ctx.Done():
		return ctx.Err()
	}
}

func TestAFullNodeDeletesADroppedStoreAfterItsLastBackup(t *testing.T) {
	var delay atomic.Int64
	configure := func(_ int, o *kv.HostOptions) {
		o.Archive.Storage = slowBucket{o.Archive.Storage, &delay}
		o.Archive.Interval = 10 * time.Minute
	}
	withCluster(t, 3, configure, func(c *cluster) {
		greedy, lastKey := c.fillWithTenant()
		delay.Store(int64(time.Second))
		require.NoError(t, c.Host(0).DropGroup(c.ctx, "greedy"))
		// The nodes take turns at the archive, after random pauses.
		for i := range c.disks {
			require.Eventually(t, func() bool { return !c.hasFiles(i, greedy) }, 2*time.Minute, time.Second)
		}
		time.Sleep(5 * time.Second)
		c.requireWrites("other")

		c.setCapacity(func(uint64) uint64 { return 0 })
		_, err := c.Host(0).RestoreGroup(c.ctx, kv.GroupRestore{Name: "greedy"})
		require.NoError(t, err)
		require.Contains(t, c.keys(c.Host(0).DB("greedy"), kv.Linearizable), lastKey)
	})
}

func TestAFullNodeDoesNotWaitForAnArchiveThatFails(t *testing.T) {
	for _, outage := range []struct {
		name  string
		down  bool
		delay time.Duration
		wait  time.Duration
	}{
		{name: "down", down: true, wait: 10 * time.Second},
		{name: "hung", delay: time.Hour, wait: 40 * time.Second},
	} {
		t.Run(outage.name, func(t *testing.T) {
			var delay atomic.Int64
			configure := func(_ int, o *kv.HostOptions) { o.Archive.Storage = slowBucket{o.Archive.Storage, &delay} }
			withCluster(t, 3, configure, func(c *cluster) {
				c.fillWithTenant()
				c.bucket.down.Store(outage.down)
				delay.Store(int64(outage.delay))
				require.NoError(t, c.Host(0).DropGroup(c.ctx, "greedy"))
				time.Sleep(outage.wait)
				c.requireWrites("other")
				c.bucket.down.Store(false)
				delay.Store(0)
			})
		})
	}
}

func withoutArchive(_ int, o *kv.HostOptions) { o.Archive = kv.ArchiveOptions{} }

func TestDroppedStoresAreDeletedWhenTheDiskFillsLater(t *testing.T) {
	withCluster(t, 3, withoutArchive, func(c *cluster) {
		var dropped []kv.GroupInfo
		for i := range 3 {
			dropped = append(dropped, c.create(fmt.Sprint("old", i), 64))
			require.NoError(t, c.Host(0).DropGroup(c.ctx, dropped[i].Name))
		}
		c.create("other", 0)
		time.Sleep(65 * time.Second)
		require.True(t, c.hasFiles(0, dropped[0]), "the disk has space")

		c.setCapacity(func(used uint64) uint64 { return used + 1<<20 })
		for key := 0; c.putLarge("other", key) == nil && c.hasFiles(0, dropped[0]); key++ {
		}
		time.Sleep(5 * time.Second)
		c.requireWrites("other")
	})
}

func TestAStoreThatARoleNamesIsDroppedWhenAllStoresAreFull(t *testing.T) {
	withCluster(t, 3, withoutArchive, func(c *cluster) {
		role := access.Role{Name: "tenant", Rules: []access.Rule{{Group: "greedy", Rights: access.Read}}}
		_, err := c.Store(c.Leader()).ChangeAccess(c.ctx, 0, access.SetRole(role))
		require.NoError(t, err)
		c.fillWithTenant()
		c.fill("kv")
		time.Sleep(5 * time.Second)

		role.Rules = append(role.Rules, access.Rule{Group: "other", Rights: access.Read})
		_, err = c.Store(c.Leader()).ChangeAccess(c.ctx, 0, access.SetRole(role))
		require.ErrorIs(t, err, kv.ErrDiskFull, "only a role that shrinks may use the reserve")

		follower := (c.Leader() + 1) % 3
		require.NoError(t, c.Host(follower).DropGroup(c.within(20*time.Second), "greedy"))
		time.Sleep(5 * time.Second)
		c.requireWrites("other")
		state, err := c.Store(0).Access(c.ctx)
		require.NoError(t, err)
		role, _ = state.Role("tenant")
		require.Empty(t, role.Rules)
	})
}

func TestALongerKeepDroppedHoldsOnAFullDisk(t *testing.T) {
	configure := func(_ int, o *kv.HostOptions) { o.Node.KeepDropped = 61 * time.Minute }
	withCluster(t, 3, configure, func(c *cluster) {
		greedy, _ := c.fillWithTenant()
		require.NoError(t, c.Host(0).DropGroup(c.ctx, "greedy"))
		time.Sleep(2 * time.Minute)
		require.True(t, c.hasFiles(0, greedy))
		require.Error(t, c.putLarge("other", 0))
	})
}

func TestAReplicaThatMovedStaysOnAFullDiskUntilItsGroupIsDropped(t *testing.T) {
	withOptions(t, 3, kvtest.Options{}, withoutArchive, func(c *cluster) {
		moved, err := c.Host(0).CreateGroup(c.ctx, kv.NewGroup{Name: "moved", Replicas: 3})
		require.NoError(t, err)
		require.NoError(t, c.putLarge("moved", 0))
		removal := []kv.MemberChange{{Kind: kv.RemoveMember, ID: c.ID(2)}}
		_, err = c.Host(c.LeaderOf("moved")).Store("moved").ChangeMembers(c.ctx, removal, nil)
		require.NoError(t, err)
		time.Sleep(5 * time.Second)
		require.Nil(t, c.Host(2).Store("moved"))
		c.setCapacity(func(used uint64) uint64 { return used })
		c.fill("kv")
		time.Sleep(2 * time.Minute)
		require.True(t, c.hasFiles(2, moved))

		for _, disk := range c.disks[:2] {
			disk.SetCapacity(0)
		}
		time.Sleep(5 * time.Second)
		require.NoError(t, c.Host(0).DropGroup(c.within(20*time.Second), "moved"))
		time.Sleep(5 * time.Second)
		require.False(t, c.hasFiles(2, moved))
	})
}

func TestADropEndsOnADiskWithoutAFreeBlock(t *testing.T) {
	withCluster(t, 3, func(_ int, o *kv.HostOptions) { o.Archive.Interval = 10 * time.Minute }, func(c *cluster) {
		c.create("other", 0)
		c.awaitBackup()
		c.create("greedy", 128)
		c.setCapacity(func(used uint64) uint64 { return used })
		c.fill("other")
		require.NoError(t, c.Host(0).DropGroup(c.within(20*time.Second), "greedy"))
		time.Sleep(5 * time.Second)
		c.requireWrites("other")

		c.setCapacity(func(uint64) uint64 { return 0 })
		_, err := c.Host(0).RestoreGroup(c.ctx, kv.GroupRestore{Name: "greedy"})
		require.NoError(t, err)
		require.Len(t, c.keys(c.Host(0).DB("greedy"), kv.Linearizable), 128)
	})
}

// needsSpaceToDrop is like Pebble, which must flush the deletion of a store's keys.
type needsSpaceToDrop struct {
	statemachine.Factory
	full, stored *atomic.Bool
}

func (f needsSpaceToDrop) Epochs(uint64, string) ([]uint64, error) {
	if f.stored.Load() {
		return []uint64{1}, nil
	}
	return nil, nil
}

func (f needsSpaceToDrop) Drop(statemachine.Place) error {
	if f.full.Load() {
		return fmt.Errorf("%w: %w", statemachine.ErrNoSpace, fs.ErrNoSpace)
	}
	f.stored.Store(false)
	return nil
}

func TestADropFreesTheLogWhileTheEngineLacksSpace(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		var full atomic.Bool
		var stored [3]atomic.Bool
		configure := func(i int, o *kv.HostOptions) {
			withoutArchive(i, o)
			factory := needsSpaceToDrop{&catalog.Factory{Changed: func() {}}, &full, &stored[i]}
			machine := node.GroupOptions{ID: 9, Name: "machine", Factory: factory}
			o.Groups = append(o.Groups, kv.GroupOptions{GroupOptions: machine})
		}
		withOptions(t, 3, kvtest.Options{}, configure, func(c *cluster) {
			time.Sleep(5 * time.Second) // The catalog begins.
			full.Store(true)
			stored[0].Store(true)
			require.ErrorIs(t, c.Host(0).DropGroup(c.within(10*time.Second), "machine"), kv.ErrUncertain)
			require.False(t, c.hasFiles(0, kv.GroupInfo{ID: 9}))

			if restarts {
				c.Crash(0)
			}
			full.Store(false)
			if restarts {
				c.Restart(0)
			}
			time.Sleep(time.Minute)
			require.False(t, stored[0].Load())
			c.create("machine", 1)
		})
	}
}

func TestADropOnAFullDiskDeletesTheLogEvenIfTheShortageEnds(t *testing.T) {
	var delay atomic.Int64
	configure := func(_ int, o *kv.HostOptions) { o.Archive.Storage = slowBucket{o.Archive.Storage, &delay} }
	withCluster(t, 3, configure, func(c *cluster) {
		greedy, _ := c.fillWithTenant()
		time.Sleep(3 * time.Second)
		delay.Store(int64(time.Second))
		require.NoError(t, c.Host(0).DropGroup(c.ctx, "greedy"))
		c.setCapacity(func(uint64) uint64 { return 0 })
		time.Sleep(2 * time.Minute)
		require.False(t, c.hasFiles(0, greedy))
	})
}

func TestNodesRestartAfterADeletionThatTheyCouldNotRecord(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		withOptions(t, nodes, kvtest.Options{}, withoutArchive, func(c *cluster) {
			greedy, err := c.Host(0).CreateGroup(c.ctx, kv.NewGroup{Name: "greedy", Replicas: nodes})
			require.NoError(t, err)
			c.requireWrites("greedy")
			c.setCapacity(func(uint64) uint64 { return 1 }) // No deletion makes room.
			require.ErrorIs(t, c.Host(0).DropGroup(c.within(20*time.Second), "greedy"), kv.ErrUncertain)
			for i := range nodes {
				require.False(t, c.hasFiles(i, greedy))
			}
			for i := range nodes {
				c.Crash(i)
			}
			c.capacity = 1 << 30
			for i := range nodes {
				c.Restart(i)
				time.Sleep(time.Second)
				for _, problem := range c.Host(i).Problems() {
					require.NotContains(t, problem.Groups, "greedy", "%+v", problem)
				}
			}
			time.Sleep(time.Minute)
			for i := range nodes {
				require.NoError(t, c.Host(i).Healthy())
			}
			_, err = c.Host(0).CreateGroup(c.ctx, kv.NewGroup{Name: "greedy", Replicas: nodes})
			require.NoError(t, err)
			require.Empty(t, c.keys(c.Host(0).DB("greedy"), kv.Linearizable))
		})
	}
}
