package replica_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// blockingMachines opens tallies that can hang in one of their methods. Applying an entry with the
// body "slow" takes slowApply plus extra.
type blockingMachines struct {
	clustertest.Tallies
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
	clustertest.Tally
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
	return m.Tally.Apply(entries, applied, results)
}

func (m *blockingMachine) Image() (statemachine.Image, error) {
	m.factory.enter("Image")
	return m.Tally.Image()
}

func (*blockingMachine) AppendResult(dst []byte, _ any) []byte { return dst }

func (*blockingMachine) DecodeResult([]byte) (any, error) { return nil, nil }

// startBlocking starts a cluster whose group "kv" makes a snapshot after each entry.
func startBlocking(t *testing.T, size int) (*clustertest.Cluster, map[raft.NodeID]*blockingMachines) {
	c, factories := clustertest.New(t, size), map[raft.NodeID]*blockingMachines{}
	for _, p := range c.Peers {
		g := clustertest.StoreGroup()
		factories[p.ID] = &blockingMachines{}
		g.Factory, g.ImageEveryEntries = factories[p.ID], 1
		c.Groups = []config.GroupOptions{g, clustertest.LogGroup()}
		c.Start(p.ID)
	}
	c.Propose("kv", "first")
	c.CaughtUp("kv")
	time.Sleep(time.Second)
	return c, factories
}

// proposeWithin proposes an entry on any replica, and waits for at most d.
func proposeWithin(g *replica.Group, d time.Duration, body string) error {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	defer cancel()
	_, err := g.Append(ctx, replica.AppendOptions{Forward: true}, []byte(body))
	return err
}

func TestStuckMachineHandsOverLeadership(t *testing.T) {
	for _, method := range []string{"Apply", "Image"} {
		t.Run(method, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, factories := startBlocking(t, 3)
				stuck, follower := c.Leader("kv"), c.Nodes[followerID(c)].Group("kv")
				id := stuck.Role().Leader
				release := factories[id].hang(t, method)
				if method == "Image" {
					require.NoError(t, proposeWithin(follower, time.Second, "starts a snapshot"))
				}

				began := time.Now()
				require.ErrorIs(t, proposeWithin(follower, time.Minute, "waits"), config.ErrUncertain)
				require.Less(t, time.Since(began), 10*time.Second, "the caller is released")
				require.NoError(t, proposeWithin(follower, time.Second, "goes on"))
				_, err := stuck.Read(clustertest.Context(t))
				require.ErrorIs(t, err, config.ErrNotLeader, "reads are sent to the new leader")

				require.Error(t, c.Leader("kv").Transfer(clustertest.Context(t), id), "it declines while it is stuck")
				release()
				c.CaughtUp("kv")
				time.Sleep(2 * time.Second)
				require.NoError(t, c.Leader("kv").Transfer(clustertest.Context(t), id))
				require.NoError(t, proposeWithin(stuck, time.Second, "leads again"))
			})
		})
	}
}

func TestStuckMachineLosesTheNextElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, factories := startBlocking(t, 3)
		stuck := followerID(c)
		factories[stuck].hang(t, "Apply")
		c.Propose("kv", "hangs")
		time.Sleep(5 * time.Second)
		c.Stop(c.Leader("kv").Role().Leader)
		time.Sleep(3 * time.Second)
		leader := c.Nodes[stuck].Group("kv").Role().Leader
		require.NotContains(t, []raft.NodeID{stuck, raft.None}, leader)
		require.NoError(t, proposeWithin(c.Nodes[leader].Group("kv"), time.Second, "goes on"))
	})
}

// Where no replica is better off, the leader stays and the callers get their results.
func TestStuckMachineOnAllReplicasKeepsTheLeader(t *testing.T) {
	for _, size := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			c, factories := startBlocking(t, size)
			leader := c.Leader("kv")
			before := leader.Role()
			factories[before.Leader].extra.Store(int64(1200 * time.Millisecond)) // it is the last to finish
			require.NoError(t, proposeWithin(leader, 2*slowApply, "slow"))
			if size > 1 {
				require.NoError(t, proposeWithin(c.Nodes[followerID(c)].Group("kv"), 2*slowApply, "slow"))
			}
			require.Equal(t, before, leader.Role())
		})
	}
}

func TestAStuckMachineStallsNoOtherGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, factories := startBlocking(t, 1)
		n := c.Nodes["n1"]
		_, err := n.OpenGroup(config.GroupOptions{ID: 9, Name: "other", SegmentSize: 1 << 16,
			Factory: &blockingMachines{}})
		require.NoError(t, err)
		release := factories["n1"].hang(t, "Apply")
		require.ErrorIs(t, proposeWithin(n.Group("kv"), 10*time.Second, "hangs"), config.ErrUncertain)
		for _, name := range []string{"log", "other"} {
			require.NoError(t, proposeWithin(n.Group(name), time.Second, "goes on"), name)
		}
		release()
		require.NoError(t, proposeWithin(n.Group("kv"), time.Second, "resumed"))
	})
}
