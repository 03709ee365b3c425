package node

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

// A deposed leader's log is replaced by a snapshot. Its batch, entries 2 to 5, certainly failed
// only if the snapshot shows that the first entry was replaced.
func TestBatchOutcomeAfterASnapshot(t *testing.T) {
	for _, c := range []struct {
		name string
		end  raft.Index // of the snapshot
		want error
	}{
		{"the snapshot ends at the first entry", 2, ErrNotLeader},
		{"the snapshot ends at the second entry", 3, ErrUncertain},
		{"the snapshot ends before the last entry", 4, ErrUncertain},
		{"the snapshot covers the batch", 9, ErrUncertain},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := newHandNode(t, 3, handLog())
			h.lead()
			p, err := startBatch(&Group{h.r}, AppendOptions{}, [][]byte{{'a'}, {'b'}, {'c'}, {'d'}})
			require.NoError(t, err)
			h.settle()
			base := h.r.ledger.Base()
			base.ID, base.Position = raft.EntryID{Index: c.end, Term: 2}, 1<<16
			h.say(raft.Message{Type: raft.MsgSnapshot, From: "n3", Term: 2, Image: &raft.SnapshotMeta{Base: base}})
			h.settle()
			require.Equal(t, base.ID, h.r.ledger.BaseID())
			_, known, err := pollBatch(p)
			require.True(t, known)
			require.ErrorIs(t, err, c.want)
		})
	}
}

// The owner may append a Format entry after Close has ended the caller's wait.
func TestRaiseFormatIsUncertainWhenTheNodeCloses(t *testing.T) {
	h := newHandNode(t, 1, handLog())
	h.lead()
	outcome := make(chan error)
	go func() {
		_, err := (&Group{h.r}).RaiseFormat(t.Context(), 2)
		outcome <- err
	}()
	<-h.owners[0].loop.wake // the request is queued
	require.NoError(t, h.Close())
	require.ErrorIs(t, <-outcome, ErrUncertain)

	_, err := (&Group{h.r}).RaiseFormat(t.Context(), 2)
	require.ErrorIs(t, err, ErrClosed)
	require.NotErrorIs(t, err, ErrUncertain, "this request was never queued")
}
