package node_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// blockingMachines opens tallies that can hang in one of their methods. Applying an entry with the
// body "slow" takes slowApply plus extra.
type blockingMachines struct {
	tallies
	extra    atomic.Int64 // a time.Duration
	mu       sync.Mutex
	method   string
	released chan struct{}
}

const slowApply = 20 * time.Second

func (f *blockingMachines) Open(statemachine.Place) (statemachine.Machine, error) {
	return &blockingMachine{factory: f}, nil
}

// hang blocks calls of a method until release is called or the test ends.
func (f *blockingMachines) hang(t *testing.T, method string) (release func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	released := make(chan struct{})
	f.method, f.released = method, released
	release = sync.OnceFunc(func() { close(released) })
	t.Cleanup(release)
	return release
}

func (f *blockingMachines) enter(method string) {
	f.mu.Lock()
	hangs, released := f.method == method, f.released
	f.mu.Unlock()
	if hangs {
		<-released
	}
}

type blockingMachine struct {
	tally
	factory *blockingMachines
}

func (m *blockingMachine) Apply(
	entries []statemachine.Entry, applied statemachine.Index, results []statemachine.Result,
) error {
	m.factory.enter("Apply")
	for _, e := range entries {
		if string(e.Body) == "slow" {
			time.Sleep(slowApply + time.Duration(m.factory.extra.Load()))
		}
	}
	return m.tally.Apply(entries, applied, results)
}

func (m *blockingMachine) Image() (statemachine.Image, error) {
	m.factory.enter("Image")
	return m.tally.Image()
}

func (*blockingMachine) AppendResult(dst []byte, _ any) []byte { return dst }
func (*blockingMachine) DecodeResult([]byte) (any, error)      { return nil, nil }

// startBlocking starts a cluster whose group "kv" makes a snapshot after each entry.
func startBlocking(t *testing.T, size int) (*testCluster, map[raft.NodeID]*blockingMachines) {
	c, factories := newTestCluster(t, size), map[raft.NodeID]*blockingMachines{}
	for _, p := range c.peers {
		g := storeGroup()
		factories[p.ID] = &blockingMachines{}
		g.Factory, g.ImageEveryEntries = factories[p.ID], 1
		c.groups = []node.GroupOptions{g, logGroup()}
		c.start(p.ID)
	}
	c.propose("kv", "first")
	c.caughtUp("kv")
	time.Sleep(time.Second)
	return c, factories
}

// proposeWithin proposes an entry on any replica, and waits for at most d.
func proposeWithin(g *node.Group, d time.Duration, body string) error {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	defer cancel()
	_, err := g.Append(ctx, node.AppendOptions{Forward: true}, []byte(body))
	return err
}

func TestStuckMachineHandsOverLeadership(t *testing.T) {
	for _, method := range []string{"Apply", "Image"} {
		t.Run(method, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, factories := startBlocking(t, 3)
				stuck, follower := c.leader("kv"), c.nodes[c.follower()].Group("kv")
				id := stuck.Role().Leader
				release := factories[id].hang(t, method)
				if method == "Image" {
					require.NoError(t, proposeWithin(follower, time.Second, "starts a snapshot"))
				}

				began := time.Now()
				require.ErrorIs(t, proposeWithin(follower, time.Minute, "waits"), node.ErrUncertain)
				require.Less(t, time.Since(began), 10*time.Second, "the caller is released")
				require.NoError(t, proposeWithin(follower, time.Second, "goes on"))
				_, err := stuck.Read(testContext(t))
				require.ErrorIs(t, err, node.ErrNotLeader, "reads are sent to the new leader")

				require.Error(t, c.leader("kv").Transfer(testContext(t), id), "it declines while it is stuck")
				release()
				c.caughtUp("kv")
				time.Sleep(2 * time.Second)
				require.NoError(t, c.leader("kv").Transfer(testContext(t), id))
				require.NoError(t, proposeWithin(stuck, time.Second, "leads again"))
			})
		})
	}
}

func TestStuckMachineLosesTheNextElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, factories := startBlocking(t, 3)
		stuck := c.follower()
		factories[stuck].hang(t, "Apply")
		c.propose("kv", "hangs")
		time.Sleep(5 * time.Second)
		c.stop(c.leader("kv").Role().Leader)
		time.Sleep(3 * time.Second)
		leader := c.nodes[stuck].Group("kv").Role().Leader
		require.NotContains(t, []raft.NodeID{stuck, raft.None}, leader)
		require.NoError(t, proposeWithin(c.nodes[leader].Group("kv"), time.Second, "goes on"))
	})
}

// Where no replica is better off, the leader stays and the callers get their results.
func TestStuckMachineOnAllReplicasKeepsTheLeader(t *testing.T) {
	for _, size := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			c, factories := startBlocking(t, size)
			leader := c.leader("kv")
			before := leader.Role()
			factories[before.Leader].extra.Store(int64(1200 * time.Millisecond)) // it is the last to finish
			require.NoError(t, proposeWithin(leader, 2*slowApply, "slow"))
			if size > 1 {
				require.NoError(t, proposeWithin(c.nodes[c.follower()].Group("kv"), 2*slowApply, "slow"))
			}
			require.Equal(t, before, leader.Role())
		})
	}
}

func TestAStuckMachineStallsNoOtherGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, factories := startBlocking(t, 1)
		n := c.nodes["n1"]
		_, err := n.OpenGroup(node.GroupOptions{ID: 9, Name: "other", SegmentSize: 1 << 16, Factory: &blockingMachines{}})
		require.NoError(t, err)
		release := factories["n1"].hang(t, "Apply")
		require.ErrorIs(t, proposeWithin(n.Group("kv"), 10*time.Second, "hangs"), node.ErrUncertain)
		for _, name := range []string{"log", "other"} {
			require.NoError(t, proposeWithin(n.Group(name), time.Second, "goes on"), name)
		}
		release()
		require.NoError(t, proposeWithin(n.Group("kv"), time.Second, "resumed"))
	})
}
