package kvtest_test

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// lowDisk reports that 5% of it are free, while low is set.
type lowDisk struct {
	vfs.FS
	low *atomic.Bool
}

func (d lowDisk) Space(dir string) (free, total uint64, err error) {
	if d.low.Load() {
		return 5 << 30, 100 << 30, nil
	}
	return d.FS.Space(dir)
}

// withLowDisk starts a cluster whose first node is low on space, until the caller clears low.
func withLowDisk(t *testing.T, nodes, voters int) (c *kvtest.Cluster, low *atomic.Bool) {
	low = new(atomic.Bool)
	low.Store(true)
	return kvtest.NewWith(t, nodes, kvtest.Options{Voters: voters, Configure: func(i int, opts *kv.HostOptions) {
		if i == 0 {
			opts.Node.FS = lowDisk{opts.Node.FS, low}
		}
	}}), low
}

// createTogether creates stores of three replicas at once, on the given nodes in turn. It returns how many replicas
// each node starts with.
func createTogether(t *testing.T, c *kvtest.Cluster, stores int, on ...int) []int {
	held := make([]int, c.Size())
	var mu sync.Mutex
	var creating sync.WaitGroup
	for i := range stores {
		creating.Go(func() {
			g, err := c.Host(on[i%len(on)]).CreateGroup(bounded(t), kv.NewGroup{Name: fmt.Sprint("s", i), Replicas: 3})
			assert.NoError(t, err)
			mu.Lock()
			defer mu.Unlock()
			for n := range held {
				if slices.Contains(g.Voters, string(c.ID(n))) {
					held[n]++
				}
			}
		})
	}
	creating.Wait()
	return held
}

func replicasOn(t *testing.T, c *kvtest.Cluster, node int, names []string) (count int) {
	for _, name := range names {
		if slices.Contains(votersOf(t, c, name), node) {
			count++
		}
	}
	return count
}

func withAndWithoutVoters(t *testing.T, test func(t *testing.T, voters int)) {
	for _, voters := range []int{0, 3} {
		t.Run(fmt.Sprint("Voters=", voters), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, voters) })
		})
	}
}

func TestStoresThatSeveralNodesCreateTogetherStartSpread(t *testing.T) {
	withAndWithoutVoters(t, func(t *testing.T, voters int) {
		c := kvtest.NewWith(t, 6, kvtest.Options{Voters: voters})
		require.Equal(t, []int{6, 6, 6, 6, 6, 6}, createTogether(t, c, 12, 0, 1, 2, 3, 4, 5))
	})
}

func TestStoresThatAreCreatedTogetherSpreadAroundAFullNode(t *testing.T) {
	withAndWithoutVoters(t, func(t *testing.T, voters int) {
		c := kvtest.NewWith(t, 6, kvtest.Options{Voters: voters})
		c.FillDisk(4)
		time.Sleep(5 * time.Second)
		require.Equal(t, []int{6, 6, 6, 6, 0, 6}, createTogether(t, c, 10, 1))
	})
}

func TestANodeThatIsLowOnSpaceGetsReplicasOnceItHasRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, low := withLowDisk(t, 4, 3)
		names := placeStores(t, c, 4)
		time.Sleep(30 * time.Second)
		require.Zero(t, replicasOn(t, c, 0, names))
		low.Store(false)
		time.Sleep(30 * time.Second)
		require.Equal(t, 3, replicasOn(t, c, 0, names))
	})
}

func TestARemovedNodesReplicasAvoidANodeThatIsLowOnSpace(t *testing.T) {
	withAndWithoutVoters(t, func(t *testing.T, voters int) {
		c, _ := withLowDisk(t, 5, voters)
		names := placeStores(t, c, 4)
		require.NoError(t, c.Host(4).ChangeMembers(bounded(t), []kv.MemberChange{{Kind: kv.RemoveMember, ID: c.ID(1)}}))
		time.Sleep(10 * time.Second)
		requireStoresOn(t, c, names, 2, 3, 4)
	})
}

// moveOffFirstNode moves a store's replica from the first of four nodes to the one that has none.
func moveOffFirstNode(t *testing.T, c *kvtest.Cluster, name string) {
	voters := votersOf(t, c, name)
	to := c.ID(slices.IndexFunc([]int{0, 1, 2, 3}, func(i int) bool { return !slices.Contains(voters, i) }))
	member, _ := c.Store(0).Group().Members().Configuration.Member(to)
	change := kv.MemberChange{Kind: kv.AddLearner, ID: to, Address: member.Address, Promote: true, Replaces: c.ID(0)}
	require.NoError(t, errorOf(c.Host(voters[1]).Store(name).ChangeMembers(bounded(t), []kv.MemberChange{change}, nil)))
	time.Sleep(20 * time.Second)
}

func TestAnOperatorsMovesOutlastARestartOfAllNodes(t *testing.T) {
	for name, stop := range map[string]func(*kvtest.Cluster){
		"clean stop": func(c *kvtest.Cluster) { c.StopReplicas(0, 1, 2, 3) },
		"crash": func(c *kvtest.Cluster) {
			for i := range c.Size() {
				c.Crash(i)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := kvtest.NewWith(t, 4, kvtest.Options{Voters: 3})
				create(t, c, kv.NewGroup{Name: "a", Nodes: []string{"n1", "n2", "n3"}})
				create(t, c, kv.NewGroup{Name: "b", Nodes: []string{"n2", "n3", "n4"}})
				moveOffFirstNode(t, c, "a")
				require.Contains(t, votersOf(t, c, "b"), 0, "the other store evens out the nodes")
				moveOffFirstNode(t, c, "b")
				stop(c)
				for i := range c.Size() {
					c.Restart(i)
				}
				time.Sleep(time.Minute)
				require.Zero(t, replicasOn(t, c, 0, []string{"a", "b"}))
			})
		})
	}
}
