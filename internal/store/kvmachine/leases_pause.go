package kvmachine

import (
	"sync/atomic"
	"time"
)

const (
	// A pause between clock entries lasts at most the time to the nearest deadline, divided by
	// pauseDivisor. That bounds what a restart can lose, and what an unnoticed outage can count.
	pauseDivisor = 1000
	// minPauseLimit is the lowest such limit at which the leader pauses at all.
	minPauseLimit = time.Second
)

// pauseState is what a machine and its LeaseClock share about pauses. It is not replicated.
type pauseState struct {
	// idle is set by the applier if the last command was a clock entry and left no reservation.
	idle atomic.Bool
	// active is set by the LeaseClock while it holds back its entries.
	active atomic.Bool
	// estimate is the last result of clockEstimate.update, in milliseconds.
	estimate atomic.Uint64
}

// PauseInterrupted reports whether m has applied a write during a pause, so that a clock entry is due
// at once. Safe from any goroutine.
func PauseInterrupted(m *Machine) bool {
	return m.leases.pause.active.Load() && !m.leases.pause.idle.Load()
}

// pauseLimit returns the reading of the lease clock, and the longest pause that may follow it.
func (t *leaseTable) pauseLimit() (recorded, limit time.Duration) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if len(t.due) > 0 && t.due[0].at > t.clock {
		limit = milliseconds((t.due[0].at - t.clock) / pauseDivisor)
	}
	if limit < minPauseLimit {
		limit = 0
	}
	return milliseconds(t.clock), limit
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
