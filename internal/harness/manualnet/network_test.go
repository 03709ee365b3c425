package manualnet_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/manualnet"
	"github.com/ledgerkv/ledgerkv/internal/harness/transporttest"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

func one(format string, args ...any) []transport.Frame {
	return []transport.Frame{{Kind: 1, Head: fmt.Appendf(nil, format, args...)}}
}

// manualCluster is three nodes on a manual network that dial each other.
type manualCluster struct {
	*manualnet.Network
	nodes map[raft.NodeID]*transporttest.Node
	b     *transporttest.Bench
}

func newManualCluster(t *testing.T, seed uint64) *manualCluster {
	n := manualnet.New(seed)
	c := &manualCluster{Network: n, nodes: make(map[raft.NodeID]*transporttest.Node)}
	c.b = transporttest.NewBench(t, transporttest.Fabric{
		New:     func(_ testing.TB, id raft.NodeID) transport.Transport { return n.Transport(id) },
		Address: func(id raft.NodeID) string { return n.Transport(id).Addr() },
		Pump:    func() { n.Step() },
	})
	for _, id := range []raft.NodeID{"n1", "n2", "n3"} {
		c.nodes[id] = c.b.Start(id, "n1", "n2", "n3")
	}
	require.Zero(t, n.Pending())
	require.Equal(t, 3*2*len(transport.Classes), n.Dial())
	require.Zero(t, n.Dial(), "what is up is not dialed again")
	return c
}

// trace sends from every node to every other, delivers everything, and tells in which order it
// came.
func (c *manualCluster) trace(t *testing.T) string {
	var order strings.Builder
	for _, id := range []raft.NodeID{"n1", "n2", "n3"} {
		c.nodes[id].OnReceive(func(r transporttest.Received) { fmt.Fprintf(&order, "%s>%s:%s ", r.From, id, r.Head) })
	}
	for i := range 4 {
		for _, from := range []raft.NodeID{"n1", "n2", "n3"} {
			for _, to := range []raft.NodeID{"n1", "n2", "n3"} {
				if from != to {
					require.NoError(t, c.nodes[from].Send(to, transport.Bulk, one("%d", i)))
				}
			}
		}
	}
	require.Equal(t, 24, c.Pending())
	for c.Step() {
		continue
	}
	require.Zero(t, c.Pending())
	return order.String()
}

func TestManualNetworkIsDrawnFromItsSeed(t *testing.T) {
	t.Parallel()
	first := newManualCluster(t, 1).trace(t)
	require.Equal(t, first, newManualCluster(t, 1).trace(t), "the same seed, the same order")
	require.NotEqual(t, first, newManualCluster(t, 2).trace(t))
	for _, link := range []string{"n1>n2", "n3>n1"} {
		at := -1
		for i := range 4 {
			next := strings.Index(first, fmt.Sprintf("%s:%d", link, i))
			require.Greater(t, next, at, "the frames of one link stay in order")
			at = next
		}
	}
}

func TestManualNetworkByHand(t *testing.T) {
	t.Parallel()
	c := newManualCluster(t, 1)
	n1, n2, n3 := c.nodes["n1"], c.nodes["n2"], c.nodes["n3"]
	require.NoError(t, n3.Send("n1", transport.Control, one("a")))
	require.NoError(t, n1.Send("n2", transport.Bulk, append(one("b"), one("c")...)))
	require.NoError(t, n1.Send("n2", transport.Control, one("d")))
	require.Equal(t, []manualnet.Waiting{
		{From: "n1", To: "n2", Class: transport.Control, Frames: 1},
		{From: "n1", To: "n2", Class: transport.Bulk, Frames: 2},
		{From: "n3", To: "n1", Class: transport.Control, Frames: 1},
	}, c.Waiting())
	require.NoError(t, c.DeliverNext(1))
	require.Equal(t, "b", string(n2.Frames("n1", transport.Bulk)[0].Head))
	require.NoError(t, c.DeliverNext(2))
	require.Equal(t, "a", string(n1.Frames("n3", transport.Control)[0].Head))
	require.Error(t, c.DeliverNext(2))
	require.Error(t, c.DeliverNext(-1))
	require.Equal(t, 2, c.Pending())

	c.Break("n2", "n1")
	require.Zero(t, c.Pending(), "what was on the way is lost")
	for _, class := range transport.Classes {
		require.Len(t, n1.Breaks("n2", class), 2)
		require.Len(t, n2.Breaks("n1", class), 2)
		require.Empty(t, n1.Breaks("n3", class))
		require.ErrorIs(t, n1.Send("n2", class, one("x")), transport.ErrNotConnected)
	}
	c.Cut("n1", "n2")
	require.Zero(t, c.Dial())
	c.Heal("n1", "n2")
	c.Cut("n2", "n1")
	require.Zero(t, c.Dial(), "a handshake needs both directions")
	c.HealAll()
	require.Equal(t, 6, c.Dial())

	require.NoError(t, n3.Close())
	require.Equal(t, 6,
		len(n1.Breaks("n3", transport.Control))+len(n1.Breaks("n3", transport.Bulk))+len(n1.Breaks("n3", transport.Image)))
	require.Zero(t, c.Dial())
	c.nodes["n3"] = c.b.Start("n3", "n1", "n2")
	require.Equal(t, 12, c.Dial())
}

func TestManualNetworkFaults(t *testing.T) {
	t.Parallel()
	const frames = 1000
	count := func(f manualnet.Faults) (received int) {
		c := newManualCluster(t, 3)
		c.SetFaults(f)
		for i := range frames {
			require.NoError(t, c.nodes["n1"].Send("n2", transport.Bulk, one("%d", i)))
		}
		for c.Step() {
			continue
		}
		return c.nodes["n2"].Count()
	}
	require.Equal(t, frames, count(manualnet.Faults{}))
	require.InDelta(t, frames/2, count(manualnet.Faults{Drop: 0.5}), frames/10)
	require.InDelta(t, 2*frames, count(manualnet.Faults{Duplicate: 0.5}), frames/5)
	require.Zero(t, count(manualnet.Faults{Drop: 1}))

	c := newManualCluster(t, 3)
	c.Cut("n1", "n2")
	require.NoError(t, c.nodes["n1"].Send("n2", transport.Bulk, one("lost")))
	require.True(t, c.Step())
	require.Zero(t, c.nodes["n2"].Count())
	require.NoError(t, c.nodes["n2"].Send("n1", transport.Bulk, one("not lost")))
	require.True(t, c.Step())
	require.Equal(t, 1, c.nodes["n1"].Count())
}

// A peer that takes nothing costs a bounded amount of memory, then its link.
func TestALinkIsBounded(t *testing.T) {
	t.Parallel()
	c := newManualCluster(t, 1)
	n1 := c.nodes["n1"]
	frames := []transport.Frame{{Kind: 1, Body: [][]byte{make([]byte, 16<<20)}}}
	var err error
	sent := 0
	for ; err == nil; sent++ {
		err = n1.Send("n2", transport.Bulk, frames)
	}
	require.LessOrEqual(t, sent, 5)
	require.Len(t, n1.Breaks("n2", transport.Bulk), 1)
	require.Len(t, c.nodes["n2"].Breaks("n1", transport.Bulk), 1)
	require.Empty(t, n1.Breaks("n2", transport.Control))
}

func TestManualNetworkConforms(t *testing.T) {
	t.Parallel()
	transporttest.Run(t, func(testing.TB) transporttest.Fabric {
		n := manualnet.New(1)
		return transporttest.Fabric{
			New:     func(_ testing.TB, id raft.NodeID) transport.Transport { return n.Transport(id) },
			Address: func(id raft.NodeID) string { return n.Transport(id).Addr() },
			Pump: func() {
				n.Dial()
				n.Step()
			},
		}
	})
}

func TestNodesOfANetworkHaveOneName(t *testing.T) {
	t.Parallel()
	network := manualnet.New(1)
	b := transporttest.NewBench(t, transporttest.Fabric{})
	first := network.Transport("n1")
	require.ErrorIs(t, first.Start(b.Hello("n2"), b.Recorder()), transport.ErrHello)
	require.NoError(t, first.Start(b.Hello("n1"), b.Recorder()))
	require.Error(t, network.Transport("n1").Start(b.Hello("n1"), b.Recorder()))
	require.NoError(t, first.Close())
	second := network.Transport("n1")
	require.NoError(t, second.Start(b.Hello("n1"), b.Recorder()))
	require.NoError(t, second.Close())
}
