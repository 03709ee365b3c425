package node

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/base/outcome"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// Proposed describes an entry that was appended successfully. Unless Ack is AckLeader, the entry is
// committed, and the group's state machine, if any, has applied the entry.
type Proposed struct {
	Index raft.Index
	Term  raft.Term
	// Position is the byte offset in the log of the entry's record (the encoded entry). Length is the
	// record's size, including its header and padding.
	Position raft.Position
	Length   uint32
	// Ack is the acknowledgement level that was reached: either the requested level or AckQuorum.
	Ack Ack
	// Result is what the state machine returned for the entry.
	Result statemachine.Result
}

// kindNoEntry is the kind of a Pending that appends nothing: a read, WaitApplied or copyLog. Of these, only copyLog
// is sent to another node as a call.
const kindNoEntry raft.Kind = 0

// Pending is a request in progress: a linearizable read, or a proposal to append to the log. Only
// one goroutine may wait for it.
type Pending struct {
	// kind is that of the proposed entry, or kindNoEntry.
	kind raft.Kind
	ack  Ack
	body []byte
	crc  uint64
	// batch has the bodies and checksums of a proposal with several entries; nil for one.
	batch *batch
	// order is set for an asynchronous append.
	order appendOrder
	// sequence is the local Sequence that the proposal belongs to, or nil.
	sequence *Sequence
	// queue is the queue that a proposal was pushed to; nil if it was forwarded. queued, which
	// queue.mu guards, is set while it is still in that queue.
	queue  *pendingQueue
	queued bool
	// call is set for a proposal that this replica has forwarded to the leader. remoteCaller is set
	// for one that another node has forwarded to this leader; that node gets the outcome. Both are nil
	// for a local caller on the leader.
	call         *call
	remoteCaller *remoteCaller
	// wait says whether a local caller outwaits the loss of the leader.
	wait outcome.Wait

	// read is set for a read. It has the outcome, and done is its channel.
	read *readBatch

	pool *sync.Pool
	// done gets one token when out and err are set.
	done     chan struct{}
	finished bool
	out      Proposed
	err      error
	// committed is the provisional outcome of a proposal that a quorum has and that waits for all
	// voters.
	committed atomic.Pointer[Proposed]
	// times is set when the owner appends the proposal.
	times atomic.Pointer[batchTimes]
}

// newPending takes a Pending from the node's pool. The pool is not global, as a channel must not
// enter or leave a testing/synctest bubble.
func (n *Node) newPending(kind raft.Kind, body []byte, crc uint64) *Pending {
	p, ok := n.pendings.Get().(*Pending)
	if !ok {
		p = &Pending{done: make(chan struct{}, 1), pool: n.pendings}
	}
	p.kind, p.body, p.crc = kind, body, crc
	return p
}

// recycle returns a Pending to the pool. Only its waiter calls it, when it is done.
func (p *Pending) recycle() {
	*p = Pending{done: p.done, pool: p.pool}
	p.pool.Put(p)
}

// complete ends the wait. It is called once.
func (p *Pending) complete(out Proposed, err error) {
	if p.remoteCaller != nil {
		p.remoteCaller.answer(out, err)
		p.recycle()
		return
	}
	if p.sequence != nil {
		p.sequence.noteOutcome(p.order.number, out.Ack, err)
	}
	p.out, p.err = out, err
	p.done <- struct{}{}
}

func failAll(proposals []*Pending, err error) {
	for _, p := range proposals {
		p.complete(Proposed{}, err)
	}
}

// Wait blocks until the outcome of the proposal or read is known or ctx is done.
//
// If ctx is done first, a read fails with ctx's error. A proposal fails with an error that wraps
// both [ErrUncertain] and ctx's error, with two exceptions. A proposal that was still waiting to be
// forwarded to the leader has no effect, and fails with ctx's error alone. On the leader, an
// [AckAll] proposal that is already committed succeeds, with Proposed.Ack set to AckQuorum.
func (p *Pending) Wait(ctx context.Context) (Proposed, error) {
	if !p.finished {
		p.wait.Begin(ctx)
		select {
		case <-p.done:
			p.finished = true
		case <-ctx.Done():
			if out := p.committed.Load(); out != nil {
				return *out, nil
			}
			if p.GiveUp() {
				return Proposed{}, ctx.Err()
			}
			if p.queue != nil {
				p.queue.detach(p)
			}
			return Proposed{}, uncertain(ctx.Err())
		}
	}
	return p.outcome()
}

// outcome returns the result. REQUIRES: p.finished.
func (p *Pending) outcome() (Proposed, error) {
	if p.read != nil {
		return Proposed{Index: p.read.index}, p.read.err
	}
	return p.out, p.err
}

// waitOnce is Wait for a caller who does not need the Pending afterwards.
func (p *Pending) waitOnce(ctx context.Context) (Proposed, error) {
	out, err := p.Wait(ctx)
	if p.finished {
		p.recycle()
	}
	return out, err
}

// GiveUp abandons the proposal or read. It returns true if the request is known to have no effect,
// now or later, which is always the case for a read. If it returns false, the proposal may still be
// committed.
func (p *Pending) GiveUp() bool {
	p.wait.End()
	if p.sequence != nil && !p.finished {
		p.sequence.fail(errGivenUp)
	}
	if p.call != nil {
		return p.call.giveUp(p)
	}
	return p.kind == kindNoEntry
}

// Poll returns the outcome of the proposal or read. While the request is in progress, Poll returns
// known == false. Poll never blocks.
func (p *Pending) Poll() (out Proposed, known bool, err error) {
	if !p.finished {
		select {
		case <-p.done:
			p.finished = true
		default:
			return Proposed{}, false, nil
		}
	}
	out, err = p.outcome()
	return out, true, err
}

// pendingQueue carries proposals from any goroutine to the owner, and is bounded in bytes.
type pendingQueue struct {
	limit int // bytes
	// appending is held by the owner from when it takes proposals until the log has their bodies.
	appending sync.Mutex
	// draining makes the replica refuse new writes; see Node.Drain. Load it under the lock that adds
	// a write, so that Drain either sees the write or the write sees draining.
	draining atomic.Bool

	mu     sync.Mutex
	closed error
	items  []*Pending
	spare  []*Pending
	bytes  int
	// wakeAt is the number of items at which the owner wants to be woken again.
	wakeAt int
}

// pendingCost is the overhead, in bytes, that a queued item is charged in addition to its body.
const pendingCost = 128

// push queues p. It fails with ErrBusy beyond the limit, or with the error that closed the queue.
// wake reports that the owner has to be woken, because p is the first item or the owner was waiting
// for this many. Otherwise the owner checks the queue again by itself.
func (q *pendingQueue) push(p *Pending) (wake bool, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.add(p)
}

// pushIf is push for an item that must not be queued late. It checks onTime under the lock, so that
// nothing is queued between the check and p.
func (q *pendingQueue) pushIf(p *Pending, onTime func() bool) (pushed bool, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !onTime() {
		return false, nil
	}
	_, err = q.add(p)
	return err == nil, err
}

// add is push. REQUIRES: mu.
func (q *pendingQueue) add(p *Pending) (wake bool, err error) {
	cost := p.cost()
	if q.closed != nil {
		return false, q.closed
	}
	if q.draining.Load() {
		return false, ErrClosed
	}
	if q.bytes+cost > q.limit && len(q.items) > 0 {
		return false, ErrBusy
	}
	p.queue, p.queued = q, true
	q.items = append(q.items, p)
	q.bytes += cost
	return len(q.items) == 1 || len(q.items) == q.wakeAt || (q.bytes >= q.limit/4 && q.bytes-cost < q.limit/4), nil
}

// detach makes a proposal independent of its caller's memory, as the caller stops waiting. One that
// is still queued gets a copy of its bodies. For any other it waits until the owner has read them.
func (q *pendingQueue) detach(p *Pending) {
	q.mu.Lock()
	queued := p.queued && q.closed == nil
	if queued {
		p.body = slices.Clone(p.body)
		if p.batch != nil {
			for i, body := range p.batch.bodies {
				p.batch.bodies[i] = slices.Clone(body)
			}
		}
	}
	q.mu.Unlock()
	if !queued {
		q.appending.Lock()
		defer q.appending.Unlock()
	}
}

// atLeast reports whether n items are queued, or the queue is a quarter full. If not, the push that
// reaches that level wakes the owner.
func (q *pendingQueue) atLeast(n uint64) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if uint64(len(q.items)) >= n || q.bytes >= q.limit/4 {
		q.wakeAt = 0
		return true
	}
	q.wakeAt = int(n)
	return false
}

// take removes and returns the longest prefix whose records take at most room bytes in the log, and
// none of them more than largest. The result is valid until the next take.
func (q *pendingQueue) take(room uint64, largest uint32) []*Pending {
	q.mu.Lock()
	defer q.mu.Unlock()
	n, used, bytes := 0, uint64(0), 0
	for ; n < len(q.items); n++ {
		size, longest := q.items[n].size()
		if longest > largest || used+uint64(size) > room {
			break
		}
		used += uint64(size)
		bytes += q.items[n].cost()
		q.items[n].queued = false
	}
	taken := q.items[:n:n]
	q.items, q.spare = append(q.spare[:0], q.items[n:]...), q.items
	q.bytes -= bytes
	return taken
}

// firstSize returns how many bytes the next item needs in the log, or 0 if nothing is queued.
func (q *pendingQueue) firstSize() uint32 {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.items) == 0 {
		return 0
	}
	size, _ := q.items[0].size()
	return size
}

// largestRecord returns the size in bytes of the largest record among the queued items.
func (q *pendingQueue) largestRecord() uint32 {
	q.mu.Lock()
	defer q.mu.Unlock()
	largest := uint32(0)
	for _, p := range q.items {
		_, longest := p.size()
		largest = max(largest, longest)
	}
	return largest
}

// empty reports whether nothing is queued.
func (q *pendingQueue) empty() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.items) == 0
}

// close makes later pushes fail with err, and returns the queued items.
func (q *pendingQueue) close(err error) []*Pending {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = err
	taken := q.items
	q.items, q.spare, q.bytes = nil, nil, 0
	return taken
}
