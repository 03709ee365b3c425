package replica

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/internal/node/process"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

func TestAFencedLeaderRefusesForwardedWrites(t *testing.T) {
	h := newHandNode(t, 3, config.GroupOptions{ID: 1, Name: "log", SegmentSize: 1 << 16})
	h.lead()
	h.Fence.Set(process.FenceArchive, errors.New("another owner"))
	h.Fence.Set(process.FenceSeeds, nil)
	w := &callWire{}
	h.Links.Transport = w
	for kind, body := range map[uint8][]byte{callPropose: []byte("order"), callTrim: raft.AppendTrim(nil, 1)} {
		call := callHead{kind: kind, group: 1, fingerprint: h.r.fingerprint}
		require.NoError(t, h.Inlet().call("n2", call.append(nil), body))
		h.raftLoops[0].loop.Turn()
	}
	h.loopNamed("bulk-n2").Turn()
	require.Len(t, w.sent, 2)
	for _, sent := range w.sent {
		answer, err := decodeCallHead(sent.Head)
		require.NoError(t, err)
		_, err = answer.decodeOutcome(sent.Body[0])
		require.ErrorIs(t, err, config.ErrOtherCluster)
		require.ErrorContains(t, err, "nothing was done: another owner")
	}
	h.Fence.Set(process.FenceArchive, nil)
	require.NoError(t, h.Fenced())
}

func TestAForwarderThatAcknowledgesLastLearnsTheCommitAtOnce(t *testing.T) {
	t.Parallel()
	h := newHandNode(t, 3, nodetest.Log())
	h.lead()
	h.ackedBy("n3")
	head := callHead{kind: callPropose, group: 1, fingerprint: h.r.fingerprint, number: 1}
	h.receiver.Receive("n2", transport.Bulk, transport.KindCall, head.append(nil), []byte("forwarded"))
	h.submit("later")
	h.settle()
	h.ackedBy("n3")

	last := h.r.Ledger.Last()
	h.say(raft.Message{Type: raft.MsgAppendResp, From: "n2", Term: last.Term, Last: last})
	h.raftLoops[0].loop.Turn()
	s := &recorder{}
	h.Links.Transport = s
	h.loopNamed("control-n2").Turn()
	tellsCommit := func(m raft.Message) bool { return m.Commit == last.Index }
	require.True(t, slices.ContainsFunc(s.sent, tellsCommit))
	require.Empty(t, h.r.driver.proposer.forwarders)
}

func TestAForwarderLearnsTheCommitWhileProposalsGather(t *testing.T) {
	t.Parallel()
	h := newHandNode(t, 3, nodetest.Log())
	h.wire.RoundTrips = map[raft.NodeID]time.Duration{"n2": time.Microsecond, "n3": time.Microsecond}
	h.lead()
	h.ackedBy("n3")
	for number := range uint64(3) {
		head := callHead{kind: callPropose, group: 1, fingerprint: h.r.fingerprint, number: number + 1}
		h.receiver.Receive("n2", transport.Bulk, transport.KindCall, head.append(nil), []byte("forwarded"))
	}
	h.settle()
	h.submit("later")

	last := h.r.Ledger.Last()
	h.say(raft.Message{Type: raft.MsgAppendResp, From: "n2", Term: last.Term, Last: last})
	require.Zero(t, h.runOwner())
	s := &recorder{}
	h.Links.Transport = s
	h.loopNamed("control-n2").Turn()
	require.True(t, slices.ContainsFunc(s.sent, func(m raft.Message) bool { return m.Commit == last.Index }))
}
