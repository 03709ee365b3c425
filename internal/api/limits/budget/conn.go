package budget

import (
	"runtime"
	"slices"
	"time"
)

// While memory is short, a client has transferGrace to send a request or to read an answer, and a
// second more for each transferRate bytes that its connection holds.
const (
	transferGrace = time.Second
	transferRate  = 64 << 20
	reapInterval  = 100 * time.Millisecond
)

// Conn is one connection's part of a budget. It is safe for concurrent use.
type Conn struct {
	// InOrder says that the connection reads nothing while one of its requests waits for memory, and that its client
	// repeats refused requests. They are then refused rather than wait for stalled ones. Set it before the first use.
	InOrder bool

	budget *Budget
	evict  func()
	// diskReads has a token for each of the connection's disk reads.
	diskReads chan struct{}

	// The rest is guarded by budget.mu.
	held  [kinds]int
	turns [kinds]turn
	// first and last are the ends of the list of holds that wait for the client, oldest first.
	first, last     *Hold
	closed, evicted bool
}

// turn is a connection's place in the queue of a pool.
type turn struct {
	// claims is the number of its claims, and finish the virtual time of the last one.
	claims, finish int
}

// Conn adds a connection, which must be closed. evict has to end the connection soon. It is called
// with the budget's lock held, so it must not block, and never after Close has returned.
func (b *Budget) Conn(evict func()) *Conn {
	c := &Conn{budget: b, evict: evict, diskReads: make(chan struct{}, cap(b.diskReads)/4)}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.conns[c] = struct{}{}
	return c
}

// Close releases the holds of answers that were not sent. Other holds remain their owners' to
// release. It may be called again.
func (c *Conn) Close() {
	b := c.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	c.closed = true
	delete(b.conns, c)
	for next := c.first; next != nil; {
		h := next
		next = h.next
		if h.sent {
			h.release()
		}
	}
}

// link notes that h waits for the client from now on. REQUIRES: budget.mu.
func (c *Conn) link(h *Hold, now time.Time) {
	c.unlink(h)
	h.since, h.previous = now, c.last
	if c.last == nil {
		c.first = h
	} else {
		c.last.next = h
	}
	c.last = h
}

// unlink notes that h does not wait for the client. REQUIRES: budget.mu.
func (c *Conn) unlink(h *Hold) {
	switch {
	case h.previous != nil:
		h.previous.next = h.next
	case c.first == h:
		c.first = h.next
	default:
		return
	}
	if h.next == nil {
		c.last = h.previous
	} else {
		h.next.previous = h.previous
	}
	h.previous, h.next = nil, nil
}

// due returns when the connection becomes slow. REQUIRES: budget.mu, and first is not nil.
func (c *Conn) due() time.Time {
	held := time.Duration(c.held[requests] + c.held[answers])
	return c.first.since.Add(transferGrace + held*time.Millisecond/(transferRate/1000))
}

// reapSoon schedules a check for slow connections. REQUIRES: mu.
func (b *Budget) reapSoon() {
	if !b.reaping {
		b.reaping = true
		due := time.Now().Add(reapInterval)
		time.AfterFunc(reapInterval, func() {
			runtime.Gosched() // waits for a processor, as the goroutines that serve clients do
			b.reap(time.Since(due))
		})
	}
}

// reap evicts as many slow connections as it takes to serve those that wait or were refused. lag
// is how late the node runs its goroutines, which is not the clients' fault.
func (b *Budget) reap(lag time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reaping = false
	var short [kinds]int
	for k := range b.pools {
		p := &b.pools[k]
		short[k], p.missed = p.used+p.missed-p.size, 0
		for _, c := range p.queue {
			if c.hold.conn.load(kind(k)) < p.share {
				short[k] += c.bytes
			}
		}
		if p.blocked {
			b.reapSoon()
		}
	}
	for _, c := range b.slowConns(time.Now().Add(-4 * lag)) {
		inTheWay := false
		for k, held := range c.held {
			inTheWay = inTheWay || (short[k] > 0 && held > allowance)
		}
		if !inTheWay {
			continue
		}
		for k, held := range c.held {
			short[k] -= held
		}
		if !c.evicted {
			c.evicted = true
			b.evicted++
		}
		c.evict()
	}
}

// slowConns returns the connections that were overdue at now, the slowest first. REQUIRES: mu.
func (b *Budget) slowConns(now time.Time) (slow []*Conn) {
	for c := range b.conns {
		if c.first != nil && c.due().Before(now) {
			slow = append(slow, c)
		}
	}
	slices.SortFunc(slow, func(x, y *Conn) int { return x.due().Compare(y.due()) })
	return slow
}
