package kvmachine

import (
	"sync/atomic"
	"time"
)

// A pause between clock entries has two costs. An outage that begins in it counts against leases until
// a write is attempted, and a restart of all replicas forgets it. These limits bound both.
const (
	// pauseReserve is the last part of a lease, in which the clock never pauses. It is what an outage
	// leaves to the holder. A worker renews its lease, by default, with a little more than that left.
	pauseReserve = 3 * time.Second
	// A pause lasts at most maxPause, or the time to the nearest deadline divided by pauseDivisor if
	// that is longer. An implicit session is renewed within maxPause.
	maxPause     = 15 * time.Second
	pauseDivisor = 1000
	// longPause is the shortest limit of a pause for which a group stops its heartbeats. Shorter leases
	// are renewed so often that it would gain little.
	longPause = 5 * time.Second
)

// longestPause returns how long the clock may pause if the nearest deadline is left away.
func longestPause(left time.Duration) time.Duration {
	return max(0, min(left-pauseReserve, left/2, max(maxPause, left/pauseDivisor)))
}

// pauseState is what a machine and its LeaseClock share about pauses. It is not replicated.
type pauseState struct {
	// idle is set by the applier if the last command was a clock entry that a pause may follow.
	idle atomic.Bool
	// active is set by the LeaseClock while it holds back its entries.
	active atomic.Bool
	// estimate is the last result of clockEstimate.update, in milliseconds.
	estimate atomic.Uint64
}

// mayPause reports whether nothing waits for the next reading. A renewal still does after a reading that has not
// advanced the clock, and a pause would then be added to its TTL. Applier.
func (m *Machine) mayPause() bool { return len(m.reservations.list) == 0 && len(m.leases.renewed) == 0 }

// PauseInterrupted reports whether m has applied a write during a pause, so that a clock entry is due
// at once. Safe from any goroutine.
func PauseInterrupted(m *Machine) bool {
	return m.leases.pause.active.Load() && !m.leases.pause.idle.Load()
}

// InLongPause reports whether the lease clock pauses, and no lease is near its end. Safe from any goroutine.
func InLongPause(m *Machine) bool {
	if !m.leases.pause.active.Load() || !m.leases.pause.idle.Load() {
		return false
	}
	_, limit := m.leases.pauseLimit()
	return limit >= longPause
}

// pauseLimit returns the reading of the lease clock, and the longest pause that may follow it.
func (t *leaseTable) pauseLimit() (recorded, limit time.Duration) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return milliseconds(t.clock), longestPause(t.nearestDeadline())
}

// NearestDeadline returns how far the first deadline of m's leases is beyond the recorded reading, or 0.
// Safe from any goroutine.
func NearestDeadline(m *Machine) time.Duration {
	m.leases.mu.RLock()
	defer m.leases.mu.RUnlock()
	return m.leases.nearestDeadline()
}

// nearestDeadline is NearestDeadline. mu is held.
func (t *leaseTable) nearestDeadline() time.Duration {
	if len(t.due) == 0 || t.due[0].deadline <= t.clock {
		return 0
	}
	return milliseconds(t.due[0].deadline - t.clock)
}

// clockEstimate follows the lease clock through a pause, on any replica. It counts from when the
// replica first saw a reading, which is after the leader took it, so it is never ahead of real time.
type clockEstimate struct {
	running bool
	// recorded is the reading in the state, and passed is the time that was counted since.
	recorded, passed time.Duration
	// last is the time of the last update, by the node's clock.
	last time.Duration
}

// update returns the estimated reading, which is at most limit after the recorded one.
func (e *clockEstimate) update(now, recorded, limit time.Duration) time.Duration {
	if !e.running || recorded != e.recorded {
		*e = clockEstimate{running: true, recorded: recorded, last: now}
	}
	e.passed = min(e.passed+countedStep(now-e.last), limit)
	e.last = now
	return recorded + e.passed
}
