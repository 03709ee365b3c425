package kvtest_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/node"
)

// copyRate is the rate at which the nodes of slowCluster send snapshots, in bytes a second.
const copyRate = 64 << 10

func slowCluster(t *testing.T, nodes, voters int, configure func(*kv.HostOptions)) *kvtest.Cluster {
	return kvtest.NewWith(t, nodes, kvtest.Options{Voters: voters, Seed: 1, Configure: func(_ int, opts *kv.HostOptions) {
		opts.Node.ImageBytesPerSecond = copyRate
		opts.Node.HeartbeatInterval = 150 * time.Millisecond
		opts.Node.TickInterval = 75 * time.Millisecond
		for i := range opts.Groups {
			opts.Groups[i].SegmentSize = 64 << 10
		}
		if configure != nil {
			configure(opts)
		}
	}})
}

// placeSlowStore creates a store with three replicas, of which one copy takes the given number of seconds.
func placeSlowStore(t *testing.T, c *kvtest.Cluster, name string, seconds int) {
	_, err := c.Host(0).CreateGroup(t.Context(), kv.NewGroup{Name: name, Replicas: 3})
	require.NoError(t, err)
	fillSlowStore(t, c, name, seconds)
}

func fillSlowStore(t *testing.T, c *kvtest.Cluster, name string, seconds int) {
	store := c.Host(c.LeaderOf(name)).Store(name)
	random := rand.NewChaCha8([32]byte{})
	for i := range 8 * seconds {
		value := make([]byte, copyRate/8)
		_, _ = random.Read(value)
		_, err := store.Put(t.Context(), fmt.Append(nil, i), value)
		require.NoError(t, err)
	}
	holders, _ := holdersOf(c, name)
	for _, i := range holders { // Without the log, a new replica needs a snapshot.
		require.NoError(t, c.Host(i).Group(name).SetRetention(node.GroupOptions{ImageEveryEntries: 4, KeepBytes: 1}))
	}
	for range 10 {
		_, err := store.Put(t.Context(), []byte("plan"), []byte("gold"))
		require.NoError(t, err)
		time.Sleep(500 * time.Millisecond)
	}
}

// closeTogether returns how long it took to close the nodes, and the error of each.
func closeTogether(c *kvtest.Cluster, nodes ...int) (time.Duration, []error) {
	began := time.Now()
	errs := make([]error, len(nodes))
	var closing sync.WaitGroup
	for n, i := range nodes {
		closing.Go(func() { errs[n] = c.Host(i).Close() })
	}
	closing.Wait()
	took := time.Since(began)
	c.StopReplicas(nodes...)
	return took, errs
}

func TestCloseWaitsForCopiesThatQueueForMinutes(t *testing.T) {
	for _, inPlace := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := slowCluster(t, 3, 3, func(opts *kv.HostOptions) { opts.Node.RestartsInPlace = inPlace })
			stores := []string{"a", "b", "c", "d"}
			for _, name := range stores {
				placeSlowStore(t, c, name, 35)
			}
			c.AddReplicas(3)
			took, errs := closeTogether(c, 0, 1, 2)
			require.NoError(t, errors.Join(errs...))
			require.Greater(t, took, 2*time.Minute)
			for _, name := range stores {
				requireWritable(t, c, name)
			}
		})
	}
}

func TestAVoterOfTheCatalogStaysForTheCopiesOfOtherNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := slowCluster(t, 7, 7, nil)
		placeSlowStore(t, c, "a", 40)
		holders, others := holdersOf(c, "a")
		// Two nodes stay. They can't keep the catalog, but get a majority of the store.
		took, errs := closeTogether(c, append(holders, others[:2]...)...)
		require.NoError(t, errors.Join(errs...))
		require.Greater(t, took, 40*time.Second)
		requireWritable(t, c, "a")
	})
}

func TestCloseWaitsForTheCopyOfADeclaredStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := slowCluster(t, 3, 3, nil)
		name := c.Store(0).Group().Name()
		fillSlowStore(t, c, name, 12)
		var adding sync.WaitGroup
		for range 3 {
			adding.Go(func() { c.Add() })
		}
		time.Sleep(5 * time.Second) // The new nodes have joined, but are not ready.
		took, errs := closeTogether(c, 0, 1, 2)
		adding.Wait()
		require.NoError(t, errors.Join(errs...))
		require.Greater(t, took, 20*time.Second)
		requireWritable(t, c, name)
	})
}

func TestCloseNamesTheGroupsIfItGivesUp(t *testing.T) {
	faults := map[string]func(c *kvtest.Cluster, old, added int){
		"the new nodes crash":       func(c *kvtest.Cluster, _, added int) { c.Crash(added) },
		"the new nodes are cut off": func(c *kvtest.Cluster, _, added int) { c.Isolate(added) },
		"their disks fill":          func(c *kvtest.Cluster, _, added int) { c.FillDisk(added) },
		"Stop cuts the wait short":  func(c *kvtest.Cluster, old, _ int) { go c.Host(old).Stop() },
	}
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := slowCluster(t, 3, 3, nil)
				placeSlowStore(t, c, "acme", 10)
				added := c.AddReplicas(3)
				time.AfterFunc(3*time.Second, func() {
					for old, i := range added {
						fault(c, old, i)
					}
				})
				took, errs := closeTogether(c, 0, 1, 2)
				for _, err := range errs {
					require.ErrorContains(t, err, `"acme"`)
				}
				require.Less(t, took, 2*time.Minute)
			})
		})
	}
}

func TestCloseOutlastsARestartOfTheNewNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := slowCluster(t, 3, 3, nil)
		placeSlowStore(t, c, "acme", 10)
		added := c.AddReplicas(3)
		time.AfterFunc(8*time.Second, func() {
			for _, i := range added {
				c.Crash(i)
			}
			time.Sleep(20 * time.Second)
			for _, i := range added {
				c.Restart(i)
			}
		})
		_, errs := closeTogether(c, 0, 1, 2)
		require.NoError(t, errors.Join(errs...))
		requireWritable(t, c, "acme")
	})
}

func TestLargeStoresDelayNeitherARestartNorTheStopOfAllNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := slowCluster(t, 6, 3, nil)
		placeSlowStore(t, c, "acme", 30)
		holders, _ := holdersOf(c, "acme")
		took, errs := closeTogether(c, holders[0])
		require.NoError(t, errs[0])
		require.Less(t, took, 6*time.Second)
		c.Restart(holders[0])
		time.Sleep(10 * time.Second)

		took, errs = closeTogether(c, 0, 1, 2, 3, 4, 5)
		require.NoError(t, errors.Join(errs...))
		require.Less(t, took, 4*time.Second)
	})
}

func TestTheWaitEndsWhenTheNewNodesStopToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := slowCluster(t, 3, 3, nil)
		placeSlowStore(t, c, "acme", 30)
		added := c.AddReplicas(3)
		var later sync.WaitGroup
		later.Go(func() {
			time.Sleep(10 * time.Second)
			c.StopReplicas(added...)
		})
		took, errs := closeTogether(c, 0, 1, 2)
		later.Wait()
		require.NoError(t, errors.Join(errs...))
		require.Less(t, took, 15*time.Second)
	})
}
