package replica

import (
	"runtime"
	"sync/atomic"
	"time"
)

const (
	// slowYield is how long a yield may take before it counts as slow.
	slowYield = time.Millisecond
	// maxNoYield limits how long yielding is disabled after a slow yield: the process may just have
	// been paused.
	maxNoYield = 10 * time.Second
)

// batchYield lets a replica's concurrent readers form batches. Any goroutine.
type batchYield struct {
	node *Runtime
	// notBefore is when callers may yield again, a raft.Monotonic.
	notBefore atomic.Int64
}

// yieldToCallers lets other goroutines run before the Raft loop is woken for the first read of a
// batch. Callers that were answered together wake up together and are about to ask again. A batch
// of one ahead of theirs would cost its own messages.
// The request is already queued, so any other wake-up of the Raft loop picks it up. If a yield is slow
// because other goroutines are computing, yielding is disabled for a hundred times as long, 10 s at
// most.
func (y *batchYield) yieldToCallers() {
	clock := y.node.Opts.Clock
	start := clock.Monotonic()
	if int64(start) < y.notBefore.Load() {
		return
	}
	runtime.Gosched()
	if end := clock.Monotonic(); end.Sub(start) > slowYield {
		y.notBefore.Store(int64(end.Add(min(100*end.Sub(start), maxNoYield))))
	}
}
