package kvmachine

import (
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/node"
)

const (
	// ClockInterval is how often the leader advances the lease clock. A lease ends at most two
	// intervals after its TTL, unless the group stalls or many keys expire together.
	ClockInterval = 200 * time.Millisecond
	// maxClockStep is the longest time without an applied entry that counts in full. The shortest
	// lease survives it if it is renewed every third of its TTL.
	maxClockStep = kvlimit.MinLeaseTTL / 2
	// maxJoins is how many writes in a row take a clock entry along after a pause. A store with more
	// writes is busy, and gets one entry every ClockInterval.
	maxJoins = 4
	// retryInterval is how often the leader offers a reading that ends a lease while an earlier one is in flight.
	retryInterval = ClockInterval / 10
	// maxExpiryPause limits the pause between two steps, when many keys expire together; see giveWay.
	maxExpiryPause = ClockInterval / 2
)

// LeaseClock makes the entries by which a leader advances the lease clock of a store.
//
// Each term continues from the reading in the state, so time without a leader does not count,
// except during a pause (see clockEstimate).
// Within a term the clock follows the leader's monotonic clock as long as entries are applied, even
// if only the clock's own. If none is applied for longer than maxClockStep, no lease could be
// renewed either: the leader was paused or had no majority, or its disk or machine stalled. Such a
// stall counts as one ClockInterval, however long it was. It does not count as zero, so that leases
// still expire in a cluster in which every commit is that slow.
//
// While the store is idle and no deadline is near (see longestPause), the leader pauses: it keeps
// counting every ClockInterval, but makes no entry. A pause is no longer than the time recorded in this
// term, so pauses double, and a process that restarts often still records at least half of its time.
// A new leader adds the part of a pause that it has observed; see clockEstimate.
//
// Any write ends the pause, because a renewed TTL counts only from the next reading. That reading
// shares the write's flush (see JoinWrite), so a store whose leases are renewed in time flushes nothing
// but the renewals.
//
// Two readings never differ by more than the time between them, so no lease ends early; see also
// clockError. The node may drop any entry.
type LeaseClock struct {
	// term is the one in which the clock runs, 0 while it is stopped.
	term node.Term
	// last is when the clock was last read, by the node's clock.
	last time.Duration
	// The last observed progress: at the time since, the replica had applied the entry applied, and
	// the lease clock was at reading.
	since   time.Duration
	applied node.Index
	reading time.Duration
	// first is the reading at which the term began.
	first time.Duration
	// proposed is the reading in the entry for which the clock waits, or has waited last.
	proposed time.Duration
	// joins is how many more writes may take an entry along. joining is set if one is about to.
	joins   int
	joining bool
	// retrying is set if a reading that ends a lease was dropped, because an earlier one was in flight.
	retrying bool
	// netKeys is tally.netKeys at the last entry, and stepAt about when the current step of an expiry was proposed.
	// resumeAt is the end of the pause after that step, or 0.
	netKeys  int64
	stepAt   time.Duration
	resumeAt time.Duration
	estimate clockEstimate
}

// JoinWrite is called when the leader is about to append a write. It reports whether Entry should be
// called now, for an entry that follows the write in the same flush.
func (c *LeaseClock) JoinWrite() bool {
	if c.joins == 0 {
		return false
	}
	c.joins--
	c.joining = true
	return true
}

// NoLeader is called before Entry while the replica knows no leader, so that the time does not count.
func (c *LeaseClock) NoLeader(now time.Duration) { c.estimate.last = now }

// Entry returns an entry that is due now, and after how long to call again; 0 while there is no
// lease. term is the one in which this replica leads, 0 if it doesn't.
func (c *LeaseClock) Entry(
	m *Machine, now time.Duration, term node.Term, applied node.Index,
) (entry []byte, wait time.Duration) {
	some, overdue := m.leases.any()
	pause := &m.leases.pause
	joining := c.joining
	c.joining = false
	if !some || term != c.term {
		pause.active.Store(false)
		c.joins = 0
	}
	if !some {
		*c = LeaseClock{}
		pause.estimate.Store(0)
		return nil, 0
	}
	recorded, limit := m.leases.pauseLimit()
	estimated := c.estimate.update(now, recorded, limit)
	pause.estimate.Store(uint64(estimated / time.Millisecond))
	if term == 0 {
		return nil, ClockInterval
	}
	if term != c.term {
		c.begin(term, now, estimated)
	}
	netKeys := m.tally.netKeys.Load()
	if wait := c.giveWay(now, netKeys); overdue && wait > 0 {
		return nil, wait
	}
	urgent := joining || c.retrying || overdue || PauseInterrupted(m)
	if passed := now - c.last; passed < ClockInterval && !urgent {
		return nil, ClockInterval - passed
	}
	c.last = now
	c.retrying = false
	if !overdue || netKeys != c.netKeys { // Otherwise the entry repeats one that is in flight.
		c.stepAt = now
	}
	c.netKeys = netKeys
	c.resumeAt = 0
	reading := c.reading + countedStep(now-c.since)
	limit = min(limit, recorded-c.first)
	// The last entry that a busy store has applied may happen to be the clock's own.
	busy := applied > c.applied+maxJoins
	// An entry that is still not applied may be stuck in a stall, which must not count as a pause.
	idle := pause.idle.Load() && !busy && !joining && recorded >= c.proposed
	pausing := idle && limit > 0 && reading-recorded < limit
	paused := pause.active.Swap(pausing)
	if applied != c.applied || pausing || paused {
		c.since, c.applied, c.reading = now, applied, reading
	}
	if pausing {
		c.joins = maxJoins
		return nil, ClockInterval
	}
	if !joining {
		c.joins = 0
	}
	wait = ClockInterval
	switch {
	case recorded >= c.proposed: // Otherwise an entry is in flight, and the node drops this one.
		c.proposed = reading.Truncate(time.Millisecond)
	case reading-recorded >= NearestDeadline(m):
		c.retrying = true
		wait = retryInterval
	}
	return AppendClock(nil, uint64(reading/time.Millisecond)), wait
}

// giveWay returns how long the next step of an expiry should wait. The pause is as long as the last step took, or
// each call of another client would wait for a step. There is none unless the store has shrunk by half a step, so
// that expiry keeps up with writers.
func (c *LeaseClock) giveWay(now time.Duration, netKeys int64) time.Duration {
	if c.netKeys-netKeys < maxEndedKeys/2 {
		return 0
	}
	if c.resumeAt == 0 {
		c.resumeAt = now + min(now-c.stepAt, maxExpiryPause)
	}
	return c.resumeAt - now
}

// begin starts a term at a reading.
func (c *LeaseClock) begin(term node.Term, now, reading time.Duration) {
	*c = LeaseClock{term: term, last: now, since: now, reading: reading, first: reading, estimate: c.estimate}
}

// countedStep returns how much of a period without observed progress counts against leases.
func countedStep(step time.Duration) time.Duration {
	if step > maxClockStep {
		step = ClockInterval
	}
	return step
}

// HasLeases reports whether m has any leases, and whether one of them is overdue. Safe from any
// goroutine.
func HasLeases(m *Machine) (some, overdue bool) { return m.leases.any() }

// LastChange returns an index after which m has applied only renewals, revocations of leases without keys, and
// readings of the clock that ended no lease. Safe from any goroutine.
func LastChange(m *Machine) node.Index { return node.Index(m.lastChange.Load()) }
