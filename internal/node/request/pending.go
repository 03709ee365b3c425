package request

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/base/outcome"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// KindNoEntry is the kind of a Pending that appends nothing: a read, WaitApplied, or a copy of a peer's log. Only
// the copy is sent to another node as a call.
const KindNoEntry raft.Kind = 0

// Pending is a request in progress: a linearizable read, or a proposal to append to the log. Only
// one goroutine may wait for it.
type Pending struct {
	// Kind is that of the proposed entry, or KindNoEntry.
	Kind raft.Kind
	Ack  model.Ack
	Body []byte
	crc  uint64
	// Batch has the bodies and checksums of a proposal with several entries; nil for one.
	Batch *Batch
	// share is set once the proposal is in a pack. The first one then has the pack's crc.
	share share
	// Order is set for an asynchronous append.
	Order Order
	// Sequence is the local sequence that the proposal belongs to, or nil.
	Sequence *SequenceOrder
	// queue is the queue that a proposal was pushed to; nil if it was forwarded. queued, which
	// queue.mu guards, is set while it is still in that queue.
	queue  *Queue
	queued bool
	// blocked is set while the caller of a queued proposal is in Wait. If Complete clears it, the caller counts as
	// waking, and ends that.
	blocked atomic.Bool
	// Call is set for a proposal that this replica has forwarded to the leader. RemoteCaller is set
	// for one that another node has forwarded to this leader; that node gets the outcome. Both are nil
	// for a local caller on the leader.
	Call         Call
	RemoteCaller Remote
	// wait says whether a local caller outwaits the loss of the leader.
	wait outcome.Wait

	// read is set for a read. It has the outcome, and done is its channel.
	read *ReadBatch

	// handle leads back to this Pending once Handle was called.
	handle Handle

	pool *sync.Pool
	// done gets one token when out and err are set.
	done     chan struct{}
	finished bool
	out      model.Proposed
	err      error
	// Committed is the provisional outcome of a proposal that a quorum has and that waits for all
	// voters.
	Committed atomic.Pointer[model.Proposed]
	// times is set when the Raft loop appends the proposal.
	times atomic.Pointer[batchTimes]
}

// Pool holds Pendings for reuse. Each node has its own, as a channel must not enter or leave a
// testing/synctest bubble.
type Pool struct{ pool sync.Pool }

// Get returns a Pending for an entry, or for a request of KindNoEntry.
func (pp *Pool) Get(kind raft.Kind, body []byte, crc uint64) *Pending {
	p, ok := pp.pool.Get().(*Pending)
	if !ok {
		p = &Pending{done: make(chan struct{}, 1), pool: &pp.pool}
	}
	p.Kind, p.Body, p.crc = kind, body, crc
	return p
}

// Call is the call that carries a proposal to the leader.
type Call interface {
	// GiveUp ends the wait of the call's proposal. It reports whether the call was never sent.
	GiveUp(p *Pending) bool
}

// Remote is a caller on another node, which has forwarded a proposal to this leader.
type Remote interface {
	// Origin returns the caller's node, and the number of that node's run.
	Origin() (node raft.NodeID, boot uint64)
	// Answer sends the outcome. It must not block.
	Answer(out model.Proposed, err error)
}

// Recycle returns a Pending to the pool. Only its waiter calls it, when it is done.
func (p *Pending) Recycle() {
	*p = Pending{done: p.done, pool: p.pool}
	p.pool.Put(p)
}

// Complete ends the wait. It is called once.
func (p *Pending) Complete(out model.Proposed, err error) {
	if p.RemoteCaller != nil {
		p.RemoteCaller.Answer(out, err)
		p.Recycle()
		return
	}
	if p.Sequence != nil {
		p.Sequence.noteOutcome(p.Order.number, out.Ack, err)
	}
	p.out, p.err = out, err
	if p.blocked.Load() {
		p.queue.BeginWaking() // first, because the caller may end it as soon as blocked is clear
		if !p.blocked.Swap(false) {
			p.queue.EndWaking() // The caller has just given up.
		}
	}
	p.done <- struct{}{}
}

// FailAll completes proposals with an error.
func FailAll(proposals []*Pending, err error) {
	for _, p := range proposals {
		p.Complete(model.Proposed{}, err)
	}
}

// Wait blocks until the outcome of the proposal or read is known or ctx is done.
//
// If ctx is done first, a read fails with ctx's error. A proposal fails with an error that wraps
// both [config.ErrUncertain] and ctx's error, with two exceptions. A proposal that was still waiting to be
// forwarded to the leader has no effect, and fails with ctx's error alone. On the leader, an
// [model.AckAll] proposal that is already committed succeeds, with Proposed.Ack set to AckQuorum.
func (p *Pending) Wait(ctx context.Context) (model.Proposed, error) {
	if !p.finished {
		p.wait.Begin(ctx)
		p.finished = p.block(ctx)
		if !p.finished {
			if out := p.Committed.Load(); out != nil {
				return *out, nil
			}
			if p.GiveUp() {
				return model.Proposed{}, ctx.Err()
			}
			if p.queue != nil {
				p.queue.detach(p)
			}
			return model.Proposed{}, config.Uncertain(ctx.Err())
		}
	}
	return p.outcome()
}

// block waits for the outcome, and reports whether it came before ctx was done.
func (p *Pending) block(ctx context.Context) (finished bool) {
	if p.queue != nil {
		p.blocked.Store(true)
	}
	select {
	case <-p.done:
		finished = true
	case <-ctx.Done():
	}
	if p.queue != nil && !p.blocked.Swap(false) {
		p.queue.EndWaking()
	}
	return finished
}

// outcome returns the result. REQUIRES: p.finished.
func (p *Pending) outcome() (model.Proposed, error) {
	if p.read != nil {
		return model.Proposed{Index: p.read.index}, p.read.err
	}
	return p.out, p.err
}

// WaitOnce is Wait for a caller who does not need the Pending afterwards.
func (p *Pending) WaitOnce(ctx context.Context) (model.Proposed, error) {
	out, err := p.Wait(ctx)
	if p.finished {
		p.Recycle()
	}
	return out, err
}

// GiveUp abandons the proposal or read. It returns true if the request is known to have no effect,
// now or later, which is always the case for a read. If it returns false, the proposal may still be
// committed.
func (p *Pending) GiveUp() bool {
	p.wait.End()
	if p.Sequence != nil && !p.finished {
		p.Sequence.Fail(errGivenUp)
	}
	if p.Call != nil {
		return p.Call.GiveUp(p)
	}
	return p.Kind == KindNoEntry
}

// Poll returns the outcome of the proposal or read. While the request is in progress, Poll returns
// known == false. Poll never blocks.
func (p *Pending) Poll() (out model.Proposed, known bool, err error) {
	if !p.finished {
		select {
		case <-p.done:
			p.finished = true
		default:
			return model.Proposed{}, false, nil
		}
	}
	out, err = p.outcome()
	return out, true, err
}

// OutwaitsLeader reports whether a write keeps waiting although its leader is lost. One from another node does,
// because only that node knows the caller. It loses the leader too, and ends the wait there.
func (p *Pending) OutwaitsLeader() bool { return p.RemoteCaller != nil || p.wait.Continues() }

// Handle is the layout of the public node.Pending. It shows none of a Pending's fields and methods.
type Handle struct{ pending *Pending }

// Handle returns the handle of p without an allocation, or nil if p is nil. Only p's waiter may call it.
func (p *Pending) Handle() *Handle {
	if p == nil {
		return nil
	}
	p.handle.pending = p
	return &p.handle
}

// Pending returns the request behind h.
func (h *Handle) Pending() *Pending { return h.pending }
