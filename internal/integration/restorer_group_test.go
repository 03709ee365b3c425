package integration_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

func TestACopyHasTheStateOfItsTime(t *testing.T) {
	for _, engine := range []kv.EngineKind{kv.BTree, kv.Pebble} {
		t.Run(string(engine), func(t *testing.T) {
			withCluster(t, 4, func(_ int, o *kv.HostOptions) { o.Engine = engine }, func(c *cluster) {
				original := c.create("acme", 2)
				lease, err := c.Host(0).DB("acme").Grant(c.ctx, time.Hour)
				require.NoError(c.t, err)
				time.Sleep(time.Second)
				then := time.Now()
				time.Sleep(time.Second)
				latest := c.put("acme", "later")
				c.awaitBackup()

				info, err := c.Host(3).RestoreGroup(c.ctx, kv.GroupRestore{Name: "copy", From: "acme", Time: then})
				require.NoError(c.t, err)
				require.Greater(c.t, info.ID, original.ID)
				require.Equal(c.t, time.Hour, info.KeepHistory)
				require.Len(c.t, info.Voters, 3)
				require.Equal(c.t, []string{"0", "1"}, c.keys(c.Host(0).DB("copy"), kv.Linearizable))
				require.NoError(c.t, c.Host(0).DB("copy").KeepAlive(c.ctx, lease))
				require.Greater(c.t, c.put("copy", "new"), latest)
				require.Equal(c.t, []string{"0", "1", "later"}, c.keys(c.Host(0).DB("acme"), kv.Linearizable))

				c.awaitBackup()
				_, err = c.Host(1).RestoreGroup(c.ctx, kv.GroupRestore{Name: "second", From: "copy"})
				require.NoError(c.t, err)
				require.Equal(c.t, []string{"0", "1", "new"}, c.keys(c.Host(0).DB("second"), kv.Linearizable))
			})
		})
	}
}

func TestATimeSelectsTheGroupThatHadTheName(t *testing.T) {
	withCluster(t, 3, nil, func(c *cluster) {
		var times []time.Time
		for _, key := range []string{"first", "second"} {
			c.create("acme", 0)
			c.put("acme", key)
			time.Sleep(time.Second)
			times = append(times, time.Now())
			c.awaitBackup()
			require.NoError(t, c.Host(0).DropGroup(c.ctx, "acme"))
		}
		_, err := c.Host(1).RestoreGroup(c.ctx, kv.GroupRestore{Name: "acme"})
		require.NoError(t, err)
		require.Equal(t, []string{"second"}, c.keys(c.Host(1).Store("acme"), kv.Local))
		_, err = c.Host(1).RestoreGroup(c.ctx, kv.GroupRestore{Name: "old", From: "acme", Time: times[0]})
		require.NoError(t, err)
		require.Equal(t, []string{"first"}, c.keys(c.Host(1).Store("old"), kv.Local))
	})
}

func TestARefusedTimeNamesThePeriodsThatItDoesNotList(t *testing.T) {
	withCluster(t, 3, nil, func(c *cluster) {
		before := time.Now()
		time.Sleep(time.Second)
		for i := range 7 {
			_, err := c.Host(0).CreateGroup(c.ctx, kv.NewGroup{Name: "acme"})
			require.NoError(c.t, err)
			c.put("acme", "key")
			require.NoError(c.t, c.Host(0).DropGroup(c.ctx, "acme"))
			c.awaitBackup()
			_, err = c.Host(0).RestoreGroup(c.ctx, kv.GroupRestore{Name: "acme", Time: before})
			require.ErrorIs(c.t, err, archive.ErrOutOfRange)
			if i < 5 {
				require.NotContains(c.t, err.Error(), "backup list")
			} else {
				require.ErrorContains(c.t, err, fmt.Sprintf(`the last 5 of %d periods; "ledgerkv backup list"`, i+1))
			}
		}
	})
}

func TestAStoreComesBackWithItsLastWriteRightAfterItsDrop(t *testing.T) {
	for _, age := range []time.Duration{0, 15 * time.Second} {
		withCluster(t, 5, nil, func(c *cluster) {
			c.create("acme", 1)
			time.Sleep(age)
			c.put("acme", "last")
			require.NoError(t, c.Host(0).DropGroup(c.ctx, "acme"))
			_, err := c.Host(4).RestoreGroup(c.ctx, kv.GroupRestore{Name: "acme"})
			require.NoError(t, err)
			require.Equal(t, []string{"0", "last"}, c.keys(c.Host(0).DB("acme"), kv.Linearizable))
		})
	}
}

func TestALogAndADeclaredStoreCanBeCopied(t *testing.T) {
	withCluster(t, 4, nil, func(c *cluster) {
		_, err := c.Host(0).CreateGroup(c.ctx, kv.NewGroup{Name: "events", Log: true})
		require.NoError(t, err)
		at, err := c.Host(0).Log("events").Append(c.ctx, []byte("created"))
		require.NoError(t, err)
		c.put("kv", "shared")
		c.awaitBackup()
		for _, name := range []string{"events", "kv"} {
			_, err := c.Host(3).RestoreGroup(c.ctx, kv.GroupRestore{Name: name + "-copy", From: name})
			require.NoError(t, err)
		}
		record, err := c.Host(3).Log("events-copy").Get(c.ctx, at.Index)
		require.NoError(t, err)
		require.Equal(t, "created", string(record.Body))
		require.Equal(t, []string{"shared"}, c.keys(c.Host(3).Store("kv-copy"), kv.Local))
	})
}

func TestARefusedRestoreLeavesNothingBehind(t *testing.T) {
	flip := func(data []byte) ([]byte, error) {
		data = bytes.Clone(data)
		slices.Reverse(data)
		return data, nil
	}
	configure := func(i int, o *kv.HostOptions) {
		o.Archive.Encrypt = flip
		o.Archive.RestoreIfEmpty = false
		if i == 0 {
			o.Archive.Decrypt = flip
		}
		if i == 2 {
			o.Archive = kv.ArchiveOptions{}
		}
	}
	withCluster(t, 3, configure, func(c *cluster) {
		c.SetLeader(0)
		before := time.Now()
		time.Sleep(time.Second)
		c.create("acme", 1)
		c.awaitBackup()
		refuses := func(node int, r kv.GroupRestore, text string) error {
			_, err := c.Host(node).RestoreGroup(c.ctx, r)
			require.ErrorContains(t, err, text)
			require.NotErrorIs(t, err, kv.ErrUncertain)
			require.Equal(t, []string{"kv", "log", "acme"}, c.groupNames())
			return err
		}
		require.ErrorIs(t, refuses(0, kv.GroupRestore{Name: "acme"}, "acme"), kv.ErrGroupExists)
		copyAt := func(at time.Time) kv.GroupRestore { return kv.GroupRestore{Name: "copy", From: "acme", Time: at} }
		for _, at := range []time.Time{before, time.Now().Add(time.Hour)} {
			require.ErrorIs(t, refuses(0, copyAt(at), `the archive has "acme" from 2000-`), archive.ErrOutOfRange)
		}
		for _, err := range []error{
			refuses(0, kv.GroupRestore{Name: "../x", From: "acme"}, "letters"),
			refuses(0, kv.GroupRestore{Name: "unknown"}, `no group "unknown"`),
			refuses(1, copyAt(time.Time{}), "no key"),
			refuses(2, copyAt(time.Time{}), "expected a node with an archive"),
			refuses(0, copyAt(time.Time{}), "can't load it"), // Only one of its three nodes can.
		} {
			require.ErrorAs(t, err, new(*kv.InvalidError))
		}
	})
}

func TestAGroupPassesOverANodeWithoutRoom(t *testing.T) {
	withCluster(t, 4, nil, func(c *cluster) {
		original := c.create("acme", 60)
		c.awaitBackup()
		spare := slices.IndexFunc([]int{0, 1, 2, 3}, func(i int) bool { return c.Host(i).Store("acme") == nil })
		c.disks[spare].SetCapacity(c.disks[spare].Used() + 4<<20)
		info, err := c.Host(0).RestoreGroup(c.ctx, kv.GroupRestore{Name: "copy", From: "acme"})
		require.NoError(t, err)
		require.Equal(t, original.Voters, info.Voters)

		other := (spare + 1) % 4
		time.Sleep(5 * time.Second)
		c.disks[other].SetCapacity(c.disks[other].Used() + 4<<20)
		_, err = c.Host(0).RestoreGroup(c.ctx, kv.GroupRestore{Name: "another", From: "acme"})
		require.ErrorContains(t, err, "it has room for")
		require.NotContains(t, c.groupNames(), "another")
	})
}

func TestNobodySeesAGroupHalfLoaded(t *testing.T) {
	withCluster(t, 3, nil, func(c *cluster) {
		const keys = 100
		c.create("acme", keys)
		c.awaitBackup()
		c.buckets[2].lacksLogs.Store(true) // Its replica begins empty, and passes through the original's history.
		reading, stop := context.WithCancel(c.ctx)
		var readers sync.WaitGroup
		for i := range 3 {
			readers.Go(func() {
				for ; reading.Err() == nil; time.Sleep(100 * time.Microsecond) {
					store := c.Host(i).Store("copy")
					if store == nil {
						continue
					}
					found, err := store.Range(reading, kv.RangeOptions{To: []byte("@"), CountOnly: true, Level: kv.Local})
					if !errors.Is(err, context.Canceled) && !errors.Is(err, kv.ErrNotReady) {
						assert.EqualValues(t, keys, found.Count, "node %d: %v", i, err)
						return
					}
				}
			})
		}
		_, err := c.Host(0).RestoreGroup(c.ctx, kv.GroupRestore{Name: "copy", From: "acme"})
		assert.NoError(t, err)
		time.Sleep(5 * time.Second) // For three seconds, the load takes its failures for throttling and repeats them.
		stop()
		readers.Wait()
		require.Len(t, c.keys(c.Host(2).Store("copy"), kv.Local), keys)
	})
}

func TestARestoredGroupSurvivesTheLossOfAnyNode(t *testing.T) {
	for lost := range 3 {
		withCluster(t, 3, nil, func(c *cluster) {
			c.create("acme", 3)
			c.awaitBackup()
			c.buckets[2].lacksLogs.Store(true)
			_, err := c.Host(0).RestoreGroup(c.ctx, kv.GroupRestore{Name: "copy", From: "acme"})
			require.NoError(t, err)
			c.Crash(lost)
			require.Len(t, c.keys(c.Host((lost+1)%3).DB("copy"), kv.Linearizable), 3)
		})
	}
}

func TestARestoreOutlastsItsCallerAndAnOutageOfTheArchive(t *testing.T) {
	withCluster(t, 3, nil, func(c *cluster) {
		c.create("acme", 3)
		c.awaitBackup()
		c.buckets[1].lacksLogs.Store(true)
		c.buckets[2].lacksLogs.Store(true)
		_, err := c.Host(0).RestoreGroup(c.within(5*time.Second), kv.GroupRestore{Name: "copy", From: "acme"})
		require.ErrorIs(t, err, kv.ErrUncertain)
		require.ErrorContains(t, err, "the bucket is unavailable")
		_, err = c.Host(1).CreateGroup(c.ctx, kv.NewGroup{Name: "copy"})
		require.ErrorIs(t, err, kv.ErrGroupExists)
		_, err = c.Host(1).DB("copy").GetWith(c.within(time.Second), []byte("0"), kv.GetOptions{Level: kv.Local})
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.NoError(t, c.Host(1).Ready())
		require.True(t, slices.ContainsFunc(c.Host(1).Problems(), func(p kv.Problem) bool { return p.Code == "archive" }))

		c.Crash(0) // It has loaded the group, and keeps that.
		c.buckets[0].lacksLogs.Store(true)
		c.Restart(0)
		c.buckets[1].lacksLogs.Store(false)
		require.Len(t, c.keys(c.Host(2).DB("copy"), kv.Linearizable), 3)
	})
}

func TestARestoreDoesNotWaitForANodeThatIsDown(t *testing.T) {
	withOptions(t, 3, kvtest.Options{}, nil, func(c *cluster) {
		c.create("acme", 1)
		c.awaitBackup()
		c.SetLeader(0)
		c.Isolate(2)
		_, err := c.Host(0).RestoreGroup(c.within(time.Minute), kv.GroupRestore{Name: "copy", From: "acme"})
		require.NoError(t, err)
		require.Equal(t, []string{"0"}, c.keys(c.Host(0).DB("copy"), kv.Linearizable))
	})
}

// slowLogs delays each download of a log file.
type slowLogs struct{ archive.Storage }

func (s slowLogs) Get(ctx context.Context, name string) ([]byte, error) {
	if strings.Contains(name, ".log") {
		time.Sleep(2 * time.Second)
	}
	return s.Storage.Get(ctx, name)
}

func TestACopyPassesOverASnapshotThatIsArchivedWhileItIsVerified(t *testing.T) {
	configure := func(i int, opts *kv.HostOptions) {
		opts.Archive.SnapshotEvery = 3 * time.Second
		if i == 0 {
			opts.Archive.Storage = slowLogs{opts.Archive.Storage}
		}
	}
	withCluster(t, 3, configure, func(c *cluster) {
		c.create("acme", 1)
		var writer sync.WaitGroup
		defer writer.Wait()
		writing, stop := context.WithCancel(c.ctx)
		defer stop()
		writer.Go(func() {
			for writing.Err() == nil {
				_, _ = c.Host(0).DB("acme").Put(writing, []byte("x"), nil)
				time.Sleep(300 * time.Millisecond)
			}
		})
		time.Sleep(10 * time.Second)
		for i := range 5 {
			_, err := c.Host(0).RestoreGroup(c.ctx, kv.GroupRestore{Name: tenant(i), From: "acme"})
			require.NoError(t, err)
			time.Sleep(700 * time.Millisecond)
		}
	})
}
