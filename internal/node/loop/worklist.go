package loop

import (
	"sync/atomic"
)

// Worklist is the set of items that have work for one loop, in the order in which they got it.
type Worklist[T any] struct {
	Loop *Loop
	// listed returns the flag that says whether an item is on this list.
	listed func(T) *atomic.Bool
	queued Mailbox[T]
}

// NewWorklist returns an empty list that wakes l. Each item needs a flag for this list alone, which listed returns.
func NewWorklist[T any](l *Loop, listed func(T) *atomic.Bool) *Worklist[T] {
	return &Worklist[T]{Loop: l, listed: listed}
}

// Add puts an item on the list, once, and wakes the loop. Any goroutine.
func (w *Worklist[T]) Add(item T) {
	if !w.listed(item).CompareAndSwap(false, true) {
		return
	}
	w.queued.Push(item)
	w.Loop.Notify()
}

// Take empties the list. The result is valid until the next Take. An item may be added again at
// once: its flag is cleared before its work is looked at, so nothing that arrives meanwhile is
// missed.
func (w *Worklist[T]) Take() []T {
	taken := w.queued.Take()
	for _, item := range taken {
		w.listed(item).Store(false)
	}
	return taken
}
