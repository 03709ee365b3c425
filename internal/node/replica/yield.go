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

// batchYield lets a replica's concurrent callers form batches. Any goroutine.
type batchYield struct {
	node *Runtime
	// concurrentWriters: at the Raft loop's last turn several proposals waited for their outcome.
	concurrentWriters atomic.Bool
	// notBefore is when callers may yield again, a raft.Monotonic.
	notBefore atomic.Int64
}

// yieldToCallers lets other goroutines run before the Raft loop is woken for the first proposal or read of a
// batch. Callers that were answered together wake up together and are about to ask again. A batch
// of one ahead of theirs would cost its own messages, and for a proposal a flush on every replica.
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
