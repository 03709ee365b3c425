package integration_test

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/node/controller"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// stallReplacement has node 0 of three begin a replacement that only it can load. The channel yields the result.
func (c *cluster) stallReplacement(ctx context.Context, r kv.GroupRestore) <-chan error {
	c.stallLoads(true)
	result, caller := make(chan error, 1), c.Host(0)
	go func() {
		_, err := caller.RestoreGroup(ctx, r)
		result <- err
	}()
	require.Eventually(c.t, func() bool { return c.isStaged(0) }, time.Minute, 50*time.Millisecond)
	return result
}

func (c *cluster) stallLoads(stall bool) {
	c.buckets[1].lacksLogs.Store(stall)
	c.buckets[2].lacksLogs.Store(stall)
}

// isStaged reports whether a node has data in its staging directory.
func (c *cluster) isStaged(i int) bool {
	names, _ := c.disks[i].List(path.Join("data", datadir.StagingDir))
	return len(names) > 0
}

func (c *cluster) awaitNothingHidden(nodes ...int) {
	isLeft := func(i int) bool {
		groups := bridge.Node(c.Host(i).Node()).Loader.State().Groups
		isHidden := func(g catalog.Group) bool { return g.Hidden() }
		return len(groups) == 0 || slices.ContainsFunc(groups, isHidden) || c.isStaged(i)
	}
	require.Eventually(c.t, func() bool { return !slices.ContainsFunc(nodes, isLeft) }, time.Minute, 50*time.Millisecond)
}

func (c *cluster) requireAcme(node int, keys ...string) {
	c.t.Helper()
	require.Equal(c.t, keys, c.keys(c.Host(node).DB("acme"), kv.Linearizable))
}

func TestANewHandleAlwaysFindsAStoreThatIsReplaced(t *testing.T) {
	withCluster(t, 4, nil, func(c *cluster) {
		_, back := c.makeMistake()
		client := c.Client()
		open := []func(string) kv.DB{client.DB, c.Host(0).DB, c.Host(1).DB, c.Host(2).DB, c.Host(3).DB}
		running, stop := context.WithCancel(c.ctx)
		var users sync.WaitGroup
		defer users.Wait()
		defer stop()
		var acknowledged sync.Map
		for i, db := range open {
			users.Go(func() {
				for ; running.Err() == nil; time.Sleep(7 * time.Millisecond) {
					_, err := db("acme").Get(c.ctx, []byte("0"))
					assert.NoError(t, err, "reader %d", i)
				}
			})
			users.Go(func() {
				for n := 0; running.Err() == nil; n++ {
					key := fmt.Sprint("w", i, "-", n)
					if _, err := db("acme").Put(c.ctx, []byte(key), nil); err == nil {
						acknowledged.Store(key, true)
					} else {
						assert.ErrorIs(t, err, kv.ErrUncertain, "writer %d", i)
						assert.NotErrorIs(t, err, kv.ErrNoGroup, "writer %d", i)
					}
					time.Sleep(11 * time.Millisecond)
				}
			})
		}
		var replaced []string
		for i := range 4 {
			info, err := c.Host(i).RestoreGroup(c.ctx, back)
			require.NoError(t, err)
			replaced = append(replaced, info.Restored.Replaced)
			time.Sleep(100 * time.Millisecond)
		}
		stop()
		users.Wait()

		kept := c.keys(c.Host(0).DB("acme"), kv.Linearizable)
		require.NotContains(t, kept, "mistake")
		for i, from := range replaced {
			_, err := c.Host(0).RestoreGroup(c.ctx, kv.GroupRestore{Name: tenant(i), From: from})
			require.NoError(t, err)
			kept = append(kept, c.keys(c.Host(0).DB(tenant(i)), kv.Linearizable)...)
		}
		for key := range acknowledged.Range {
			require.True(t, slices.Contains(kept, key.(string)), "%s is lost", key)
		}
	})
}

func TestTheHandlesOfAReplacedStoreEnd(t *testing.T) {
	withCluster(t, 4, nil, func(c *cluster) {
		_, back := c.makeMistake()
		var bound []kv.DB
		var waiters sync.WaitGroup
		for _, db := range []kv.DB{c.Client().DB("acme"), c.Host(0).DB("acme"), c.Host(3).DB("acme")} {
			c.keys(db, kv.Linearizable)
			bound = append(bound, db)
			waiters.Go(func() {
				var last error
				for _, err := range db.Watch(c.ctx, kv.WatchOptions{}) {
					last = err
				}
				assert.ErrorIs(t, last, kv.ErrNoGroup)
			})
		}
		_, err := c.Host(1).RestoreGroup(c.ctx, back)
		require.NoError(t, err)
		waiters.Wait()
		for _, db := range bound {
			_, err := db.Put(c.ctx, []byte("late"), nil)
			require.ErrorIs(t, err, kv.ErrNoGroup)
		}
		c.requireAcme(3, "0")
	})
}

func TestANodeThatMissesAReplacementFindsTheNewStore(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		withCluster(t, 3, nil, func(c *cluster) {
			_, back := c.makeMistake()
			c.SetLeader(0)
			c.requireAcme(2, "0", "mistake")
			c.Isolate(2)
			_, err := c.Host(0).RestoreGroup(c.ctx, back)
			require.NoError(t, err)
			if restarts {
				c.Crash(2)
				c.Restart(2)
			}
			var caller sync.WaitGroup
			caller.Go(func() {
				_, err := c.Host(2).DB("acme").Get(c.ctx, []byte("mistake"))
				assert.ErrorIs(t, err, kv.ErrNotFound)
			})
			time.Sleep(time.Second)
			c.Heal()
			caller.Wait()
			c.requireAcme(2, "0")
			c.awaitNothingHidden(0, 1, 2)
		})
	}
}

func TestThePresentStoreServesWhileItsReplacementLoads(t *testing.T) {
	withCluster(t, 3, nil, func(c *cluster) {
		_, back := c.makeMistake()
		result := c.stallReplacement(c.ctx, back)
		require.Equal(t, []string{"kv", "log", "acme"}, c.groupNames())
		_, err := c.Host(1).RestoreGroup(c.ctx, back)
		require.ErrorContains(t, err, "another call, on n1, is replacing this group")
		c.put("acme", "while loading")
		time.Sleep(time.Second)
		whileLoading := time.Now()
		c.awaitBackup()
		backups, err := archive.New(c.bucket, archive.Options{}).Open(c.ctx)
		require.NoError(t, err)
		i := slices.IndexFunc(backups.Series[0].Groups, func(g archive.GroupRanges) bool { return g.Name == "acme" })
		present := backups.Series[0].Groups[i]
		hidden := bridge.Node(c.Host(0).Node()).Loader.State().Replacement(present.ID)
		require.Less(t, present.LatestThrough, hidden.ID, "no backup may rule it out as a successor")

		c.stallLoads(false)
		require.NoError(t, <-result)
		c.requireAcme(1, "0")
		c.awaitBackup()
		_, err = c.Host(1).RestoreGroup(c.ctx, kv.GroupRestore{Name: "acme", Time: whileLoading, Replace: true})
		require.NoError(t, err)
		c.requireAcme(1, "0", "mistake", "while loading")
	})
}

func TestAReplacementEndsWithItsCall(t *testing.T) {
	for name, end := range map[string]func(*cluster, context.CancelFunc){
		"cancel":  func(_ *cluster, cancel context.CancelFunc) { cancel() },
		"restart": func(c *cluster, _ context.CancelFunc) { c.Crash(0); c.Restart(0) },
		"crash": func(c *cluster, _ context.CancelFunc) {
			c.Crash(0)
			c.awaitNothingHidden(1, 2)
			c.Restart(0)
		},
		"partition": func(c *cluster, _ context.CancelFunc) {
			c.Isolate(0)
			c.awaitNothingHidden(1, 2)
			c.Heal()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, 3, nil, func(c *cluster) {
				_, back := c.makeMistake()
				ctx, cancel := context.WithCancel(c.ctx)
				defer cancel()
				result := c.stallReplacement(ctx, back)
				c.put("acme", "while loading")
				end(c, cancel)
				err := <-result
				require.Error(t, err)
				require.NotErrorIs(t, err, kv.ErrUncertain)
				c.stallLoads(false)
				c.awaitNothingHidden(0, 1, 2)
				c.requireAcme(1, "0", "mistake", "while loading")

				_, err = c.Host(1).RestoreGroup(c.ctx, back)
				require.NoError(t, err)
				c.requireAcme(0, "0")
			})
		})
	}
}

func TestADropDuringAReplacementIsFinal(t *testing.T) {
	withCluster(t, 3, nil, func(c *cluster) {
		_, back := c.makeMistake()
		result := c.stallReplacement(c.ctx, back)
		require.NoError(t, c.Host(1).DropGroup(c.ctx, "acme"))
		require.ErrorContains(t, <-result, "the present group was dropped")
		c.awaitNothingHidden(0, 1, 2)
		require.Equal(t, []string{"kv", "log"}, c.groupNames())
	})
}

func TestAClusterThatIsLostWhileAReplacementLoadsKeepsThePresentStore(t *testing.T) {
	withCluster(t, 3, nil, func(c *cluster) {
		_, back := c.makeMistake()
		result := c.stallReplacement(c.ctx, back)
		c.put("acme", "while loading")
		c.awaitBackup()
		c.wipeAll()
		require.Error(t, <-result)
		c.stallLoads(false)
		c.startAndAwait(0, 1, 2)
		c.requireAcme(1, "0", "mistake", "while loading")
		c.awaitNothingHidden(0, 1, 2)
	})
}

func TestARecoveryKeepsAStoreWhoseReplacementWasLoading(t *testing.T) {
	var files vfs.FS
	configure := func(i int, o *kv.HostOptions) {
		if i == 1 {
			files = o.Node.FS
		}
	}
	withCluster(t, 3, configure, func(c *cluster) {
		present, back := c.makeMistake()
		result := c.stallReplacement(c.ctx, back)
		c.awaitBackup()
		c.Isolate(1) // It must not learn that the call ends.
		c.Stop(1)
		c.Crash(0)
		require.Error(t, <-result)
		report, err := controller.Recover(c.ctx, controller.RecoverOptions{Dir: "data", FS: files, DryRun: true})
		require.NoError(t, err)
		var ids []uint64
		for _, g := range report.Groups {
			if g.Name == "acme" {
				ids = append(ids, uint64(g.ID))
			}
		}
		require.Equal(t, []uint64{present.ID}, ids)
	})
}

// manifestsOnly fails the writes of logs and snapshots while it is on.
type manifestsOnly struct {
	archive.Storage
	on *atomic.Bool
}

func (m manifestsOnly) Put(ctx context.Context, name string, data []byte) error {
	if m.on.Load() && strings.HasPrefix(name, "data/") {
		return errUnavailable
	}
	return m.Storage.Put(ctx, name, data)
}

func TestAClusterThatIsLostBeforeTheBackupOfAReplacementKeepsTheReplacedStore(t *testing.T) {
	var failing atomic.Bool
	configure := func(_ int, o *kv.HostOptions) { o.Archive.Storage = manifestsOnly{o.Archive.Storage, &failing} }
	withCluster(t, 3, configure, func(c *cluster) {
		_, back := c.makeMistake()
		result := c.stallReplacement(c.ctx, back)
		failing.Store(true)
		c.stallLoads(false)
		require.NoError(t, <-result)
		c.awaitBackup()
		c.wipeAll()
		failing.Store(false)
		c.startAndAwait(0, 1, 2)
		c.requireAcme(1, "0", "mistake")
	})
}

func TestALogIsReplacedWithoutEverMissing(t *testing.T) {
	withCluster(t, 3, nil, func(c *cluster) {
		_, err := c.Host(0).CreateGroup(c.ctx, kv.NewGroup{Name: "events", Log: true})
		require.NoError(t, err)
		first, err := c.Host(0).Log("events").Append(c.ctx, []byte("first"))
		require.NoError(t, err)
		time.Sleep(time.Second)
		back := kv.GroupRestore{Name: "events", Time: time.Now(), Replace: true}
		var reader sync.WaitGroup
		defer reader.Wait()
		reading, stop := context.WithCancel(c.ctx)
		defer stop()
		reader.Go(func() {
			for ; reading.Err() == nil; time.Sleep(time.Millisecond) {
				_, err := c.Host(1).Log("events").Get(reading, first.Index)
				assert.NotErrorIs(t, err, kv.ErrNoGroup)
			}
		})
		_, err = c.Host(0).RestoreGroup(c.ctx, back)
		require.NoError(t, err)
		record, err := c.Host(0).Log("events").Get(c.ctx, first.Index)
		require.NoError(t, err)
		require.Equal(t, "first", string(record.Body))
	})
}

func TestASingleNodeReplacesAStoreWhileItIsRead(t *testing.T) {
	withOptions(t, 1, kvtest.Options{}, nil, func(c *cluster) {
		_, err := c.Host(0).CreateGroup(c.ctx, kv.NewGroup{Name: "acme"})
		require.NoError(t, err)
		c.put("acme", "0")
		time.Sleep(time.Second)
		back := kv.GroupRestore{Name: "acme", Time: time.Now(), Replace: true}
		var reader sync.WaitGroup
		defer reader.Wait()
		reading, stop := context.WithCancel(c.ctx)
		defer stop()
		reader.Go(func() {
			for ; reading.Err() == nil; time.Sleep(time.Millisecond) {
				_, err := c.Host(0).DB("acme").Get(c.ctx, []byte("0"))
				assert.NoError(t, err)
			}
		})
		_, err = c.Host(0).RestoreGroup(c.ctx, back)
		require.NoError(t, err)
	})
}

func TestAReplacementLeavesAStoreWithoutAMajorityAlone(t *testing.T) {
	withOptions(t, 3, kvtest.Options{}, nil, func(c *cluster) {
		_, err := c.Host(0).CreateGroup(c.ctx, kv.NewGroup{Name: "acme", Nodes: []string{"n3"}})
		require.NoError(t, err)
		c.put("acme", "0")
		back := kv.GroupRestore{Name: "acme", Time: time.Now(), Replace: true}
		c.Crash(2)
		time.Sleep(15 * time.Second)
		_, err = c.Host(0).RestoreGroup(c.ctx, back)
		require.ErrorContains(t, err, "group recover")
		c.Restart(2)
		c.requireAcme(0, "0")
	})
}
