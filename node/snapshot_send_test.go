package node

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

func TestTheLogIsKeptForTheOldestSnapshotInTransit(t *testing.T) {
	g := eager()
	g.SegmentSize = 1 << 16
	g.KeepBytes = 1 << 30
	h := newHandNode(t, 3, g)
	h.lead()
	writeAndOffer := func(to raft.NodeID) raft.Index {
		for range 20 { // more than two segments
			h.submit(string(make([]byte, 8000)))
			h.settle()
			h.acked()
		}
		h.snapshots.offer(h.r, to, h.r.roles.load().Term)
		h.settle()
		return h.r.snapshots.newest().index
	}
	older := writeAndOffer("n2")
	newer := writeAndOffer("n3")

	h.r.driver.retention.target = newer
	h.r.driver.retention.trimHead()
	h.settle()
	require.LessOrEqual(t, h.r.ledger.Base().ID.Index, older, "n2 needs the entries after its snapshot")

	h.snapshots.disconnected("n2")
	h.settle()
	require.Greater(t, h.r.ledger.Base().ID.Index, older)
}
