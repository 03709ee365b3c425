package node

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

func TestAForwarderThatAcknowledgesLastLearnsTheCommitAtOnce(t *testing.T) {
	t.Parallel()
	h := newHandNode(t, 3, handLog())
	h.lead()
	h.ackedBy("n3")
	head := callHead{kind: callPropose, group: 1, fingerprint: h.r.fingerprint, number: 1}
	receiver{h.Node}.Receive("n2", transport.Bulk, transport.KindCall, head.append(nil), []byte("forwarded"))
	h.submit("later")
	h.settle()
	h.ackedBy("n3")

	last := h.r.ledger.Last()
	h.say(raft.Message{Type: raft.MsgAppendResp, From: "n2", Term: last.Term, Last: last})
	h.owners[0].loop.Turn()
	tellsCommit := func(o outbound) bool { return o.message.Commit == last.Index }
	require.True(t, slices.ContainsFunc(h.peers.find("n2").control.queue, tellsCommit))
	require.Empty(t, h.r.driver.proposer.forwarders)
}
