package integration_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/raft"
)

const (
	tenants = 12
	// smallDisk has room for half of the tenants with 32 keys, and not for all.
	smallDisk = 24 << 20
)

func tenant(i int) string { return fmt.Sprint("tenant-", i) }

// createTenants returns the IDs of the tenants' stores, once the archive has them.
func (c *cluster) createTenants(keys int) (ids []uint64) {
	for i := range tenants {
		ids = append(ids, c.create(tenant(i), keys).ID)
	}
	c.awaitBackup()
	return ids
}

// wipeAll loses all disks. The next nodes have the first three as their seeds, and so need no others to begin.
func (c *cluster) wipeAll() {
	c.seeds = []string{"n1:7410", "n2:7410", "n3:7410"}
	for i := range c.Size() {
		c.Wipe(i)
	}
}

func (c *cluster) startAndAwait(nodes ...int) {
	for _, i := range nodes {
		c.Restart(i)
	}
	for _, i := range nodes {
		for began := time.Now(); c.Host(i).Ready() != nil; time.Sleep(10 * time.Millisecond) {
			require.Less(c.t, time.Since(began), 2*time.Minute, "node %d: %v", i, c.Host(i).Ready())
		}
	}
}

func (c *cluster) requireTenants(ids []uint64, keys int) {
	info, err := c.Host(0).Cluster(c.ctx)
	require.NoError(c.t, err)
	for i, id := range ids {
		require.Len(c.t, c.keys(c.Host(0).DB(tenant(i)), kv.Linearizable), keys)
		require.True(c.t, slices.ContainsFunc(info.Groups, func(g kv.GroupInfo) bool { return g.ID == id }))
	}
}

func TestNodesThatStartOneAfterAnotherNeedOnlyTheirShare(t *testing.T) {
	withCluster(t, 6, nil, func(c *cluster) {
		const keys = 32
		ids := c.createTenants(keys)
		c.capacity = smallDisk
		c.wipeAll()
		c.startAndAwait(0, 1, 2)
		// For 10 s after a join, a node leaves the stores beyond its share undecided. It decides once a second.
		require.Eventually(t, func() bool {
			return slices.ContainsFunc(c.Host(0).Problems(), func(p kv.Problem) bool { return p.Code == "archive" })
		}, 11*time.Second, 10*time.Millisecond)
		_, err := c.Host(1).CreateGroup(c.ctx, kv.NewGroup{Name: tenant(tenants - 1), Replicas: 3})
		require.ErrorIs(t, err, kv.ErrGroupExists)
		for i := 3; i < 6; i++ {
			c.startAndAwait(i)
		}
		c.requireTenants(ids, keys)
		for i := range tenants {
			c.put(tenant(i), "later")
		}
	})
}

func TestFewerNodesAreReadyOnceTheyHaveAllStores(t *testing.T) {
	withCluster(t, 5, nil, func(c *cluster) {
		c.createTenants(1)
		c.wipeAll()
		for i := range 3 {
			c.Restart(i)
		}
		for ready := map[int]bool{}; len(ready) < 3; time.Sleep(5 * time.Millisecond) {
			require.NoError(t, c.ctx.Err())
			for i := range 3 {
				if ready[i] || c.Host(i).Ready() != nil {
					continue
				}
				ready[i] = true
				for n := range tenants {
					require.NotNil(t, c.Host(i).Store(tenant(n)), "node %d, tenant %d", i, n)
				}
			}
		}
		require.Len(t, c.keys(c.Host(2).Store(tenant(0)), kv.Linearizable), 1)
	})
}

func TestASecondLossRestoresTheStoresThatWereStillWaiting(t *testing.T) {
	withCluster(t, 6, func(_ int, o *kv.HostOptions) { o.Archive.Keep = 10 * time.Second }, func(c *cluster) {
		const keys = 32
		ids := c.createTenants(keys)
		c.capacity = smallDisk
		c.wipeAll()
		c.startAndAwait(0, 1, 2)
		for range 6 {
			c.put("kv", "busy")
			time.Sleep(10 * time.Second)
		}
		_, err := c.Host(0).DB(tenant(tenants-1)).Get(c.within(time.Second), []byte("0"))
		require.ErrorContains(t, err, "deadline", "the last store waits")
		c.wipeAll()
		// Each disk holds exactly its share. Four early nodes would leave the last stores only two with room.
		c.startAndAwait(0, 1, 2)
		c.startAndAwait(3, 4, 5)
		c.requireTenants(ids, keys)
	})
}

func TestStoresOfUnequalSizeComeBackOntoTheDisksThatTheyHad(t *testing.T) {
	withCluster(t, 6, nil, func(c *cluster) {
		for i := range 12 {
			c.create(tenant(i), 1+(i/6)*63)
		}
		c.awaitBackup()
		c.capacity = smallDisk
		c.wipeAll()
		c.startAndAwait(0, 1, 2)
		for i := 3; i < 6; i++ {
			c.startAndAwait(i)
		}
		for i := range 12 {
			require.Len(t, c.keys(c.Host(0).DB(tenant(i)), kv.Linearizable), 1+(i/6)*63)
		}
	})
}

func TestAWaitingStoreReturnsToNodesThatHaveGainedRoom(t *testing.T) {
	withCluster(t, 6, nil, func(c *cluster) {
		c.create("large", 128)
		c.awaitBackup()
		c.capacity = 8 << 20
		c.wipeAll()
		c.startAndAwait(0, 1, 2, 3, 4, 5)
		time.Sleep(30 * time.Second)
		waiting := bridge.Node(c.Host(0).Node()).Loader.State().Named("large")
		require.True(t, waiting.Waits())
		for i := range 6 {
			if _, planned := waiting.Members.Member(c.ID(i)); !planned {
				c.disks[i].SetCapacity(64 << 20)
			}
		}
		require.Len(t, c.keys(c.Host(0).DB("large"), kv.Linearizable), 128)
	})
}

// countedLogs counts the downloads of log files.
type countedLogs struct {
	archive.Storage
	count *atomic.Int64
}

func (s countedLogs) Get(ctx context.Context, name string) ([]byte, error) {
	if strings.Contains(name, ".log") {
		s.count.Add(1)
	}
	return s.Storage.Get(ctx, name)
}

func TestAStoreThatFailsOnTheOnlyNodeWithRoomIsTriedAtAPace(t *testing.T) {
	var downloads atomic.Int64
	configure := func(_ int, o *kv.HostOptions) { o.Archive.Storage = countedLogs{o.Archive.Storage, &downloads} }
	withCluster(t, 6, configure, func(c *cluster) {
		for i := range 4 {
			c.create(tenant(i), 1)
		}
		c.create("large", 128)
		c.awaitBackup()
		c.capacity = 8 << 20
		c.wipeAll()
		c.startAndAwait(0, 1, 2)
		time.Sleep(20 * time.Second)
		c.startAndAwait(3, 4, 5)
		time.Sleep(20 * time.Second)
		c.buckets[0].lacksLogs.Store(true)
		c.disks[0].SetCapacity(64 << 20)
		downloads.Store(0)
		time.Sleep(20 * time.Second)
		require.Positive(t, downloads.Load())
		require.Less(t, downloads.Load(), int64(50))
	})
}

func TestAStoreDoesNotStartOnAFullNodeThatIsDown(t *testing.T) {
	withCluster(t, 4, nil, func(c *cluster) {
		c.create("large", 128)
		c.awaitBackup()
		c.wipeAll()
		c.Restart(0)
		c.Restart(1)
		c.capacity = 6 << 20
		c.Restart(2)
		time.Sleep(70 * time.Second)
		c.Crash(2)
		time.Sleep(20 * time.Second)
		require.True(t, bridge.Node(c.Host(0).Node()).Loader.State().Named("large").Waits())
		c.capacity = 64 << 20
		c.Restart(2)
		require.Len(t, c.keys(c.Host(0).DB("large"), kv.Linearizable), 128)
	})
}

func TestAFounderCanBeRemovedBeforeItHasRecordedItsStores(t *testing.T) {
	// The founder must not have the only copy of a group that it has loaded (docs/internals/adr/0023). The catalog
	// begins once the first group has a second copy. Another group may get one only after the stores are recorded.
	oneDeclaredGroup := func(_ int, o *kv.HostOptions) { o.Groups = o.Groups[:1] }
	withCluster(t, 4, oneDeclaredGroup, func(c *cluster) {
		c.create("acme", 1)
		c.awaitBackup()
		c.crashAsTheCatalogBegins(3, 0)
		require.ErrorContains(t, c.Host(1).Ready(), "start n1, or remove it")
		require.NoError(t, c.Host(1).ChangeMembers(c.ctx, []raft.MemberChange{{Kind: raft.RemoveMember, ID: "n1"}}))
		c.startAndAwait(3)
		require.Len(t, c.keys(c.Host(1).DB("acme"), kv.Linearizable), 1)
	})
}

func TestAnEmptyNodeReplacesAFounderThatHasYetToRecordItsStores(t *testing.T) {
	for _, archiveDown := range []bool{false, true} {
		withOptions(t, 4, kvtest.Options{}, func(_ int, o *kv.HostOptions) { o.Node.Seeds = nil }, func(c *cluster) {
			c.create("acme", 1)
			c.awaitBackup()
			c.crashAsTheCatalogBegins(4, 0)
			c.bucket.down.Store(archiveDown)
			for i := 1; i < 4; i++ {
				c.Crash(i)
				c.Restart(i)
			}
			c.Wipe(0)
			c.Restart(0)
			time.Sleep(time.Minute)
			c.bucket.down.Store(false)
			require.Len(t, c.keys(c.Host(1).DB("acme"), kv.Linearizable), 1)
		})
	}
}

func TestFoundersThatRestartWithAnEmptyArchiveForgetNoStore(t *testing.T) {
	withCluster(t, 4, nil, func(c *cluster) {
		c.create("acme", 1)
		c.awaitBackup()
		c.restoreUntilTheCatalogBegins(3)
		restartWith := func(b *bucket) {
			for i := range 3 {
				c.Crash(i)
			}
			c.bucket = b
			for i := range 3 {
				c.Restart(i)
			}
		}
		mounted := c.bucket
		restartWith(&bucket{files: map[string][]byte{}})
		time.Sleep(20 * time.Second)
		restartWith(mounted)
		c.startAndAwait(3)
		require.Len(t, c.keys(c.Host(1).DB("acme"), kv.Linearizable), 1)
	})
}

// crashAsTheCatalogBegins restores some founders, and crashes one of them.
func (c *cluster) crashAsTheCatalogBegins(founders, victim int) {
	c.restoreUntilTheCatalogBegins(founders)
	c.Crash(victim)
	time.Sleep(20 * time.Second)
}

func (c *cluster) restoreUntilTheCatalogBegins(founders int) {
	c.wipeAll()
	for i := range founders {
		c.Restart(i)
	}
	// The catalog has yet to elect its leader then, so no founder has recorded anything.
	for i := range founders {
		for !c.hasCatalog(i) {
			require.NoError(c.t, c.ctx.Err())
			time.Sleep(100 * time.Microsecond)
		}
	}
}

func (c *cluster) hasCatalog(i int) bool {
	_, err := c.disks[i].List("data/catalog")
	return err == nil
}
