package kvtest_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// placeStores creates stores with three replicas, and writes each one's name to it.
func placeStores(t *testing.T, c *kvtest.Cluster, count int) (names []string) {
	for i := range count {
		name := fmt.Sprint("s", i)
		create(t, c, kv.NewGroup{Name: name, Replicas: 3})
		require.NoError(t, errorOf(c.ClientWith(client.Options{Group: name}).Put(bounded(t), groupKey, []byte(name))))
		names = append(names, name)
	}
	return names
}

// votersOf returns the numbers of a group's voters, as the newest node knows them.
func votersOf(t *testing.T, c *kvtest.Cluster, name string) (voters []int) {
	t.Helper()
	cluster, err := c.Host(slices.Max(c.Replicas())).Cluster(bounded(t))
	require.NoError(t, err)
	g := cluster.Groups[slices.IndexFunc(cluster.Groups, func(g kv.GroupInfo) bool { return g.Name == name })]
	for i := range c.Size() {
		if slices.Contains(g.Voters, string(c.ID(i))) {
			voters = append(voters, i)
		}
	}
	return voters
}

// requireStoresOn checks that exactly the given nodes vote in the stores, and serve what placeStores wrote.
func requireStoresOn(t *testing.T, c *kvtest.Cluster, names []string, nodes ...int) {
	t.Helper()
	for _, name := range names {
		require.Equal(t, nodes, votersOf(t, c, name), name)
		for _, i := range nodes {
			got, err := c.Host(i).Store(name).Get(bounded(t), groupKey)
			require.NoError(t, err)
			require.Equal(t, name, string(got.Value))
		}
	}
}

func TestPlacedGroupsSurviveAScaleDownFromTenToThree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 10, kvtest.Options{Voters: 3})
		names := placeStores(t, c, 6)
		began := time.Now()
		c.StopReplicas(0, 1, 2, 3, 4, 5, 6)
		require.Less(t, time.Since(began), 5*time.Second)
		requireStoresOn(t, c, names, 7, 8, 9)
		began = time.Now()
		c.StopReplicas(7, 8, 9)
		require.Less(t, time.Since(began), 5*time.Second, "no node can take a replica")
	})
}

func TestPlacedGroupsSurviveARollingReplacement(t *testing.T) {
	for name, replace := range map[string]func(c *kvtest.Cluster, old int){
		"start first": func(c *kvtest.Cluster, old int) {
			c.AddReplicas(1)
			c.StopReplicas(old)
		},
		"stop first": func(c *kvtest.Cluster, old int) {
			c.StopReplicas(old)
			c.AddReplicas(1)
		},
		"kill first": func(c *kvtest.Cluster, old int) {
			c.Crash(old)
			c.StopReplicas(old)
			c.AddReplicas(1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := kvtest.NewWith(t, 3, kvtest.Options{Voters: 3})
				names := placeStores(t, c, 2)
				for old := range 3 {
					replace(c, old)
				}
				requireStoresOn(t, c, names, 3, 4, 5)
			})
		})
	}
}

func TestAReplicaIsRebuiltOnANodeThatItHasLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 4, kvtest.Options{Voters: 3})
		names := placeStores(t, c, 1)
		requireStoresOn(t, c, names, 0, 1, 2)
		c.Restart(0)
		time.Sleep(2 * time.Second)
		requireStoresOn(t, c, names, 1, 2, 3)
		require.Nil(t, c.Host(0).Store(names[0]))

		c.Crash(1)
		time.Sleep(time.Minute)
		require.Equal(t, []int{1, 2, 3}, votersOf(t, c, names[0]), "it may be rebooting")
		time.Sleep(4*time.Minute + 10*time.Second)
		requireStoresOn(t, c, names, 0, 2, 3)
		require.NoError(t, c.Host(0).Ready())
	})
}

func TestNewNodesTakeTheirShareAndZonesWithoutFailingAWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		zones := []string{"a", "b", "a", "c", "b", "c"}
		c := kvtest.NewWith(t, 3, kvtest.Options{Voters: 3, Configure: func(i int, o *kv.HostOptions) {
			o.Node.Zone = zones[i]
		}})
		names := placeStores(t, c, 4)
		ctx, stop := context.WithCancel(bounded(t))
		var writers sync.WaitGroup
		for _, name := range names {
			remote := c.ClientWith(client.Options{Group: name})
			writers.Go(func() {
				for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
					began := time.Now()
					_, err := remote.Put(t.Context(), []byte("other"), nil)
					assert.NoError(t, err)
					assert.Less(t, time.Since(began), 500*time.Millisecond, "a move has cost an election")
				}
			})
		}
		c.AddReplicas(3)
		time.Sleep(5 * time.Second)
		stop()
		writers.Wait()
		loads := make([]int, len(zones))
		for _, name := range names {
			var used []string
			for _, i := range votersOf(t, c, name) {
				used = append(used, zones[i])
				loads[i]++
			}
			require.ElementsMatch(t, []string{"a", "b", "c"}, used)
		}
		require.Equal(t, []int{2, 2, 2, 2, 2, 2}, loads)
	})
}
