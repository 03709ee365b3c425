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
	// Store is where the batch commits. Set it before the first step.
	Store   Store
	streams map[string]bool

	mu sync.Mutex
	// step is the ticket of the running step, or 0.
	step uint64
	// missedAt is when a read first missed an append during the running step, or zero.
	missedAt time.Time
}

// Begin starts a step.
func (b *Batch) Begin() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.step = tickets.Add(1)
	b.missedAt = time.Time{}
}

// End ends a step, and reports whether it may have missed an append of an earlier one.
func (b *Batch) End() (missed bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.step = 0
	return !b.missedAt.IsZero()
}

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
