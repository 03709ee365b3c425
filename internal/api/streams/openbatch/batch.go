package openbatch

import (
	"sync"
	"sync/atomic"
	"time"
)

// tickets orders the beginnings of steps and reads.
var tickets atomic.Uint64

// appenders has the open batches by the streams to which their finished steps have appended.
var appenders = struct {
	sync.RWMutex
	byStream map[string]map[*Batch]bool
}{byStream: map[string]map[*Batch]bool{}}

// Batch is a transaction that is divided into steps. One goroutine calls its methods, and Close last.
type Batch struct {
	// Store is where the batch commits. Set it and the two functions before the first step.
	Store Store
	// CommitFinished commits the steps before the running one, and reports whether it has succeeded. It is called
	// at most once in a step, on a goroutine of its own.
	CommitFinished func() bool
	// InStep reports whether its caller is on the goroutine that runs the steps.
	InStep func() bool

	streams map[string]bool

	mu sync.Mutex
	// step is the ticket of the running step, or 0.
	step uint64
	// hold is nil until a read begins during the running step.
	hold *hold
}

// hold is what the reads of one step wait for.
type hold struct {
	stepEnded chan struct{}
	// start begins the commit. settled is closed when that is over, or if the step has ended without one.
	start     sync.Once
	started   atomic.Bool
	settled   chan struct{}
	committed bool
	failedAt  time.Time
	// missed is set if a read has gone on or ended without the commit.
	missed atomic.Bool
}

// Begin starts a step.
func (b *Batch) Begin() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.step = tickets.Add(1)
}

// End ends a step, and reports whether it may have missed an append of an earlier one. It waits for CommitFinished.
func (b *Batch) End() (missed bool) {
	b.mu.Lock()
	h := b.hold
	b.step = 0
	b.hold = nil
	b.mu.Unlock()
	if h == nil {
		return false
	}
	missed = h.missed.Load()
	close(h.stepEnded)
	h.start.Do(func() { close(h.settled) })
	<-h.settled
	return missed
}

// AwaitCommit waits for a CommitFinished that has begun during the running step, and reports whether it has succeeded.
func (b *Batch) AwaitCommit() bool {
	b.mu.Lock()
	h := b.hold
	b.mu.Unlock()
	if h == nil || !h.started.Load() {
		return false
	}
	<-h.settled
	return h.committed
}

// HasAppended reports whether Appended was called for a stream.
func (b *Batch) HasAppended(stream string) bool { return b.streams[stream] }

// Appended records that a step which has ended has appended to a stream.
func (b *Batch) Appended(stream string) {
	if b.streams[stream] {
		return
	}
	if b.streams == nil {
		b.streams = map[string]bool{}
	}
	b.streams[stream] = true
	appenders.Lock()
	defer appenders.Unlock()
	if appenders.byStream[stream] == nil {
		appenders.byStream[stream] = map[*Batch]bool{}
	}
	appenders.byStream[stream][b] = true
}

// Close ends the batch.
func (b *Batch) Close() {
	b.End()
	appenders.Lock()
	defer appenders.Unlock()
	for stream := range b.streams {
		delete(appenders.byStream[stream], b)
		if len(appenders.byStream[stream]) == 0 {
			delete(appenders.byStream, stream)
		}
	}
}
