package replica

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/node/transport"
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
	require.LessOrEqual(t, h.r.Ledger.Base().ID.Index, older, "n2 needs the entries after its snapshot")

	h.snapshots.disconnected("n2")
	h.settle()
	require.Greater(t, h.r.Ledger.Base().ID.Index, older)
}

// carrier is a transport that counts snapshot frames, and calls send before it accepts any.
type carrier struct {
	nodetest.Transport
	frames map[raft.NodeID]int
	send   func(to raft.NodeID) error
}

func (c *carrier) Send(to raft.NodeID, class transport.Class, frames []transport.Frame) error {
	if class != transport.Image {
		return nil
	}
	if err := c.send(to); err != nil {
		return err
	}
	c.frames[to] += len(frames)
	return nil
}

// A peer that receives a snapshot slowly delays neither other groups' snapshots nor other peers.
func TestASlowPeerHoldsUpNoOtherImages(t *testing.T) {
	slow := newHandNode(t, 3, eager())
	g := eager()
	g.ID, g.Name = 2, "other"
	group, err := slow.OpenGroup(g)
	require.NoError(t, err)
	other := &handNode{wholeNode: slow.wholeNode, t: t, disk: slow.disk, clock: slow.clock, r: group.r}
	for slow.r.roles.load().Role != raft.PreCandidate || other.r.roles.load().Role != raft.PreCandidate {
		slow.tick()
	}
	slow.lead()
	other.lead()

	c := &carrier{frames: map[raft.NodeID]int{}}
	blocked := false
	c.send = func(to raft.NodeID) error {
		if to != "n2" || blocked {
			return nil
		}
		blocked = true
		before := other.r.snapshots.newest().index
		other.submit("x")
		slow.settle()
		other.say(raft.Message{Type: raft.MsgAppendResp, From: "n2", Term: other.r.roles.load().Term,
			Last: other.r.Ledger.Last()})
		slow.settle()
		require.Greater(t, other.r.snapshots.newest().index, before, "made")
		slow.snapshots.offer(other.r, "n3", other.r.roles.load().Term)
		slow.settle()
		require.Equal(t, map[raft.NodeID]int{"n3": 1}, c.frames, "sent")
		return nil
	}
	slow.Links.Transport = c
	slow.snapshots.offer(slow.r, "n2", slow.r.roles.load().Term)
	slow.settle()
	require.True(t, blocked)
	require.Equal(t, map[raft.NodeID]int{"n2": 1, "n3": 1}, c.frames)
}

// A snapshot that can't be sent, because the node is not connected or not a peer, is aborted, and
// the core is told after a pause.
func TestAnImageThatCannotLeaveIsTriedAgain(t *testing.T) {
	for _, to := range []raft.NodeID{"n2", "stranger"} {
		h := newHandNode(t, 3, eager())
		h.lead()
		h.settle()
		h.Links.Transport = &carrier{send: func(raft.NodeID) error { return transport.ErrNotConnected }}
		h.snapshots.offer(h.r, to, h.r.roles.load().Term)
		h.settle()
		require.Empty(t, h.snapshots.sentSnapshots, to)
		require.Len(t, h.snapshots.delayedReports, 1, to)
		h.clock.Now += failurePause
		h.runTick()
		h.settle()
		require.Empty(t, h.snapshots.delayedReports, to)
	}
}
