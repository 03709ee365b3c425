package manualnet_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

func TestLinksOfAManualPathShareItsBandwidth(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	n, a, _ := manualPair(t)
	n.SetPath("a", "b", 100*ms, 1000)
	n.SetPath("b", "a", 50*ms, 1000)
	n.Break("a", "b")
	n.Dial()
	meter := a.Transport.(interface {
		Delivered(raft.NodeID) uint64
		RoundTrip(raft.NodeID) time.Duration
	})
	require.Equal(t, 150*ms, meter.RoundTrip("b"))

	send := func(c transport.Class, bytes int) {
		require.NoError(t, a.Send("b", c, []transport.Frame{{Kind: transport.KindMessages, Head: make([]byte, bytes)}}))
	}
	arrives := func(at time.Duration, bytes int) {
		t.Helper()
		_, next, _ := n.Due()
		require.Equal(t, at, next)
		n.SetNow(next)
		_, got := n.DeliverDue(0)
		require.Equal(t, bytes, got)
	}
	send(transport.Bulk, 1000)
	send(transport.Bulk, 10)
	n.SetNow(500 * ms)
	require.InDelta(t, 500, meter.Delivered("b"), 1, "a part of a frame counts")
	send(transport.Control, 100)
	arrives(800*ms, 100) // at half the bandwidth
	arrives(1200*ms, 1000)
	arrives(1210*ms, 10)
	require.InDelta(t, 1010, meter.Delivered("b"), 1)

	n.Cut("a", "b")
	send(transport.Bulk, 1000)
	n.SetNow(5 * time.Second)
	require.InDelta(t, 1010, meter.Delivered("b"), 1, "nothing gets through a cut")
}
