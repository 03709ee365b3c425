package request

import (
	"context"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// ReadBatch is the reads that share one round of the core, and so one outcome. Reads join it until
// the Raft loop takes it from the ReadQueue. Only then does its round begin.
type ReadBatch struct {
	// Reads counts them. Guarded by ReadQueue.mu until the batch is taken, fixed afterwards.
	Reads int
	// done is closed when index and err are set.
	done  chan struct{}
	index raft.Index
	err   error
	// doneOrSlow is closed with done, or slowRead after the batch has reached crowdedBatch reads.
	// The read that reaches that number sets it and timer, under ReadQueue.mu.
	doneOrSlow chan struct{}
	timer      *time.Timer

	// Counter is the counter of the round's raft.ReadID, and began is a time before the round
	// began. Raft loop.
	Counter uint64
	Began   raft.Monotonic
}

// Waiting for a context as well as for the outcome adds a tenth to the cost of a read. So from
// crowdedBatch reads on, callers first wait only for the outcome, for at most slowRead.
const (
	crowdedBatch = 8
	slowRead     = 2 * time.Millisecond
)

// Complete ends the wait of all reads. It is called once, after the batch was taken.
func (b *ReadBatch) Complete(index raft.Index, err error) {
	b.index, b.err = index, err
	close(b.done)
	if b.timer != nil && b.timer.Stop() {
		close(b.doneOrSlow)
	}
}

// ReadQueue carries reads from any goroutine to the Raft loop.
type ReadQueue struct {
	mu     sync.Mutex
	closed error
	// open is the batch that reads join, nil while there is none.
	open *ReadBatch
	// wakeAt is the number of reads at which the Raft loop wants to be woken again.
	wakeAt int
	// recent are the sizes of the last two batches.
	recent [2]int
}

// Read is a read's place in a batch.
type Read struct {
	*ReadBatch
	// crowded: doneOrSlow is set.
	crowded bool
	// Wake: the Raft loop has to be woken, as this is the first read or it was waiting for this many.
	Wake bool
	// OthersFollow: this is the first read, and recent batches had several.
	OthersFollow bool
}

// Wait blocks until the outcome is known or ctx is done.
func (j Read) Wait(ctx context.Context) (raft.Index, error) {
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

// Join adds a read, or fails with ErrBusy or with the reason for which the queue is closed.
func (q *ReadQueue) Join() (Read, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed != nil {
		return Read{}, q.closed
	}
	if q.open == nil {
		q.open = &ReadBatch{done: make(chan struct{})}
	}
	b := q.open
	if b.Reads == MaxReads {
		return Read{}, config.ErrBusy
	}
	if b.Reads++; b.Reads == crowdedBatch {
		b.doneOrSlow = make(chan struct{})
		b.timer = time.AfterFunc(slowRead, func() { close(b.doneOrSlow) })
	}
	first := b.Reads == 1
	return Read{ReadBatch: b, crowded: b.Reads >= crowdedBatch, Wake: first || b.Reads == q.wakeAt,
		OthersFollow: first && max(q.recent[0], q.recent[1]) > 1}, nil
}

// Take removes and returns the batch if it has at least n reads. Otherwise it returns nil, and the
// read that makes it n wakes the Raft loop.
func (q *ReadQueue) Take(n int) *ReadBatch {
	q.mu.Lock()
	defer q.mu.Unlock()
	b := q.open
	if b == nil || b.Reads < n {
		q.wakeAt = n
		return nil
	}
	q.open, q.wakeAt = nil, 0
	q.recent = [2]int{b.Reads, q.recent[0]}
	return b
}

// Empty reports whether no read is queued.
func (q *ReadQueue) Empty() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.open == nil
}

// Close fails the queued reads, and all future ones, with err.
func (q *ReadQueue) Close(err error) {
	q.mu.Lock()
	b := q.open
	q.closed, q.open = err, nil
	q.mu.Unlock()
	if b != nil {
		b.Complete(0, err)
	}
}

// MaxReads bounds the reads that wait for their round or for the applier. A read whose caller has
// given up still counts.
const MaxReads = 1 << 16

// IsDone reports whether the outcome is known.
func (b *ReadBatch) IsDone() bool {
	select {
	case <-b.done:
		return true
	default:
		return false
	}
}

// Pending returns the read as a Pending, for a caller that must not block.
func (j Read) Pending() *Pending { return &Pending{read: j.ReadBatch, done: j.done} }

// FinishedRead returns a read that has needed no round.
func FinishedRead(index raft.Index) *Pending {
	return &Pending{finished: true, out: model.Proposed{Index: index}}
}
