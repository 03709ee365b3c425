package sim

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// countedStall is the most that a leader may count of a period in which no replica applies
// anything. The leader samples at intervals: it may count 500 ms up to its first sample during the
// stall, and 500 ms after that.
const countedStall = time.Second

// leaseClockCheck checks that the store's lease clock counts neither more time than has passed nor
// time in which nothing was applied.
type leaseClockCheck struct {
	// appliedAt is when a replica last applied something. counted is the time until then, with each
	// stall cut to countedStall.
	appliedAt, counted time.Duration
	// index is that of the last clock entry, and reading the highest reading so far.
	index   statemachine.Index
	reading time.Duration
	// countedAt is counted when the last clock entry but one, and the last, were first applied. A
	// leader makes a clock entry only after it has applied the one before.
	countedAt [2]time.Duration
	// pause is how long the leader may count without making an entry; 0 until the long lease is granted.
	pause time.Duration
}

// applied takes the entries that a replica has just applied.
func (c *leaseClockCheck) applied(w *World, entries []statemachine.Entry) {
	if !w.Plan.Leases {
		return
	}
	c.counted += min(w.Now()-c.appliedAt, countedStall+c.pause)
	c.appliedAt = w.Now()
	for i := range entries {
		if bytes.Equal(entries[i].Body, longGrant) {
			c.pause = longTTL / 1000
		}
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
func (w *World) outlastStall(hosts []*host) error {
	const id, ttl, stall = 8, 2 * time.Second, 3 * time.Second
	converged := func() bool { return w.converged(hosts) }
	if err := w.run("convergence before a stall", leaderWithin+convergeWithin, converged); err != nil {
		return err
	}
	if err := w.grantLease(hosts, id, ttl); err != nil {
		return err
	}
	granted, until, kind := w.Now(), w.Now()+stall, w.random.IntN(3)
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
	least := stall + trueTime(ttl, max(slices.Max(w.Plan.Skew), 0)) - countedStall
	if lived := w.Now() - granted; lived < least {
		return fmt.Errorf(
			"leases: a lease of %v lived for %v, though nothing was applied for %v of that; expected %v at least",
			ttl, lived, stall, least)
	}
	return nil
}
