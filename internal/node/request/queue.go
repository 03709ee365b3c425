package request

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
)

// Queue carries proposals from any goroutine to the Raft loop, and is bounded in bytes.
type Queue struct {
	Limit int // bytes
	// Wake wakes the Raft loop. It must not block.
	Wake func()
	// Appending is held by the Raft loop from when it takes proposals until the log has their bodies.
	Appending sync.Mutex
	// Draining makes the replica refuse new writes, as its node drains. Load it under the lock that adds
	// a write, so that Drain either sees the write or the write sees Draining.
	Draining atomic.Bool
	// waking counts the callers that were answered and have not run since, and a loop that is answering callers.
	waking atomic.Int64

	mu     sync.Mutex
	closed error
	items  []*Pending
	spare  []*Pending
	bytes  int
	// wakeAt is the number of items at which the Raft loop wants to be woken again.
	wakeAt int
}

// pendingCost is the overhead, in bytes, that a queued item is charged in addition to its body.
const pendingCost = 128

// Push queues p. It fails with ErrBusy beyond the limit, or with the error that closed the queue.
// wake reports that the Raft loop has to be woken, because p is the first item or the Raft loop was waiting
// for this many. Otherwise the Raft loop checks the queue again by itself.
func (q *Queue) Push(p *Pending) (wake bool, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.add(p)
}

// PushIf is Push for an item that must not be queued late. It checks onTime under the lock, so that
// nothing is queued between the check and p.
func (q *Queue) PushIf(p *Pending, onTime func() bool) (pushed bool, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !onTime() {
		return false, nil
	}
	_, err = q.add(p)
	return err == nil, err
}

// add is Push. REQUIRES: mu.
func (q *Queue) add(p *Pending) (wake bool, err error) {
	cost := p.Cost()
	if q.closed != nil {
		return false, q.closed
	}
	if q.Draining.Load() {
		return false, config.ErrClosed
	}
	if q.bytes+cost > q.Limit && len(q.items) > 0 {
		return false, config.ErrBusy
	}
	p.queue, p.queued = q, true
	q.items = append(q.items, p)
	q.bytes += cost
	return len(q.items) == 1 || len(q.items) == q.wakeAt || (q.bytes >= q.Limit/4 && q.bytes-cost < q.Limit/4), nil
}

// detach makes a proposal independent of its caller's memory, as the caller stops waiting. One that
// is still queued gets a copy of its bodies. For any other it waits until the Raft loop has read them.
func (q *Queue) detach(p *Pending) {
	q.mu.Lock()
	queued := p.queued && q.closed == nil
	if queued {
		p.Body = slices.Clone(p.Body)
		if p.Batch != nil {
			for i, body := range p.Batch.Bodies {
				p.Batch.Bodies[i] = slices.Clone(body)
			}
		}
	}
	q.mu.Unlock()
	if !queued {
		q.Appending.Lock()
		defer q.Appending.Unlock()
	}
}

// AtLeast reports whether n items are queued, or the queue is a quarter full. If not, the push that
// reaches that level wakes the Raft loop.
func (q *Queue) AtLeast(n uint64) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if uint64(len(q.items)) >= n || q.bytes >= q.Limit/4 {
		q.wakeAt = 0
		return true
	}
	q.wakeAt = int(n)
	return false
}

// Waking reports whether callers are being answered, or have not run since. When that ends, the Raft loop is woken
// for what is queued. Only callers that were blocked in [Pending.Wait] count, so the end depends on no user's code.
func (q *Queue) Waking() bool { return q.waking.Load() > 0 }

// BeginWaking makes Waking true until the matching EndWaking.
func (q *Queue) BeginWaking() { q.waking.Add(1) }

// EndWaking ends a BeginWaking.
func (q *Queue) EndWaking() {
	if q.waking.Add(-1) == 0 && !q.Empty() {
		q.Wake()
	}
}

// Take removes and returns the longest prefix whose records take at most room bytes in the log, and
// none of them more than largest. The result is valid until the next Take.
func (q *Queue) Take(room uint64, largest uint32) []*Pending {
	q.mu.Lock()
	defer q.mu.Unlock()
	n, used, bytes := 0, uint64(0), 0
	for ; n < len(q.items); n++ {
		size, longest := q.items[n].Size()
		if longest > largest || used+uint64(size) > room {
			break
		}
		used += uint64(size)
		bytes += q.items[n].Cost()
		q.items[n].queued = false
	}
	taken := q.items[:n:n]
	q.items, q.spare = append(q.spare[:0], q.items[n:]...), q.items
	q.bytes -= bytes
	return taken
}

// FirstSize returns how many bytes the next item needs in the log, or 0 if nothing is queued.
func (q *Queue) FirstSize() uint32 {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.items) == 0 {
		return 0
	}
	size, _ := q.items[0].Size()
	return size
}

// LargestRecord returns the size in bytes of the largest record among the queued items.
func (q *Queue) LargestRecord() uint32 {
	q.mu.Lock()
	defer q.mu.Unlock()
	largest := uint32(0)
	for _, p := range q.items {
		_, longest := p.Size()
		largest = max(largest, longest)
	}
	return largest
}

// Empty reports whether nothing is queued.
func (q *Queue) Empty() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.items) == 0
}

// Close makes later pushes fail with err, and returns the queued items.
func (q *Queue) Close(err error) []*Pending {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = err
	taken := q.items
	q.items, q.spare, q.bytes = nil, nil, 0
	return taken
}
