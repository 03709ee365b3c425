package sim

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// countedStall is the most that a leader may count of a period in which no replica applies
// anything. The leader samples at intervals: it may count 500 ms up to its first sample during the
// stall, and 500 ms after that.
const countedStall = time.Second

// unpausedTTL is the last part of every lease, in which the leader must not pause its clock entries.
const unpausedTTL = 3 * time.Second

// allowedPause returns how long a leader may count without making an entry, from m's state on.
func allowedPause(m *kvmachine.Machine) time.Duration {
	leases := m.Leases()
	if len(leases) == 0 {
		return 0
	}
	shortest := slices.MinFunc(leases, func(a, b model.LeaseStatus) int { return cmp.Compare(a.TTL, b.TTL) }).TTL
	left := min(shortest, kvmachine.NearestDeadline(m))
	return max(0, min(left-unpausedTTL, left/2, max(15*time.Second, left/1000)))
}

// leaseClockCheck checks that the store's lease clock counts neither more time than has passed nor
// time in which nothing was applied.
type leaseClockCheck struct {
	// appliedAt is when a replica last applied something. counted is the time until then, with each
	// stall cut to countedStall.
	appliedAt, counted time.Duration
	// index is that of the last clock entry, and reading the highest reading so far.
	index   statemachine.Index
	reading time.Duration
	// entries counts the clock entries.
	entries int
	// countedAt is counted when the last clock entry but one, and the last, were first applied. A
	// leader makes a clock entry only after it has applied the one before.
	countedAt [2]time.Duration
	// pauses are the longest allowed pauses since the last clock entry but one, and since the last.
	pauses [2]time.Duration
}

// applied takes the entries that a replica has just applied.
func (c *leaseClockCheck) applied(w *World, m *kvmachine.Machine, entries []statemachine.Entry) {
	if !w.Plan.Leases {
		return
	}
	c.counted += min(w.Now()-c.appliedAt, countedStall+max(c.pauses[0], c.pauses[1]))
	c.appliedAt = w.Now()
	for i := range entries {
		reading, ok := clockReadingOf(entries[i].Body)
		if !ok || entries[i].Index <= c.index {
			continue
		}
		step, most := reading-c.reading, c.counted-c.countedAt[0]
		if trueTime(step, max(slices.Max(w.Plan.Skew), 0)) > most+time.Millisecond {
			w.violate(fmt.Errorf("leases: entry %d advances the lease clock by %v; expected at most %v, "+
				"as time in which nothing commits does not count", entries[i].Index, step, most))
		}
		c.index, c.reading = entries[i].Index, max(c.reading, reading)
		c.countedAt = [2]time.Duration{c.countedAt[1], c.counted}
		c.entries++
		c.pauses = [2]time.Duration{c.pauses[1], 0}
	}
	if m.Applied() >= c.index { // A replica that is behind has the deadlines of an earlier reading.
		c.pauses[1] = max(c.pauses[1], allowedPause(m))
	}
}

// clockReadingOf returns the reading in an entry that advances the lease clock.
func clockReadingOf(body []byte) (time.Duration, bool) {
	if len(body) < 8 {
		return 0, false
	}
	reading := binary.LittleEndian.Uint64(body[len(body)-8:])
	return time.Duration(reading) * time.Millisecond, bytes.Equal(body, kvmachine.AppendClock(nil, reading))
}

// outlastStall checks that a lease survives a stall of all nodes that is longer than its TTL, and
// expires afterwards. The faults of a plan seldom cause a stall that a leader outlasts in its term.
// The stall begins when the lease is idle for the given time, perhaps in a pause.
func (w *World) outlastStall(hosts []*host, id model.LeaseID, ttl, idle time.Duration) error {
	stall := ttl + time.Second
	converged := func() bool { return w.converged(hosts) }
	if err := w.run("convergence before a stall", leaderWithin+convergeWithin, converged); err != nil {
		return err
	}
	if err := w.grantLease(hosts, id, ttl); err != nil {
		return err
	}
	granted := w.Now()
	if err := w.run("the time before a stall", ttl, func() bool { return w.Now() >= granted+idle }); err != nil {
		return err
	}
	until, kind := w.Now()+stall, w.random.IntN(3)
	for _, l := range hosts {
		switch kind {
		case 0:
			l.paused = until
		case 1:
			l.stalled = until
		default:
			for _, x := range l.loops {
				if x.kind == applierLoop {
					x.held = until
				}
			}
		}
	}
	within := stall + leaderWithin + trueTime(ttl, min(slices.Min(w.Plan.Skew), 0)) + endsWithin
	if err := w.run("the end of a lease after a stall", within, func() bool {
		return w.leaseGone(hosts, id)
	}); err != nil {
		return err
	}
	// A stall may use up a pause, but not the last part of the lease.
	least := stall + trueTime(min(ttl, idle+unpausedTTL), max(slices.Max(w.Plan.Skew), 0)) - countedStall
	if lived := w.Now() - granted; lived < least {
		return fmt.Errorf(
			"leases: a lease of %v lived for %v, though nothing was applied for %v of that; expected %v at least",
			ttl, lived, stall, least)
	}
	return nil
}
