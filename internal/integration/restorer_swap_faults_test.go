package integration_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
)

// isSwapped reports whether a running node knows that the store with an ID was replaced.
func (c *cluster) isSwapped(i int, replaced kv.GroupInfo) bool {
	return slices.ContainsFunc(c.Host(i).Node().Cluster().Groups, func(g node.ClusterGroup) bool {
		return g.Name == replaced.Name && uint64(g.ID) > replaced.ID
	})
}

func (c *cluster) onAll(do func(int)) {
	for i := range c.Size() {
		do(i)
	}
}

// requireWayBack returns to a replaced store, and checks its keys.
func (c *cluster) requireWayBack(replaced kv.GroupInfo, keys ...string) {
	c.t.Helper()
	_, found := c.replaceAndList(1, kv.GroupRestore{Name: "acme", From: fmt.Sprint("acme@", replaced.ID), Replace: true})
	require.Subset(c.t, found, keys)
}

func TestAFaultJustAfterASwapLosesNeitherStore(t *testing.T) {
	powerCut := func(c *cluster) {
		c.onAll(c.Crash)
		c.onAll(c.FreeDisk)
		c.onAll(c.Restart)
	}
	fullDisks := func(c *cluster) {
		c.onAll(c.FillDisk)
		time.Sleep(10 * time.Second)
	}
	for _, test := range []struct {
		name   string
		engine kv.EngineKind
		strike func(*cluster)
	}{
		{"power cut", kv.Pebble, powerCut},
		{"full disks", kv.Pebble, func(c *cluster) {
			fullDisks(c)
			c.onAll(c.FreeDisk)
		}},
		{"full disks and a power cut", kv.BTree, func(c *cluster) {
			fullDisks(c)
			powerCut(c)
		}},
		{"lost disk", kv.BTree, func(c *cluster) { c.Crash(0) }},
	} {
		t.Run(test.name, func(t *testing.T) {
			configure := func(_ int, o *kv.HostOptions) {
				o.Engine = test.engine
				o.Archive.Encrypt = reversed
				o.Archive.Decrypt = reversed
			}
			withCluster(t, 3, configure, func(c *cluster) {
				original, acknowledged := c.strikeAtSwap(test.strike)
				time.Sleep(10 * time.Second) // A node that is gone counts as running for five.
				c.requireAcme(1, "0")
				c.requireWayBack(original, acknowledged...)
			})
		})
	}
}

// strikeAtSwap replaces "acme" under load, and calls strike as soon as node 0 knows of the swap. It returns the
// replaced store, and the keys that it has acknowledged.
func (c *cluster) strikeAtSwap(strike func(*cluster)) (kv.GroupInfo, []string) {
	original, back := c.makeMistake()
	db, caller := c.Host(0).DB("acme"), c.Host(0)
	acknowledged := c.keys(db, kv.Linearizable)
	running, stop := context.WithCancel(c.ctx)
	defer stop()
	var users sync.WaitGroup
	users.Go(func() {
		for n := 0; ; n++ {
			key := fmt.Sprint("w", n)
			if _, err := db.Put(running, []byte(key), nil); err != nil {
				return
			}
			acknowledged = append(acknowledged, key)
			time.Sleep(20 * time.Millisecond)
		}
	})
	users.Go(func() { _, _ = caller.RestoreGroup(running, back) })
	for !c.isSwapped(0, original) {
		require.NoError(c.t, c.ctx.Err())
		time.Sleep(time.Millisecond)
	}
	strike(c)
	stop()
	users.Wait()
	return original, acknowledged
}

func reversed(data []byte) ([]byte, error) {
	data = slices.Clone(data)
	slices.Reverse(data)
	return data, nil
}

// replaceAsTheArchiveFails replaces "acme", whose key "last" the archive lacks, and leaves the archive read-only.
func (c *cluster) replaceAsTheArchiveFails() kv.GroupInfo {
	original, back := c.makeMistake()
	result := c.stallReplacement(c.ctx, back)
	c.onAll(func(i int) { c.buckets[i].refusesWrites.Store(true) })
	c.put("acme", "last")
	c.stallLoads(false)
	require.NoError(c.t, <-result)
	return original
}

func TestFullNodesKeepAReplacedStoreUntilTheArchiveHasIt(t *testing.T) {
	withCluster(t, 3, nil, func(c *cluster) {
		original := c.replaceAsTheArchiveFails()
		c.setCapacity(func(used uint64) uint64 { return used + 1<<20 })
		c.fill("acme")
		time.Sleep(30 * time.Second)
		c.onAll(c.Crash)
		c.onAll(c.Restart)
		time.Sleep(40 * time.Second)

		c.onAll(func(i int) { c.buckets[i].refusesWrites.Store(false) })
		c.onAll(func(i int) {
			require.Eventually(t, func() bool { return !c.hasFiles(i, original) }, 2*time.Minute, time.Second)
		})
		c.setCapacity(func(uint64) uint64 { return 0 })
		time.Sleep(5 * time.Second)
		c.requireWayBack(original, "last")
	})
}
