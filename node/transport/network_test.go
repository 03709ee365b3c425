package transport_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/transporttest"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

func one(format string, args ...any) []transport.Frame {
	return []transport.Frame{{Kind: 1, Head: fmt.Appendf(nil, format, args...)}}
}

func networkPair(t *testing.T) (*transport.Network, *transporttest.Bench, *transporttest.Node, *transporttest.Node) {
	n := transport.NewNetwork()
	b := transporttest.NewBench(t, transporttest.Fabric{
		New:     func(_ testing.TB, id raft.NodeID) transport.Transport { return n.Transport(id) },
		Address: func(id raft.NodeID) string { return n.Transport(id).Addr() },
	})
	n1, n2 := b.Pair()
	return n, b, n1, n2
}

func TestNetworkCutsOneWay(t *testing.T) {
	t.Parallel()
	network, b, n1, n2 := networkPair(t)
	network.Cut("n1", "n2")
	require.NoError(t, n1.Send("n2", transport.Bulk, one("lost")))
	require.NoError(t, n2.Send("n1", transport.Bulk, one("the other way")))
	b.AwaitFrames(n1, "n2", transport.Bulk, 1)
	network.Heal("n1", "n2")
	require.NoError(t, n1.Send("n2", transport.Bulk, one("healed")))
	require.Equal(t, "healed", string(b.AwaitFrames(n2, "n1", transport.Bulk, 1)[0].Head))
	require.Empty(t, n1.Breaks("n2", transport.Bulk), "a cut is silent")
}

func TestNetworkBreaks(t *testing.T) {
	t.Parallel()
	network, b, n1, n2 := networkPair(t)
	network.Cut("n2", "n1") // no links come up while there is a cut in either direction
	network.Break("n1", "n2")
	for _, c := range transport.Classes {
		b.Await("the breaks", func() bool { return len(n1.Breaks("n2", c)) == 2 && len(n2.Breaks("n1", c)) == 2 })
		require.ErrorIs(t, n1.Send("n2", c, one("x")), transport.ErrNotConnected)
	}
	network.HealAll()
	b.Await("links", func() bool {
		return n1.Connections("n2", transport.Bulk) == 2 && n2.Connections("n1", transport.Bulk) == 2
	})
	require.NoError(t, n1.Send("n2", transport.Bulk, one("x")))
	b.AwaitFrames(n2, "n1", transport.Bulk, 1)
}

// TestNetworksAreBounded: a peer that takes nothing costs a bounded amount of memory, then its
// link.
func TestNetworksAreBounded(t *testing.T) {
	t.Parallel()
	_, b, n1, n2 := networkPair(t)
	release := make(chan struct{})
	n2.OnReceive(func(transporttest.Received) { <-release })
	for err := error(nil); err == nil; {
		err = n1.Send("n2", transport.Bulk, one("x"))
	}
	b.Await("the break", func() bool { return len(n1.Breaks("n2", transport.Bulk)) == 1 })
	close(release)
}

func TestNodesOfANetworkHaveOneName(t *testing.T) {
	t.Parallel()
	network := transport.NewNetwork()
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
