package kvtest_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/raft"
)

// inPlaceCluster starts five nodes that restart in place, with ten placed stores.
func inPlaceCluster(t *testing.T, voters int) (c *kvtest.Cluster, stores []string) {
	c = kvtest.NewWith(t, 5, kvtest.Options{Voters: voters, Configure: func(_ int, opts *kv.HostOptions) {
		opts.Node.RestartsInPlace = true
	}})
	for i := range 10 {
		stores = append(stores, fmt.Sprint("tenant-", i))
		_, err := c.Host(0).CreateGroup(t.Context(), kv.NewGroup{Name: stores[i], Replicas: 3})
		require.NoError(t, err)
	}
	time.Sleep(time.Second)
	return c, stores
}

// restartBackToBack stops each node as soon as the last one is ready.
func restartBackToBack(t *testing.T, c *kvtest.Cluster, downtime time.Duration) {
	for i := range c.Size() {
		c.Stop(i)
		time.Sleep(downtime)
		c.Restart(i)
		require.Eventually(t, func() bool { return c.Host(i).Ready() == nil }, time.Minute, time.Millisecond)
	}
}

func TestARollingRestartInPlaceCopiesNothing(t *testing.T) {
	for _, voters := range []int{3, 5} {
		synctest.Test(t, func(t *testing.T) {
			c, stores := inPlaceCluster(t, voters)
			memberships := func() map[string]raft.EntryID {
				ids := map[string]raft.EntryID{}
				for _, name := range stores {
					ids[name] = c.Host(c.LeaderOf(name)).Store(name).Group().Members().ID
				}
				return ids
			}
			before := memberships()
			for _, downtime := range []time.Duration{0, 7 * time.Second} {
				restartBackToBack(t, c, downtime)
				require.Equal(t, before, memberships(), "%d voters, each down for %v", voters, downtime)
			}
		})
	}
}

func TestScalingDownKeepsTheStoresOfNodesThatRestartInPlace(t *testing.T) {
	for _, stops := range [][][]int{{{0, 1, 2}}, {{0}, {1}, {2}}} {
		synctest.Test(t, func(t *testing.T) {
			c, stores := inPlaceCluster(t, 3)
			for _, nodes := range stops {
				c.StopReplicas(nodes...)
			}
			for _, name := range stores {
				_, err := c.Host(c.LeaderOf(name)).Store(name).Put(t.Context(), []byte("k"), []byte("v"))
				require.NoError(t, err, "%s after the stops %v", name, stops)
			}
		})
	}
}

// holdersOf returns the nodes with a replica of a store, and the others.
func holdersOf(c *kvtest.Cluster, store string) (holders, others []int) {
	for i := range c.Size() {
		if c.Host(i).Store(store) != nil {
			holders = append(holders, i)
		} else {
			others = append(others, i)
		}
	}
	return holders, others
}

func requireWritable(t *testing.T, c *kvtest.Cluster, store string) {
	time.Sleep(5 * time.Second)
	_, err := c.Host(c.LeaderOf(store)).Store(store).Put(t.Context(), []byte("k"), []byte("v"))
	require.NoError(t, err)
}

func TestAStoreWithAFailedReplicaDoesNotWaitForARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, stores := inPlaceCluster(t, 3)
		holders, _ := holdersOf(c, stores[0])
		_ = c.Host(holders[1]).Store(stores[0]).Group().Fail(errors.New("broken"))
		time.Sleep(3 * time.Second)
		c.Stop(holders[0])
		requireWritable(t, c, stores[0])
		c.Crash(holders[1])
	})
}

func TestTheSecondNodeToStopWaitsForASlowCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, stores := inPlaceCluster(t, 5)
		holders, others := holdersOf(c, stores[0])
		c.Stop(holders[0])
		time.Sleep(time.Minute)
		for _, i := range others {
			c.FillDisk(i)
			time.AfterFunc(12*time.Second, func() { c.FreeDisk(i) })
		}
		c.Stop(holders[1])
		requireWritable(t, c, stores[0])
	})
}
