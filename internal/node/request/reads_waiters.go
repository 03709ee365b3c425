package request

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/loop"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// ReadWaiters are callers who wait until this replica has applied an index: reads whose index is
// known, WaitApplied, and writes that the leader has committed for a caller here.
type ReadWaiters struct {
	mu     sync.Mutex
	closed error
	// waiting is unordered; it is short, since reads are batched.
	waiting []readWait
}

type readWait struct {
	index raft.Index
	// Either a batch of reads waits, or one caller.
	batch  *ReadBatch
	caller *Pending
	// servableElsewhere: the leader has confirmed the reads, so any replica can serve them. It is
	// false for WaitApplied, which is about this replica.
	servableElsewhere bool
	// answer is the leader's answer to a forwarded write, whose caller waits here until the local
	// replica has applied it; nil for reads.
	answer *model.Proposed
}

// end completes all callers of this wait. A forwarded write is committed regardless of what happens
// here. So if this replica can't apply it, the error is ErrUncertain: it must not be reported as
// failed.
func (x *readWait) end(err error) {
	out := model.Proposed{Index: x.index}
	if x.answer != nil {
		out = *x.answer
	}
	if err != nil {
		out = model.Proposed{}
		if x.answer != nil {
			err = config.Uncertain(fmt.Errorf("entry %d was committed, and this replica has not applied it: %w",
				x.index, err))
		}
	}
	if x.batch != nil {
		x.batch.Complete(out.Index, err)
	} else {
		x.caller.Complete(out, err)
	}
}

// wait keeps x until its index is applied. If it is applied already, wait returns false and keeps
// nothing. It loads applied under the lock, and the applier raises applied before it takes the
// lock. So either wait sees the new value, or the applier finds x.
func (w *ReadWaiters) wait(x readWait, applied *loop.Watermark) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed != nil {
		x.end(w.closed)
		return true
	}
	if raft.Index(applied.Load()) >= x.index {
		return false
	}
	w.waiting = append(w.waiting, x)
	return true
}

// Count returns the number of waiting reads.
func (w *ReadWaiters) Count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	n := 0
	for _, x := range w.waiting {
		if x.batch != nil {
			n += x.batch.Reads
		} else {
			n++
		}
	}
	return n
}

// Forget cancels a caller's wait, unless it has ended.
func (w *ReadWaiters) Forget(caller *Pending) {
	w.take(func(x readWait) bool { return x.caller == caller })
}

// Abandon fails the reads above an index that another replica can serve, because this one was
// removed or has no space to reach that index. Raft loop.
func (w *ReadWaiters) Abandon(last raft.Index, err error) {
	endWaits(w.take(func(x readWait) bool { return x.servableElsewhere && x.index > last }), err)
}

// CompleteUpTo completes the reads at or below applied.
func (w *ReadWaiters) CompleteUpTo(applied raft.Index) {
	endWaits(w.take(func(x readWait) bool { return x.index <= applied }), nil)
}

// Fail ends all current and future waits with err.
func (w *ReadWaiters) Fail(err error) {
	w.mu.Lock()
	w.closed = err
	w.mu.Unlock()
	w.AbandonAll(err)
}

// take removes and returns the waits that match, in their order.
func (w *ReadWaiters) take(match func(readWait) bool) (taken []readWait) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.waiting = slices.DeleteFunc(w.waiting, func(x readWait) bool {
		matches := match(x)
		if matches {
			taken = append(taken, x)
		}
		return matches
	})
	return taken
}

// HasWrites reports whether a forwarded write waits to be applied.
func (w *ReadWaiters) HasWrites() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.ContainsFunc(w.waiting, func(x readWait) bool { return x.answer != nil })
}

// AbandonWithoutLeader ends the reads and forwarded writes that wait for entries above the commit index.
func (w *ReadWaiters) AbandonWithoutLeader(commit raft.Index) {
	lost := func(x readWait) bool {
		if x.answer != nil && x.caller.OutwaitsLeader() {
			return false
		}
		return x.servableElsewhere && x.index > commit
	}
	for _, x := range w.take(lost) {
		if x.answer != nil {
			x.end(ErrLeaderLost)
		} else {
			x.end(&raft.NotLeaderError{})
		}
	}
}

func endWaits(waits []readWait, err error) {
	for _, x := range waits {
		x.end(err)
	}
}

// ErrLeaderLost is the reason why an outcome is uncertain.
var ErrLeaderLost = errors.New("the leader was lost before the outcome was known; this node or that leader " +
	"may be cut off from the majority")

// AddBatch keeps confirmed reads until an index is applied. It returns false, and keeps nothing, if it is already.
func (w *ReadWaiters) AddBatch(b *ReadBatch, index raft.Index, applied *loop.Watermark) bool {
	return w.wait(readWait{index: index, batch: b, servableElsewhere: true}, applied)
}

// AddAnswer is AddBatch for a forwarded write that the leader has committed.
func (w *ReadWaiters) AddAnswer(p *Pending, answer *model.Proposed, applied *loop.Watermark) bool {
	return w.wait(readWait{index: answer.Index, caller: p, servableElsewhere: true, answer: answer}, applied)
}

// Await blocks until an index is applied, the wait is abandoned, or ctx is done.
func (w *ReadWaiters) Await(
	ctx context.Context, pool *Pool, index raft.Index, servableElsewhere bool, applied *loop.Watermark,
) error {
	p := pool.Get(KindNoEntry, nil, 0)
	if !w.wait(readWait{index: index, caller: p, servableElsewhere: servableElsewhere}, applied) {
		p.Recycle()
		return nil
	}
	_, err := p.Wait(ctx)
	if p.finished {
		p.Recycle()
	} else {
		w.Forget(p)
	}
	return err
}

// AbandonAll ends all present waits.
func (w *ReadWaiters) AbandonAll(err error) {
	endWaits(w.take(func(readWait) bool { return true }), err)
}

// AbandonBatches ends the waits of all confirmed reads.
func (w *ReadWaiters) AbandonBatches(err error) {
	endWaits(w.take(func(x readWait) bool { return x.batch != nil }), err)
}

// AbandonWrites ends the waits of all forwarded writes.
func (w *ReadWaiters) AbandonWrites(err error) {
	endWaits(w.take(func(x readWait) bool { return x.answer != nil }), err)
}

// AbandonWritesAbove ends the waits of the forwarded writes above an index, except those that outwait their leader.
func (w *ReadWaiters) AbandonWritesAbove(last raft.Index, err error) {
	above := func(x readWait) bool { return x.answer != nil && x.index > last && !x.caller.OutwaitsLeader() }
	endWaits(w.take(above), err)
}
