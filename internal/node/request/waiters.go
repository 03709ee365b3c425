package request

import (
	"cmp"
	"slices"
	"sync"

	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Waiters are this replica's proposals that have an index and wait for their outcome. They are
// keyed by (index, term). An entry is lost for certain only when one of a later term is committed
// at its index or below it: a truncated entry may still exist elsewhere and be committed.
type Waiters struct {
	mu     sync.Mutex
	closed error
	// queue is ascending by index; head is the first that still waits.
	queue []Waiter
	head  int
}

// Waiter is a proposal that has its place in the log.
type Waiter struct {
	At      raft.EntryID
	Place   Place
	Pending *Pending
}

// Proposed returns the outcome of a proposal whose entry a quorum has. A batch has one waiter, for
// its last entry.
func (w *Waiter) Proposed() model.Proposed {
	return model.Proposed{Index: w.At.Index, Term: w.At.Term, Position: w.Place.Position, Length: w.Place.Length}
}

// Place is the location of an entry's record in the log.
type Place struct {
	Position raft.Position
	Length   uint32
}

// Add registers proposals, which must be in index order. Raft loop.
func (w *Waiters) Add(batch []Waiter) {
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
	w.mu.Unlock()
	if closed != nil {
		for _, b := range batch {
			b.Pending.Complete(model.Proposed{}, closed)
		}
	}
}

// insert keeps the queue ascending. In the common case the batch goes to the end.
func (w *Waiters) insert(batch []Waiter) {
	old := len(w.queue)
	w.queue = append(w.queue, batch...)
	if old > w.head && len(batch) > 0 && w.queue[old-1].At.Index > batch[0].At.Index {
		slices.SortStableFunc(w.queue[w.head:], func(a, b Waiter) int { return cmp.Compare(a.At.Index, b.At.Index) })
	}
}

// First returns the lowest index that a proposal waits for, or 0.
func (w *Waiters) First() raft.Index {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.head == len(w.queue) {
		return 0
	}
	return w.queue[w.head].At.Index
}

// TakeUpTo removes and returns the waiters at or below an index, appended to buf.
func (w *Waiters) TakeUpTo(last raft.Index, buf []Waiter) []Waiter {
	w.mu.Lock()
	defer w.mu.Unlock()
	start := w.head
	for w.head < len(w.queue) && w.queue[w.head].At.Index <= last {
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

// TakeReplaced removes the waiters that can no longer succeed once an entry of a term is committed:
// those of lower terms. It returns them appended to buf. Terms rise along every log, so no log with
// that entry can have theirs after it. REQUIRES: the waiters up to that entry were taken.
func (w *Waiters) TakeReplaced(term raft.Term, buf []Waiter) []Waiter {
	return w.Take(func(x Waiter) bool { return x.At.Term < term }, buf)
}

// TakeUncommitted removes and returns the waiters up to a term that are above the commit index,
// except those that outwait their leader.
func (w *Waiters) TakeUncommitted(term raft.Term, commit raft.Index) []Waiter {
	return w.Take(func(x Waiter) bool {
		return x.At.Term <= term && x.At.Index > commit && !x.Pending.OutwaitsLeader()
	}, nil)
}

// Take removes the waiters that match, and returns them appended to buf.
func (w *Waiters) Take(match func(Waiter) bool, buf []Waiter) []Waiter {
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

// TakeAbove removes and returns the waiters above an index. Raft loop.
func (w *Waiters) TakeAbove(last raft.Index) []Waiter {
	w.mu.Lock()
	defer w.mu.Unlock()
	at := w.head
	for at < len(w.queue) && w.queue[at].At.Index <= last {
		at++
	}
	rest := slices.Clone(w.queue[at:])
	clear(w.queue[at:])
	w.queue = w.queue[:at]
	return rest
}

// Fail ends all current and future waits with err.
func (w *Waiters) Fail(err error) {
	w.mu.Lock()
	w.closed = err
	rest := w.queue[w.head:]
	w.queue, w.head = nil, 0
	w.mu.Unlock()
	for _, x := range rest {
		x.Pending.Complete(model.Proposed{}, err)
	}
}
