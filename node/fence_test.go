package node

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

func TestAFencedLeaderRefusesForwardedWrites(t *testing.T) {
	h := newHandNode(t, 3, GroupOptions{ID: 1, Name: "log", SegmentSize: 1 << 16})
	h.lead()
	h.fence.set(fenceArchive, errors.New("another owner"))
	h.fence.set(fenceSeeds, nil)
	link := h.peers.find("n2").bulk
	for kind, body := range map[uint8][]byte{callPropose: []byte("order"), callTrim: raft.AppendTrim(nil, 1)} {
		call := callHead{kind: kind, group: 1, fingerprint: h.r.fingerprint}
		require.NoError(t, receiver{h.Node}.call("n2", call.append(nil), body))
		h.owners[0].loop.Turn()
	}
	require.Len(t, link.calls, 2)
	for _, sent := range link.calls {
		answer, err := decodeCallHead(sent.frame.Head)
		require.NoError(t, err)
		_, err = answer.decodeOutcome(sent.frame.Body[0])
		require.ErrorIs(t, err, ErrOtherCluster)
		require.ErrorContains(t, err, "nothing was done: another owner")
	}
	h.fence.set(fenceArchive, nil)
	require.NoError(t, h.Fenced())
}
