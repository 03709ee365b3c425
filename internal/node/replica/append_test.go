package replica

import (
	"context"
	"runtime"
	"testing"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/stretchr/testify/require"
)

// startAppend makes an asynchronous Append of one entry.
func startAppend(g *Group, o AppendOptions, body []byte) (*request.Pending, error) {
	o.Async = true
	receipt, err := g.Append(context.Background(), o, body)
	return receipt.Pending, err
}

// startedBatch is an asynchronous Append of several entries.
type startedBatch struct {
	request.Receipt
	entries int
}

func startBatch(g *Group, o AppendOptions, bodies [][]byte) (startedBatch, error) {
	o.Async = true
	receipt, err := g.Append(context.Background(), o, bodies...)
	return startedBatch{receipt, len(bodies)}, err
}

// pollBatch returns the outcome of startBatch, with the place of each entry.
func pollBatch(b startedBatch) (all []model.Proposed, known bool, err error) {
	b.Proposed, known, err = b.Pending.Poll()
	if !known || err != nil {
		return nil, known, err
	}
	for i := range b.entries {
		all = append(all, b.Entry(i))
	}
	return all, true, nil
}

// A deposed leader's log is replaced by a snapshot. Its batch, entries 2 to 5, certainly failed
// only if the snapshot shows that the first entry was replaced.
func TestBatchOutcomeAfterASnapshot(t *testing.T) {
	for _, c := range []struct {
		name string
		end  raft.Index // of the snapshot
		want error
	}{
		{"the snapshot ends at the first entry", 2, config.ErrNotLeader},
		{"the snapshot ends at the second entry", 3, config.ErrUncertain},
		{"the snapshot ends before the last entry", 4, config.ErrUncertain},
		{"the snapshot covers the batch", 9, config.ErrUncertain},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := newHandNode(t, 3, nodetest.Log())
			h.lead()
			p, err := startBatch(&Group{h.r}, AppendOptions{}, [][]byte{{'a'}, {'b'}, {'c'}, {'d'}})
			require.NoError(t, err)
			h.settle()
			base := h.r.Ledger.Base()
			base.ID, base.Position = raft.EntryID{Index: c.end, Term: 2}, 1<<16
			h.say(raft.Message{Type: raft.MsgSnapshot, From: "n3", Term: 2, Image: &raft.SnapshotMeta{Base: base}})
			h.settle()
			require.Equal(t, base.ID, h.r.Ledger.BaseID())
			_, known, err := pollBatch(p)
			require.True(t, known)
			require.ErrorIs(t, err, c.want)
		})
	}
}

// The Raft loop may append a Format entry after Close has ended the caller's wait.
func TestRaiseFormatIsUncertainWhenTheNodeCloses(t *testing.T) {
	h := newHandNode(t, 1, nodetest.Log())
	h.lead()
	outcome := make(chan error)
	go func() {
		_, err := (&Group{h.r}).RaiseFormat(t.Context(), 2)
		outcome <- err
	}()
	for !h.raftLoops[0].loop.Ready() { // until the request is queued
		runtime.Gosched()
	}
	require.NoError(t, h.Close())
	require.ErrorIs(t, <-outcome, config.ErrUncertain)

	_, err := (&Group{h.r}).RaiseFormat(t.Context(), 2)
	require.ErrorIs(t, err, config.ErrClosed)
	require.NotErrorIs(t, err, config.ErrUncertain, "this request was never queued")
}

// A call that ends with its context leaves its entry in the queue. The caller reuses its buffer.
func TestACancelledProposalDoesNotReadItsBodyAgain(t *testing.T) {
	for name, c := range map[string]struct {
		ack    model.Ack
		bodies [][]byte
	}{
		"one entry":      {model.AckQuorum, [][]byte{[]byte("first")}},
		"with AckLeader": {model.AckLeader, [][]byte{[]byte("first")}},
		"a batch":        {model.AckQuorum, [][]byte{[]byte("first"), []byte("second")}},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHandNode(t, 1, nodetest.Log())
			h.lead()
			bodies := c.bodies
			body := bodies[0]
			first := h.r.Ledger.Last().Index + 1
			ctx, cancel := context.WithCancel(t.Context())
			cancel() // Append would not queue the entries now, so the test enters after that check.
			_, err := (&Group{h.r}).tryAppend(ctx, AppendOptions{Ack: c.ack}, nil, bodies)
			require.ErrorIs(t, err, config.ErrUncertain)
			require.Same(t, &body[0], &bodies[0][0], "the caller's list is as it was")
			copy(body, "later")
			bodies[0] = nil
			h.settle()
			reader := h.r.Ledger.Reader(first)
			defer reader.Close()
			records, err := reader.Batch(first, 1<<20, nil)
			require.NoError(t, err)
			require.Equal(t, "first", string(records[0].Body))
		})
	}
}
