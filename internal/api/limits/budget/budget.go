package budget

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// DefaultBytes and MinBytes are the default and the smallest size that a node's settings accept.
const (
	DefaultBytes = 192 << 20
	MinBytes     = 64 << 20
)

const (
	// allowance is what a connection may hold in each pool even if that is full.
	allowance = 32 << 10
	// maxWait is how long a request waits for memory before it is refused.
	maxWait = 10 * time.Second
)

// kind names a pool.
type kind int

const (
	requests kind = iota // requests that are being received or served
	answers              // answers that are being built or sent
	streams              // watches, streams and lock waiters, which are long-lived
	waiting              // what requests occupy while they wait for another pool
	stalled              // requests that wait for a group which doesn't answer
	kinds
)

var kindNames = [kinds]string{"requests", "answers", "streams", "waiting", "stalled"}

// kindContents says in a message what each pool holds. To users, a stream is a stream of messages.
var kindContents = [kinds]string{
	"requests", "answers", "watches and other long-running calls", "waiting requests", "stalled requests",
}

// Budget is the memory of one node for its clients. It is safe for concurrent use.
type Budget struct {
	// maxAnswer is the size of the pool of answers, for readers that don't hold mu.
	// maxIndivisible is the size that it would have with enough free memory.
	maxAnswer, maxIndivisible atomic.Int64
	// loads has a token for each running call of Load, and diskReads for each of FromDisk.
	loads, diskReads chan struct{}
	// measure is the function of FitTo, or nil. fittedAt is when it was last called.
	measure  func() int64
	fittedAt atomic.Pointer[time.Time]

	mu   sync.Mutex
	size int
	// free is the memory that the stores leave.
	free  int
	pools [kinds]pool
	conns map[*Conn]struct{}
	// reaping is set while a check for slow connections is scheduled.
	reaping           bool
	refusals, evicted uint64
	// lanes has the lanes that are in use, or were just now. sweeping is set while the next one is scheduled.
	lanes    map[Lane]*lane
	sweeping bool
	// stalledLanes counts the lanes with stalled requests. stalledAnyOrder is the stalled bytes of the connections
	// without InOrder.
	stalledLanes, stalledAnyOrder int
}

// pool is a part of the budget.
type pool struct {
	size, used int
	// share is the usage from which a connection's further requests wait for its earlier ones.
	share int
	// queue is sorted by finish. blocked reports that a claim in it waits for other connections.
	queue   []*claim
	blocked bool
	// clock is the virtual time of fair queueing: the bytes served per waiting connection.
	clock, waitingConns int
	// missed is the largest claim that was refused since the last check for slow connections.
	missed int
}

// claim is a hold's wait for memory.
type claim struct {
	hold          *Hold
	bytes, finish int
	// decided is closed when the claim leaves the queue, with or without its memory.
	decided chan struct{}
}

// New returns a budget of size bytes, or of DefaultBytes if size is 0. Requests get a quarter of it
// and answers the rest. In addition, streams may take two thirds of the size, and stalled requests a quarter.
func New(size int) *Budget {
	b := &Budget{conns: map[*Conn]struct{}{}, loads: make(chan struct{}, maxLoads), free: math.MaxInt}
	b.lanes = map[Lane]*lane{}
	b.diskReads = make(chan struct{}, max(minDiskReads, 4*runtime.GOMAXPROCS(0)))
	b.Resize(size)
	return b
}

// Resize changes the size that was passed to New. Memory that is held stays held, so a smaller budget
// may be exceeded until it is released.
func (b *Budget) Resize(size int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.size = cmp.Or(size, DefaultBytes)
	b.sizePools()
}

// sizePools divides the budget. REQUIRES: mu.
func (b *Budget) sizePools() {
	size := b.size
	forRequests := max(b.free/requestShare, leastRequests)
	for k, to := range [kinds]pool{
		requests: {size: min(size/4, forRequests), share: min(size/6, forRequests/3*2)},
		answers:  {size: min(size-size/4, b.free), share: min(size/6, b.free/4)},
		streams:  {size: size / 3 * 2, share: size / 3},
		waiting:  {size: size / 8, share: size / 12},
		stalled:  {size: min(size/4, forRequests)},
	} {
		p := &b.pools[k]
		p.size, p.share = to.size, to.share
		for _, c := range p.queue {
			c.bytes = min(c.bytes, p.size) // A larger claim would block the queue forever.
		}
	}
	for k := range kinds { // One pool's room depends on the size of another.
		b.grant(k)
	}
	b.maxIndivisible.Store(int64(size - size/4))
	b.maxAnswer.Store(int64(b.pools[answers].size))
}

// Validate checks a size from a node's settings. 0 means the default.
func Validate(size int64) error {
	if (size != 0 && size < MinBytes) || int64(int(size)) != size {
		return fmt.Errorf("expected 0 for the default or at least %d MiB, found %d bytes", MinBytes>>20, size)
	}
	return nil
}

// Stats is the state of a budget.
type Stats struct {
	// Used and Size are bytes, by the name of the pool.
	Used, Size map[string]int
	// Refusals counts refused requests, and Evictions the connections closed for being slow.
	Refusals, Evictions uint64
}

// Stats returns the current state.
func (b *Budget) Stats() Stats {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := Stats{Used: map[string]int{}, Size: map[string]int{}, Refusals: b.refusals, Evictions: b.evicted}
	for k, name := range kindNames {
		s.Used[name], s.Size[name] = b.pools[k].used, b.pools[k].size
	}
	return s
}

// set changes what h holds in a pool, without checking any limit. REQUIRES: mu.
func (b *Budget) set(h *Hold, k kind, bytes int) {
	more := bytes - h.held[k]
	h.held[k] = bytes
	h.conn.held[k] += more
	b.pools[k].used += more
	if k == stalled {
		b.noteStalled(h, more)
		k = requests // Stalled requests can take room there.
	}
	if more < 0 && len(b.pools[k].queue) > 0 {
		b.grant(k)
	}
}

// try raises what h holds in a pool to bytes if that is possible now. A hold that already has memory
// there may overtake the queue, since finishing it frees that memory. REQUIRES: mu.
func (b *Budget) try(h *Hold, k kind, bytes int) bool {
	p, more := &b.pools[k], bytes-h.held[k]
	load := h.conn.load(k)
	fits := p.used+more <= b.room(h.conn, k) && load-h.held[k] < p.share && (!p.blocked || h.held[k] > 0)
	if !fits && more > 0 && load+more > allowance {
		return false
	}
	b.set(h, k, bytes)
	return true
}

// wait blocks until h holds bytes in a pool. It first releases what h has there. Meanwhile h counts
// occupied bytes as waiting, and is refused if those don't fit. REQUIRES: mu, which is released
// while waiting.
func (b *Budget) wait(ctx context.Context, h *Hold, k kind, bytes, occupied int) error {
	b.set(h, k, 0)
	if b.try(h, k, bytes) {
		return nil
	}
	if h.conn.held[waiting] == 0 && occupied <= 4*allowance { // every connection can have one waiter
		b.set(h, waiting, occupied)
	} else if !b.try(h, waiting, occupied) {
		return b.refuse(k, bytes)
	}
	defer b.set(h, waiting, 0)
	var timeout <-chan time.Time
	// Clients don't repeat a part of a stream. A connection's only answer keeps its place in the queue,
	// which it would lose by being refused.
	alone := k == answers && h.conn.turns[k].claims == 0 && h.conn.held[k] <= allowance
	if h.held[streams] == 0 && !alone {
		timeout = time.After(maxWait)
	}
	c := b.enqueue(h, k, bytes)
	b.mu.Unlock()
	select {
	case <-c.decided:
	case <-ctx.Done():
	case <-timeout:
	}
	b.mu.Lock()
	if h.held[k] > 0 {
		return nil
	}
	if i := slices.Index(b.pools[k].queue, c); i >= 0 {
		b.dequeue(k, i)
		b.grant(k)
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return b.refuse(k, bytes)
}

// enqueue adds a claim after the earlier ones of its connection. REQUIRES: mu.
func (b *Budget) enqueue(h *Hold, k kind, bytes int) *claim {
	p, turn := &b.pools[k], &h.conn.turns[k]
	if turn.claims++; turn.claims == 1 {
		p.waitingConns++
		turn.finish = p.clock + h.conn.held[k]
	}
	turn.finish = max(turn.finish, p.clock) + bytes
	c := &claim{hold: h, bytes: bytes, finish: turn.finish, decided: make(chan struct{})}
	at, _ := slices.BinarySearchFunc(p.queue, c.finish+1, func(c *claim, finish int) int { return c.finish - finish })
	p.queue = slices.Insert(p.queue, at, c)
	b.grant(k)
	return c
}

// dequeue removes the claim at index i. REQUIRES: mu.
func (b *Budget) dequeue(k kind, i int) {
	p := &b.pools[k]
	turn := &p.queue[i].hold.conn.turns[k]
	if turn.claims--; turn.claims == 0 {
		p.waitingConns--
	}
	p.queue = slices.Delete(p.queue, i, i+1)
}

// grant serves the queue in order, as far as there is memory. REQUIRES: mu.
func (b *Budget) grant(k kind) {
	p := &b.pools[k]
	p.blocked = false
	for i := 0; i < len(p.queue); {
		c := p.queue[i]
		conn := c.hold.conn
		// Such a claim has to outwait stalled requests, so nothing may wait behind it.
		behindStalled := c.bytes > b.room(conn, k)
		switch {
		case b.try(c.hold, k, c.bytes):
			p.clock += c.bytes / p.waitingConns
		case behindStalled && conn.InOrder: // It is refused.
		default:
			p.blocked = p.blocked || (conn.load(k) < p.share && !behindStalled)
			i++
			continue
		}
		b.dequeue(k, i)
		close(c.decided)
	}
	if p.blocked {
		b.reapSoon()
	}
}

// refuse counts a refusal and returns its error. The client will try again, so slow connections
// have to be evicted to free memory for it. REQUIRES: mu.
func (b *Budget) refuse(k kind, bytes int) error {
	b.refusals++
	b.pools[k].missed = max(b.pools[k].missed, bytes)
	b.reapSoon()
	return busyError(fmt.Sprintf("the node's memory budget of %d MiB has no room for more %s; try again later",
		b.size>>20, kindContents[k]))
}

// busyError is ErrBusy with a message of its own.
type busyError string

// Error implements error.
func (e busyError) Error() string { return string(e) }

// Unwrap returns ErrBusy.
func (busyError) Unwrap() error { return raft.ErrBusy }

// tooLarge counts and returns the refusal of an answer that could never fit. REQUIRES: mu.
func (b *Budget) tooLarge() error {
	b.refusals++
	setting := "memory_budget"
	if b.pools[answers].size == b.free {
		setting = "the node's memory limit"
	}
	return &model.InvalidError{Field: "answer", Err: model.ErrTooLarge, Problem: fmt.Sprintf(
		"it needs more than the %d MiB that the node's memory budget has for answers: "+
			"read in pages, or raise %s", b.pools[answers].size>>20, setting)}
}
