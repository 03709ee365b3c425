package node

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

// readBatch is the reads that share one round of the core, and so one outcome. Reads join it until
// the owner takes it from the readQueue. Only then does its round begin.
type readBatch struct {
	// reads counts them. Guarded by readQueue.mu until the batch is taken, fixed afterwards.
	reads int
	// done is closed when index and err are set.
	done  chan struct{}
	index raft.Index
	err   error
	// doneOrSlow is closed with done, or slowRead after the batch has reached crowdedBatch reads.
	// The read that reaches that number sets it and timer, under readQueue.mu.
	doneOrSlow chan struct{}
	timer      *time.Timer

	// counter is the counter of the round's raft.ReadID, and began is a time before the round
	// began. Owner.
	counter uint64
	began   raft.Monotonic
}

// Waiting for a context as well as for the outcome adds a tenth to the cost of a read. So from
// crowdedBatch reads on, callers first wait only for the outcome, for at most slowRead.
const (
	crowdedBatch = 8
	slowRead     = 2 * time.Millisecond
)

// complete ends the wait of all reads. It is called once, after the batch was taken.
func (b *readBatch) complete(index raft.Index, err error) {
	b.index, b.err = index, err
	close(b.done)
	if b.timer != nil && b.timer.Stop() {
		close(b.doneOrSlow)
	}
}

// readQueue carries reads from any goroutine to the owner.
type readQueue struct {
	// background is the batch that Group.refresh joined last.
	background atomic.Pointer[readBatch]

	mu     sync.Mutex
	closed error
	// open is the batch that reads join, nil while there is none.
	open *readBatch
	// wakeAt is the number of reads at which the owner wants to be woken again.
	wakeAt int
	// recent are the sizes of the last two batches.
	recent [2]int
}

// joined is a read's place in a batch.
type joined struct {
	*readBatch
	// crowded: doneOrSlow is set.
	crowded bool
	// wake: the owner has to be woken, as this is the first read or it was waiting for this many.
	wake bool
	// othersFollow: this is the first read, and recent batches had several.
	othersFollow bool
}

// wait blocks until the outcome is known or ctx is done.
func (j joined) wait(ctx context.Context) (raft.Index, error) {
	if j.crowded {
		<-j.doneOrSlow
		select {
		case <-j.done:
			return j.index, j.err
		default:
		}
	}
	select {
	case <-j.done:
		return j.index, j.err
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// join adds a read, or fails with ErrBusy or with the reason for which the queue is closed.
func (q *readQueue) join() (joined, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed != nil {
		return joined{}, q.closed
	}
	if q.open == nil {
		q.open = &readBatch{done: make(chan struct{})}
	}
	b := q.open
	if b.reads == maxReads {
		return joined{}, ErrBusy
	}
	if b.reads++; b.reads == crowdedBatch {
		b.doneOrSlow = make(chan struct{})
		b.timer = time.AfterFunc(slowRead, func() { close(b.doneOrSlow) })
	}
	first := b.reads == 1
	return joined{readBatch: b, crowded: b.reads >= crowdedBatch, wake: first || b.reads == q.wakeAt,
		othersFollow: first && max(q.recent[0], q.recent[1]) > 1}, nil
}

// take removes and returns the batch if it has at least n reads. Otherwise it returns nil, and the
// read that makes it n wakes the owner.
func (q *readQueue) take(n int) *readBatch {
	q.mu.Lock()
	defer q.mu.Unlock()
	b := q.open
	if b == nil || b.reads < n {
		q.wakeAt = n
		return nil
	}
	q.open, q.wakeAt = nil, 0
	q.recent = [2]int{b.reads, q.recent[0]}
	return b
}

// empty reports whether no read is queued.
func (q *readQueue) empty() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.open == nil
}

// close fails the queued reads, and all future ones, with err.
func (q *readQueue) close(err error) {
	q.mu.Lock()
	b := q.open
	q.closed, q.open = err, nil
	q.mu.Unlock()
	if b != nil {
		b.complete(0, err)
	}
}
