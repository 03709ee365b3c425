package replica

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/raft"
)

func TestAPlannedLeaderThatLagsGetsNoTransfer(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	h.lead()
	h.link("n3")
	attempt := func() (to raft.NodeID) {
		h.r.runOnRaftLoop(func(d *driver) {
			d.transferIfCaughtUp("n3", h.r.roles.load().Term, h.r.Ledger.Last().Index)
			to = d.core.Status().Transfer
		})
		h.settle()
		return to
	}
	require.Empty(t, attempt())
	h.ackedBy("n3")
	require.EqualValues(t, "n3", attempt())
}

func TestOnlyAnOperatorsTransferThatStartsAnElectionAppointsALeader(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	appointedAfter := func(m raft.Message) uint64 {
		m.Type = raft.MsgTransfer
		m.From = "n2"
		h.say(m)
		h.settle()
		return h.r.life.appointed.Load()
	}
	require.Zero(t, appointedAfter(raft.Message{Term: 2, Commit: automaticTransfer}))
	require.Equal(t, raft.Candidate, h.r.roles.load().Role)
	h.DeclineLeadership(true)
	h.settle()
	require.Zero(t, appointedAfter(raft.Message{Term: 5}), "a declined transfer")
	h.DeclineLeadership(false)
	h.settle()
	require.EqualValues(t, 6, appointedAfter(raft.Message{Term: 5}))
	require.EqualValues(t, 6, appointedAfter(raft.Message{Term: 3}), "a delayed message")
}
