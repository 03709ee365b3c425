package request

import (
	"context"

	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Receipt is the result of Group.Append.
type Receipt struct {
	// Proposed describes the last entry that the call appended. After an asynchronous Append, this
	// field is empty until you call [Receipt.Wait].
	model.Proposed
	// Pending is set by an asynchronous Append. Call [Pending.Poll] to check the outcome without
	// blocking.
	Pending *Pending
	// Timing records how long each phase of a synchronous Append took. It is set even if Append
	// fails while waiting for a leader or for the outcome.
	Timing Timing
	batch  *Batch
}

// Wait blocks until the outcome of an asynchronous append is known, or ctx is done. Only one goroutine may call it.
func (r *Receipt) Wait(ctx context.Context) (err error) {
	if r.Pending != nil {
		r.Proposed, err = r.Pending.Wait(ctx)
	}
	return err
}

// Entry describes the entry that holds the i-th body of an append that has succeeded.
func (r Receipt) Entry(i int) model.Proposed {
	if r.batch == nil && i == 0 {
		return r.Proposed
	}
	out, places := r.Proposed, r.batch.places
	out.Index -= raft.Index(len(places) - 1 - i)
	out.Position, out.Length = places[i].Position, places[i].Length
	return out
}

// AsyncReceipt returns the receipt of an asynchronous append.
func (p *Pending) AsyncReceipt(ctx context.Context) Receipt {
	p.wait.Begin(ctx) // The caller may be waiting for an earlier append when the leader is lost.
	return Receipt{Pending: p, batch: p.Batch}
}

// AwaitReceipt waits for the outcome of a synchronous append. p must not be used afterwards.
func (p *Pending) AwaitReceipt(ctx context.Context, clock model.Clock) (r Receipt, err error) {
	r.batch = p.Batch
	r.Proposed, err = p.Wait(ctx)
	r.Timing = Timing{clock: clock, batch: p.times.Load(), stage: queuedHere}
	if p.Call != nil {
		r.Timing.stage = forwardedToLeader
	}
	if p.finished {
		p.Recycle()
	}
	return r, err
}
