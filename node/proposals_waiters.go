package node

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/ledgerkv/ledgerkv/raft"
)

// waiters are this replica's proposals that have an index and wait for their outcome. They are
// keyed by (index, term). An entry is lost for certain only when one of a later term is committed
// at its index or below it: a truncated entry may still exist elsewhere and be committed.
type waiters struct {
	mu     sync.Mutex
	closed error
	// queue is ascending by index; head is the first that still waits.
	queue []waiter
	head  int
}

type waiter struct {
	at      raft.EntryID
	place   place
	pending *Pending
}

// proposed returns the outcome of a proposal whose entry a quorum has. A batch has one waiter, for
// its last entry.
func (w *waiter) proposed() Proposed {
	return Proposed{Index: w.at.Index, Term: w.at.Term, Position: w.place.position, Length: w.place.length}
}

// place is the location of an entry's record in the log.
type place struct {
	position raft.Position
	length   uint32
}

// add registers proposals, which must be in index order, and returns how many are waiting. Owner.
func (w *waiters) add(batch []waiter) (waiting int) {
	w.mu.Lock()
	closed := w.closed
	if closed == nil {
		if w.head > 0 && w.head == len(w.queue) {
			w.queue, w.head = w.queue[:0], 0
		}
		// A leader that was deposed and re-elected may reuse indexes that its earlier proposals
		// still wait for.
		w.insert(batch)
	}
	waiting = len(w.queue) - w.head
	w.mu.Unlock()
	if closed != nil {
		for _, b := range batch {
			b.pending.complete(Proposed{}, closed)
		}
	}
	return waiting
}

// insert keeps the queue ascending. In the common case the batch goes to the end.
func (w *waiters) insert(batch []waiter) {
	old := len(w.queue)
	w.queue = append(w.queue, batch...)
	if old > w.head && len(batch) > 0 && w.queue[old-1].at.Index > batch[0].at.Index {
		slices.SortStableFunc(w.queue[w.head:], func(a, b waiter) int { return cmp.Compare(a.at.Index, b.at.Index) })
	}
}

// first returns the lowest index that a proposal waits for, or 0.
func (w *waiters) first() raft.Index {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.head == len(w.queue) {
		return 0
	}
	return w.queue[w.head].at.Index
}

// takeUpTo removes and returns the waiters at or below an index, appended to buf.
func (w *waiters) takeUpTo(last raft.Index, buf []waiter) []waiter {
	w.mu.Lock()
	defer w.mu.Unlock()
	start := w.head
	for w.head < len(w.queue) && w.queue[w.head].at.Index <= last {
		w.head++
	}
	buf = append(buf, w.queue[start:w.head]...)
	clear(w.queue[start:w.head])
	if w.head > 1024 && w.head*2 > len(w.queue) {
		w.queue = append(w.queue[:0], w.queue[w.head:]...)
		w.head = 0
	}
	return buf
}

// takeReplaced removes the waiters that can no longer succeed once an entry of a term is committed:
// those of lower terms. It returns them appended to buf. Terms rise along every log, so no log with
// that entry can have theirs after it. REQUIRES: the waiters up to that entry were taken.
func (w *waiters) takeReplaced(term raft.Term, buf []waiter) []waiter {
	return w.take(func(x waiter) bool { return x.at.Term < term }, buf)
}

// takeUncommitted removes and returns the waiters up to a term that are above the commit index,
// except those that outwait their leader.
func (w *waiters) takeUncommitted(term raft.Term, commit raft.Index) []waiter {
	return w.take(func(x waiter) bool {
		return x.at.Term <= term && x.at.Index > commit && !x.pending.outwaitsLeader()
	}, nil)
}

// take removes the waiters that match, and returns them appended to buf.
func (w *waiters) take(match func(waiter) bool, buf []waiter) []waiter {
	w.mu.Lock()
	defer w.mu.Unlock()
	kept := w.queue[:w.head]
	for _, x := range w.queue[w.head:] {
		if match(x) {
			buf = append(buf, x)
		} else {
			kept = append(kept, x)
		}
	}
	clear(w.queue[len(kept):])
	w.queue = kept
	return buf
}

// takeAbove removes and returns the waiters above an index. Owner.
func (w *waiters) takeAbove(last raft.Index) []waiter {
	w.mu.Lock()
	defer w.mu.Unlock()
	at := w.head
	for at < len(w.queue) && w.queue[at].at.Index <= last {
		at++
	}
	rest := slices.Clone(w.queue[at:])
	clear(w.queue[at:])
	w.queue = w.queue[:at]
	return rest
}

// fail ends all current and future waits with err.
func (w *waiters) fail(err error) {
	w.mu.Lock()
	w.closed = err
	rest := w.queue[w.head:]
	w.queue, w.head = nil, 0
	w.mu.Unlock()
	for _, x := range rest {
		x.pending.complete(Proposed{}, err)
	}
}

// Reasons why an outcome is uncertain.
var (
	errReplaced = errors.New("a snapshot took the place of the log at its index")
	errRemoved  = errors.New("this node was removed from the group, and will not learn the outcome")
)

// readWaiters are callers who wait until this replica has applied an index: reads whose index is
// known, WaitApplied, and writes that the leader has committed for a caller here.
type readWaiters struct {
	mu     sync.Mutex
	closed error
	// waiting is unordered; it is short, since reads are batched.
	waiting []readWait
}

type readWait struct {
	index raft.Index
	// Either a batch of reads waits, or one caller.
	batch  *readBatch
	caller *Pending
	// servableElsewhere: the leader has confirmed the reads, so any replica can serve them. It is
	// false for WaitApplied, which is about this replica.
	servableElsewhere bool
	// answer is the leader's answer to a forwarded write, whose caller waits here until the local
	// replica has applied it; nil for reads.
	answer *Proposed
}

// end completes all callers of this wait. A forwarded write is committed regardless of what happens
// here. So if this replica can't apply it, the error is ErrUncertain: it must not be reported as
// failed.
func (x *readWait) end(err error) {
	out := Proposed{Index: x.index}
	if x.answer != nil {
		out = *x.answer
	}
	if err != nil {
		out = Proposed{}
		if x.answer != nil {
			err = uncertain(fmt.Errorf("entry %d was committed, and this replica has not applied it: %w", x.index, err))
		}
	}
	if x.batch != nil {
		x.batch.complete(out.Index, err)
	} else {
		x.caller.complete(out, err)
	}
}

// wait keeps x until its index is applied. If it is applied already, wait returns false and keeps
// nothing. It loads applied under the lock, and the applier raises applied before it takes the
// lock. So either wait sees the new value, or the applier finds x.
func (w *readWaiters) wait(x readWait, applied *watermark) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed != nil {
		x.end(w.closed)
		return true
	}
	if raft.Index(applied.load()) >= x.index {
		return false
	}
	w.waiting = append(w.waiting, x)
	return true
}

// count returns the number of waiting reads.
func (w *readWaiters) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	n := 0
	for _, x := range w.waiting {
		if x.batch != nil {
			n += x.batch.reads
		} else {
			n++
		}
	}
	return n
}

// forget cancels a caller's wait, unless it has ended.
func (w *readWaiters) forget(caller *Pending) {
	w.take(func(x readWait) bool { return x.caller == caller })
}

// abandon fails the reads above an index that another replica can serve, because this one was
// removed or has no space to reach that index. Owner.
func (w *readWaiters) abandon(last raft.Index, err error) {
	endWaits(w.take(func(x readWait) bool { return x.servableElsewhere && x.index > last }), err)
}

// completeUpTo completes the reads at or below applied.
func (w *readWaiters) completeUpTo(applied raft.Index) {
	endWaits(w.take(func(x readWait) bool { return x.index <= applied }), nil)
}

// fail ends all current and future waits with err.
func (w *readWaiters) fail(err error) {
	w.mu.Lock()
	w.closed = err
	w.mu.Unlock()
	endWaits(w.take(func(readWait) bool { return true }), err)
}

// take removes and returns the waits that match, in their order.
func (w *readWaiters) take(match func(readWait) bool) (taken []readWait) {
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

func endWaits(waits []readWait, err error) {
	for _, x := range waits {
		x.end(err)
	}
}
