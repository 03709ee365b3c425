package budget

import (
	"context"
	"sync/atomic"
	"time"
)

const (
	// Overhead is what every request takes besides its body: a goroutine, and a small answer.
	Overhead = 8 << 10
	// smallAnswer is the part of Overhead that is for the answer.
	smallAnswer = 4 << 10
	// queuedBytes is what a message takes besides its content while it waits to be written.
	queuedBytes = 1 << 10
)

// Hold is the memory of one request. One goroutine at a time uses it, and it must not be copied
// once it holds anything.
type Hold struct {
	conn *Conn
	read reading
	// waited is the result of TakeWait in milliseconds, accessed atomically.
	waited int32

	// The rest is guarded by the budget's lock.
	held [kinds]int
	// lane is set between Enter and Leave.
	lane *lane
	// since, previous and next are set while the hold waits for the client.
	since          time.Time
	previous, next *Hold
	// sent reports that the connection owns the hold.
	sent bool
}

// Hold returns an empty hold. copies is how many copies of what the store reads are in memory at
// once until the answer is encoded.
func (c *Conn) Hold(copies int) Hold { return Hold{conn: c, read: reading{copies: copies}} }

// Sibling returns an empty hold of the same connection.
func (h *Hold) Sibling() Hold { return h.conn.Hold(h.read.copies) }

func (h *Hold) lock() *Budget {
	h.conn.budget.mu.Lock()
	return h.conn.budget
}

// TryReserve is Reserve without waiting.
func (h *Hold) TryReserve(bytes int) bool {
	h.conn.budget.fit()
	b := h.lock()
	defer b.mu.Unlock()
	return b.try(h, requests, min(Overhead+bytes, b.pools[requests].size))
}

// Reserve sets the request's reservation to bytes plus Overhead, and waits for that if necessary.
// occupied is what the request takes meanwhile. It fails with ErrBusy or ctx's error, and then holds
// nothing. A request that is larger than the pool takes all of it.
func (h *Hold) Reserve(ctx context.Context, bytes, occupied int) error {
	h.conn.budget.fit()
	b := h.lock()
	defer b.mu.Unlock()
	bytes = min(Overhead+bytes, b.pools[requests].size)
	if b.try(h, requests, bytes) {
		return nil
	}
	began := time.Now()
	err := b.wait(ctx, h, requests, bytes, occupied)
	atomic.AddInt32(&h.waited, int32(time.Since(began).Milliseconds()))
	return err
}

// TakeWait returns how long Reserve has waited since the last call, 0 for a nil hold. Any goroutine
// may call it.
func (h *Hold) TakeWait() time.Duration {
	if h == nil || atomic.LoadInt32(&h.waited) == 0 {
		return 0
	}
	return time.Duration(atomic.SwapInt32(&h.waited, 0)) * time.Millisecond
}

// Keep replaces the reservation of a long-lived request, such as a watch, with bytes in the pool of
// streams. It doesn't wait, and fails with ErrBusy. It may be called again with a new total.
func (h *Hold) Keep(bytes int) error {
	defer h.lock().mu.Unlock()
	return h.keep(bytes)
}

// KeepMore is Keep for all that the request has, and bytes more. Any goroutine may call it.
func (h *Hold) KeepMore(bytes int) error {
	defer h.lock().mu.Unlock()
	return h.keep(h.held[requests] + h.held[stalled] + h.held[streams] + bytes)
}

// keep is Keep. REQUIRES: the budget's lock.
func (h *Hold) keep(bytes int) error {
	b := h.conn.budget
	if h.conn.closed { // the hold may have been released already
		return nil
	}
	if !b.try(h, streams, bytes) {
		return b.refuse(streams, bytes)
	}
	b.set(h, requests, 0)
	b.set(h, stalled, 0)
	h.leave() // A long poll must not keep the sweeps running.
	return nil
}

// BeginTransfer notes that the request waits for as long as its client wants, until EndTransfer.
// The connection is evicted if that takes too long while memory is short.
func (h *Hold) BeginTransfer() {
	now := time.Now()
	defer h.lock().mu.Unlock()
	h.conn.link(h, now)
}

// EndTransfer ends what BeginTransfer has begun.
func (h *Hold) EndTransfer() {
	defer h.lock().mu.Unlock()
	h.conn.unlink(h)
}

// Send shrinks the hold to the request's encoded answer, and passes it to the connection, which
// releases it once the answer has been written. A large answer that was not charged before needs
// memory now: without any, Send fails with ErrBusy and changes nothing. A small answer never fails.
func (h *Hold) Send(bytes int) error {
	now := time.Now()
	b := h.lock()
	defer b.mu.Unlock()
	small, large := queuedBytes+bytes, 0
	if bytes > 2*smallAnswer {
		small, large = 0, min(small, b.pools[answers].size)
	}
	if large <= h.held[answers]+smallAnswer { // Overhead covers the header
		b.set(h, answers, large)
	} else if !b.try(h, answers, large) {
		return b.refuse(answers, large)
	}
	b.set(h, requests, small)
	b.set(h, streams, 0)
	b.set(h, stalled, 0)
	h.handOver(now)
	return nil
}

// handOver passes the hold to its connection. REQUIRES: the budget's lock.
func (h *Hold) handOver(now time.Time) {
	h.sent = true
	h.conn.link(h, now)
	if h.conn.closed {
		h.release()
	}
}

// TrySendPart is SendPart without waiting. It returns nil if there is no memory now.
func (h *Hold) TrySendPart(bytes int) *Hold {
	b := h.lock()
	defer b.mu.Unlock()
	bytes += queuedBytes
	if h.held[answers] == 0 && !b.try(h, answers, min(bytes, b.pools[answers].size)) {
		return nil
	}
	return h.split(bytes)
}

// SendPart is Send for one message of a stream. It returns a hold for that message, taken from what
// the stream's reads have charged. If they have charged nothing, it waits. It fails with ctx's error.
func (h *Hold) SendPart(ctx context.Context, bytes int) (*Hold, error) {
	b := h.lock()
	defer b.mu.Unlock()
	bytes += queuedBytes
	if h.held[answers] == 0 {
		if err := b.wait(ctx, h, answers, min(bytes, b.pools[answers].size), 0); err != nil {
			return nil, err
		}
	}
	return h.split(bytes), nil
}

// split moves bytes of the answer to a new hold that is sent. REQUIRES: the budget's lock.
func (h *Hold) split(bytes int) *Hold {
	b, part := h.conn.budget, &Hold{conn: h.conn}
	b.set(part, answers, bytes)
	b.set(h, answers, max(0, h.held[answers]-bytes))
	h.read.reserved = h.held[answers]
	part.handOver(time.Now())
	return part
}

// Release frees all that the hold has. It may be called again, and from any goroutine once the hold
// was sent.
func (h *Hold) Release() {
	defer h.lock().mu.Unlock()
	h.release()
}

// release is Release. REQUIRES: the budget's lock.
func (h *Hold) release() {
	h.conn.unlink(h)
	for k := range kinds {
		h.conn.budget.set(h, k, 0)
	}
}
