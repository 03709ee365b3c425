package replica

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// leadAndTrim commits the entries up to 3, and appends a trim that keeps only entry 3, as 4 and 5. The
// trim is not flushed.
func leadAndTrim(t *testing.T) *handNode {
	h := newHandNode(t, 3, nodetest.Log())
	h.lead()
	h.submit("gone")
	h.submit("kept")
	h.settle()
	h.acked()
	h.r.runOnRaftLoop(func(d *driver) {
		require.NoError(t, d.proposeTrim(h.pendings.Get(raft.KindTrim, raft.AppendTrim(nil, 3), 0), 3))
	})
	h.raftLoops[0].loop.Turn()
	return h
}

func TestATrimHidesNothingThatACrashWouldBringBack(t *testing.T) {
	h := leadAndTrim(t)
	g := &Group{h.r}
	for _, from := range []raft.NodeID{"n2", "n3"} {
		h.say(raft.Message{Type: raft.MsgAppendResp, From: from, Term: 1, Last: h.r.Ledger.Last()})
	}
	h.raftLoops[0].loop.Turn()
	require.Equal(t, raft.Index(5), g.Committed())
	require.Equal(t, raft.Index(1), g.First())
	h.settle()
	require.Equal(t, raft.Index(3), g.First())
}

func TestATrimFromBeforeARestartIsInDoubt(t *testing.T) {
	for _, outcome := range []string{"committed", "replaced"} {
		t.Run(outcome, func(t *testing.T) {
			h := leadAndTrim(t)
			h.settle()
			require.NoError(t, h.Close())
			h.open(3, nodetest.Log(), false)
			g := &Group{h.r}
			h.say(raft.Message{Type: raft.MsgHeartbeat, From: "n3", Term: 2, Commit: 3})
			h.settle()
			_, err := g.Record(2)
			require.ErrorIs(t, err, ErrNotReady)
			_, err = g.Record(3)
			require.NoError(t, err)

			prev := raft.Index(5)
			if outcome == "replaced" {
				prev = 3
			}
			m, records := h.appended(2, prev, prev+1, raft.KindEmpty)
			h.say(m, records...)
			h.settle()
			_, err = g.Record(2)
			if outcome == "replaced" {
				require.NoError(t, err)
			} else {
				require.ErrorAs(t, err, new(*ledger.CompactedError))
			}
			require.NoError(t, g.WaitTrims(t.Context(), 0))
		})
	}
}
