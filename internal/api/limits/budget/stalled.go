package budget

import "time"

// This file keeps the requests that wait for one group from holding up those for another.

const (
	// minPatience and maxPatience bound lane.patience.
	minPatience = 500 * time.Millisecond
	maxPatience = 2 * time.Second
	// sweepInterval is how often a budget that is in use looks for such requests.
	sweepInterval = 100 * time.Millisecond
)

// Wait is what a request needs from its group. A group may serve one kind while another is stuck.
type Wait uint8

const (
	// ForCommit is the wait of a write.
	ForCommit Wait = iota
	// ForLeader is the wait of a read that the leader must serve or confirm.
	ForLeader
	// ForReplica is the wait of a read for entries that this replica has not applied.
	ForReplica
)

// Lane names the requests that wait for the same thing. Its group must exist, so that lanes are bounded.
type Lane struct {
	Group string
	Wait  Wait
}

// lane is the state of a Lane. It is guarded by Budget.mu.
type lane struct {
	// entered has the time at which each request began to wait.
	entered map[*Hold]time.Time
	// succeeded is when a request last ended without an error, and took is how long that one had waited.
	succeeded time.Time
	took      time.Duration
	// stalled is what the requests hold in the pool of that name.
	stalled int
}

// patience is how long a request waits, with no success in the lane, before it counts as stalled. It follows the
// group's speed, because refusals would slow down a burst of writes to distant replicas.
func (l *lane) patience() time.Duration { return min(minPatience+l.took, maxPatience) }

// answers reports whether the lane has had a recent success.
func (l *lane) answers(now time.Time) bool { return now.Sub(l.succeeded) < l.patience() }

// Enter notes that the request waits in a lane until Leave. It returns false if the request has to be refused, because
// the lane is stuck and has used its part of the memory for stalled requests, and the connection has used its
// allowance. h may be nil.
func (h *Hold) Enter(name Lane) bool {
	if h == nil {
		return true
	}
	now := time.Now()
	b := h.lock()
	defer b.mu.Unlock()
	if h.lane != nil || h.held[requests]+h.held[stalled] == 0 {
		return true
	}
	l := b.lanes[name]
	if l == nil {
		l = &lane{entered: map[*Hold]time.Time{}}
		b.lanes[name] = l
		b.sweepSoon()
	}
	// Other clients may have filled the lane. A connection that asks for little is not refused for what they do.
	modest := h.conn.held[requests]+h.conn.held[stalled] <= allowance
	if h.conn.InOrder && !modest && !l.answers(now) && b.exceedsPart(l, 0) {
		b.refusals++
		return false
	}
	h.lane = l
	l.entered[h] = now
	b.addStalled(l, h.held[stalled])
	return true
}

// Leave ends what Enter has begun. h may be nil.
func (h *Hold) Leave(succeeded bool) {
	if h == nil {
		return
	}
	now := time.Now()
	defer h.lock().mu.Unlock()
	if l := h.lane; succeeded && l != nil {
		l.succeeded = now
		l.took = now.Sub(l.entered[h])
	}
	h.leave()
}

// leave removes the request from its lane, if it has one. REQUIRES: the budget's lock.
func (h *Hold) leave() {
	if l := h.lane; l != nil {
		h.lane = nil
		delete(l.entered, h)
		h.conn.budget.addStalled(l, -h.held[stalled])
	}
}

// Stall counts the request as stalled at once, because it is known to have to wait. It returns false if there is no
// room for that, and the request must then end without waiting. h may be nil.
func (h *Hold) Stall() bool {
	if h == nil {
		return true
	}
	b := h.lock()
	defer b.mu.Unlock()
	p, bytes := &b.pools[stalled], h.held[requests]
	if h.conn.InOrder && bytes > 0 && (p.used+bytes > p.size || b.exceedsPart(h.lane, bytes)) {
		b.refusals++
		return false
	}
	b.stall(h)
	return true
}

// exceedsPart reports whether a lane, which may be nil, would have too much with more stalled bytes. Lanes divide half
// of the pool equally. The other half is for the requests that were admitted before a lane was known to be stuck.
// REQUIRES: mu.
func (b *Budget) exceedsPart(l *lane, more int) bool {
	p := &b.pools[stalled]
	switch {
	case p.used+more <= p.size/2:
		return false
	case l == nil:
		return true
	}
	return l.stalled+more > p.size/2/max(b.stalledLanes, 1)
}

// stall moves a request from the pool of requests to that of stalled ones. What exceeds the latter still counts
// against the former; see room. REQUIRES: mu.
func (b *Budget) stall(h *Hold) {
	if b.pools[stalled].used >= b.pools[stalled].size+b.pools[requests].size {
		return // Each move renews the connection's allowance, so moves need a bound of their own.
	}
	b.set(h, stalled, h.held[stalled]+h.held[requests])
	b.set(h, requests, 0)
}

// noteStalled follows a change of what h holds in the pool of stalled requests. REQUIRES: mu.
func (b *Budget) noteStalled(h *Hold, more int) {
	if h.lane != nil {
		b.addStalled(h.lane, more)
	}
	if !h.conn.InOrder {
		b.stalledAnyOrder += more
	}
}

// addStalled changes lane.stalled. REQUIRES: mu.
func (b *Budget) addStalled(l *lane, more int) {
	if l.stalled > 0 {
		b.stalledLanes--
	}
	l.stalled += more
	if l.stalled > 0 {
		b.stalledLanes++
	}
}

// room returns the size of a pool for a connection, without what stalled requests take of it. REQUIRES: mu.
func (b *Budget) room(c *Conn, k kind) int {
	if k != requests {
		return b.pools[k].size
	}
	taken := max(b.pools[stalled].used-b.pools[stalled].size, 0)
	if !c.InOrder { // Such connections are never refused for a lane, so their stalled requests have to hold them back.
		taken = max(taken, b.stalledAnyOrder)
	}
	return b.pools[requests].size - taken
}

// load returns what counts toward the connection's share and allowance in a pool. REQUIRES: budget.mu.
func (c *Conn) load(k kind) int {
	if k == requests && !c.InOrder {
		return c.held[requests] + c.held[stalled]
	}
	return c.held[k]
}

// sweepSoon schedules a sweep. REQUIRES: mu.
func (b *Budget) sweepSoon() {
	if !b.sweeping {
		b.sweeping = true
		time.AfterFunc(sweepInterval, b.sweep)
	}
}

// sweep moves the requests that have stalled. It drops unused lanes, so that an idle node has no timer for it.
func (b *Budget) sweep() {
	now := time.Now()
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sweeping = false
	for name, l := range b.lanes {
		if l.answers(now) {
			continue // The group is only busy. Its requests are served in order, which refusals would upset.
		}
		if len(l.entered) == 0 {
			delete(b.lanes, name)
		}
		for h, entered := range l.entered {
			if now.Sub(entered) < l.patience() {
				continue
			}
			b.stall(h)
			if h.held[waiting] > 0 {
				h.leave() // It waits for memory, which slow clients may hold. That must not count against its group.
			}
		}
	}
	if len(b.lanes) > 0 {
		b.sweepSoon()
	}
}
