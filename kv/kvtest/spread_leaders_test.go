package kvtest_test

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// clusterWithSixStores starts three nodes, and creates stores that are on all of them.
func clusterWithSixStores(t *testing.T) (c *kvtest.Cluster, stores []string) {
	c = kvtest.NewWith(t, 3, kvtest.Options{Voters: 3})
	for i := range 6 {
		stores = append(stores, fmt.Sprint("tenant-", i))
		_, err := c.Host(0).CreateGroup(t.Context(), kv.NewGroup{Name: stores[i]})
		require.NoError(t, err)
	}
	time.Sleep(time.Second)
	return c, stores
}

func countLeaders(c *kvtest.Cluster, stores []string) []int {
	led := make([]int, c.Size())
	for _, name := range stores {
		led[c.LeaderOf(name)]++
	}
	return led
}

func TestLeadersSpreadAfterARollingRestartAndFailNoRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, stores := clusterWithSixStores(t)
		restartBackToBack(t, c, 0)
		declared := c.Leader()
		time.Sleep(9 * time.Second)
		require.Zero(t, countLeaders(c, stores)[2])
		end := time.Now().Add(4 * time.Second)
		var callers sync.WaitGroup
		for i := range c.Size() {
			for _, name := range stores {
				callers.Go(func() {
					for time.Now().Before(end) && !t.Failed() {
						_, err := c.Host(i).Store(name).Put(t.Context(), []byte("k"), []byte("v"))
						assert.NoError(t, err)
						assert.NoError(t, c.Host(i).Ready())
						time.Sleep(5 * time.Millisecond)
					}
				})
			}
		}
		callers.Wait()
		require.Equal(t, []int{2, 2, 2}, countLeaders(c, stores))
		require.Equal(t, declared, c.Leader())
	})
}

func TestAnOperatorsTransferStandsUntilAGroupGoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, stores := clusterWithSixStores(t)
		for _, name := range stores {
			require.NoError(t, c.Host(c.LeaderOf(name)).Store(name).Transfer(t.Context(), c.ID(1)))
		}
		time.Sleep(2 * time.Minute)
		require.Equal(t, []int{0, 6, 0}, countLeaders(c, stores))
		require.NoError(t, c.Host(0).DropGroup(t.Context(), stores[0]))
		time.Sleep(20 * time.Second)
		require.ElementsMatch(t, []int{1, 2, 2}, countLeaders(c, stores[1:]))
	})
}

func TestANodeGetsItsLeadersBackAfterADrainOrABriefPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, stores := clusterWithSixStores(t)
		time.Sleep(20 * time.Second)
		bridge.Node(c.Host(0).Node()).DeclineLeadership(true)
		time.Sleep(20 * time.Second)
		require.Equal(t, []int{0, 3, 3}, countLeaders(c, stores))
		bridge.Node(c.Host(0).Node()).DeclineLeadership(false)
		time.Sleep(20 * time.Second)
		require.Equal(t, []int{2, 2, 2}, countLeaders(c, stores))
		c.Isolate(0)
		time.Sleep(3 * time.Second)
		c.Heal()
		time.Sleep(time.Minute)
		require.Equal(t, []int{2, 2, 2}, countLeaders(c, stores))
	})
}

func TestAnOperatorsTransferOutlastsADrainOfThePreviousLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, stores := clusterWithSixStores(t)
		time.Sleep(20 * time.Second)
		for _, name := range stores {
			require.NoError(t, c.Host(c.LeaderOf(name)).Store(name).Transfer(t.Context(), c.ID(1)))
		}
		time.Sleep(3 * time.Second)
		for _, declines := range []bool{true, false} {
			bridge.Node(c.Host(0).Node()).DeclineLeadership(declines)
			time.Sleep(2 * time.Minute)
			require.Equal(t, []int{0, 6, 0}, countLeaders(c, stores))
		}
	})
}

func TestANodeThatKeepsBecomingUnfitStopsGettingLeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, stores := clusterWithSixStores(t)
		for range 6 {
			bridge.Node(c.Host(0).Node()).DeclineLeadership(true)
			time.Sleep(15 * time.Second)
			bridge.Node(c.Host(0).Node()).DeclineLeadership(false)
			time.Sleep(15 * time.Second)
		}
		require.Zero(t, countLeaders(c, stores)[0])
		time.Sleep(2 * time.Minute)
		require.Equal(t, []int{2, 2, 2}, countLeaders(c, stores))
	})
}

func TestANodeGetsItsLeadersBackAfterAStallThatTheCatalogMisses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, stores := clusterWithSixStores(t)
		time.Sleep(20 * time.Second)
		for i := range c.Size() {
			bridge.Node(c.Host(i).Node()).DeclineLeadership(true)
			for countLeaders(c, stores)[i] > 0 {
				time.Sleep(time.Millisecond)
			}
			bridge.Node(c.Host(i).Node()).DeclineLeadership(false)
			time.Sleep(time.Minute)
			require.Equal(t, []int{2, 2, 2}, countLeaders(c, stores))
		}
	})
}

func TestAnOperatorsTransferToThePlannedLeaderOutlastsThatPlan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, stores := clusterWithSixStores(t)
		bridge.Node(c.Host(0).Node()).DeclineLeadership(true)
		time.Sleep(30 * time.Second)
		for _, name := range stores {
			planned := c.LeaderOf(name)
			other := 3 - planned
			require.NoError(t, c.Host(planned).Store(name).Transfer(t.Context(), c.ID(other)))
			time.Sleep(time.Second)
			require.NoError(t, c.Host(other).Store(name).Transfer(t.Context(), c.ID(planned)))
		}
		bridge.Node(c.Host(0).Node()).DeclineLeadership(false)
		time.Sleep(2 * time.Minute)
		require.Equal(t, []int{0, 3, 3}, countLeaders(c, stores))
	})
}

func TestLeadersSpreadAfterANodeHasStoppedForGood(t *testing.T) {
	for _, handsOverFirst := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c, stores := clusterWithSixStores(t)
			time.Sleep(20 * time.Second)
			if handsOverFirst {
				c.Host(0).HandOver(t.Context())
			}
			c.Stop(0)
			time.Sleep(time.Minute)
			require.Equal(t, []int{0, 3, 3}, countLeaders(c, stores))
		})
	}
}

func TestAnOperatorsFailedTransferMakesNoLaterOneStand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, stores := clusterWithSixStores(t)
		time.Sleep(20 * time.Second)
		bridge.Node(c.Host(1).Node()).DeclineLeadership(true)
		time.Sleep(time.Second)
		for _, name := range stores {
			require.Error(t, c.Host(c.LeaderOf(name)).Store(name).Transfer(t.Context(), c.ID(1)))
		}
		bridge.Node(c.Host(1).Node()).DeclineLeadership(false)
		time.Sleep(time.Minute)
		bridge.Node(c.Host(0).Node()).DeclineLeadership(true)
		time.Sleep(20 * time.Second)
		bridge.Node(c.Host(0).Node()).DeclineLeadership(false)
		time.Sleep(2 * time.Minute)
		require.Equal(t, []int{2, 2, 2}, countLeaders(c, stores))
	})
}
