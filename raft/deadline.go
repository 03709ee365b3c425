package raft

import (
	"math"
	"time"
)

// Forever is later than any clock reading.
const Forever Monotonic = math.MaxInt64

// Deadline returns the time at which the next Tick is due. An earlier Tick would only record the
// time, so the caller may skip such a Tick. A deadline in the past means that no Tick may be
// skipped for now. The deadline is [Forever] while an idle group has stopped its timers (see
// Config.QuietAfter). Otherwise the deadline is at most an eighth of an ElectionTimeout away,
// because the core treats a long gap between Ticks as a process pause. A call of any other method
// may change the deadline.
//
// The core uses the time of the latest Tick as the current time. A caller that has skipped Ticks
// must therefore call Tick before any other method.
func (c *Core) Deadline() Monotonic {
	if !c.started || c.votePromise.unstarted > 0 {
		return distantPast
	}
	if c.quiescence.quiet {
		return Forever
	}
	at := c.now.Add(c.cfg.ElectionTimeout / 8)
	if c.role == Leader {
		return min(at, c.leaderDeadline())
	}
	at = min(at, c.electionDeadline)
	for i := range c.forwardedReads.rounds {
		round := &c.forwardedReads.rounds[i]
		at = min(at, round.since.Add(readTimeouts*c.cfg.ElectionTimeout), round.sentAt.Add(2*c.cfg.HeartbeatInterval))
	}
	return at
}

// leaderDeadline is when tickLeader has something to do. Rare conditions are checked in each Tick.
func (c *Core) leaderDeadline() Monotonic {
	if c.priorityRank > 0 || c.stalled() || c.disk.noSpace {
		return distantPast
	}
	for _, p := range c.peers {
		if min(c.commit, p.match) > p.sentCommit {
			return distantPast
		}
	}
	at := min(c.heartbeatDue, c.afterGrace(c.lastQuorumContact(), c.cfg.LeaderTimeout+1))
	if c.commit < c.log.last && !c.onlyVoter() {
		at = min(at, c.afterGrace(c.leadership.commitMovedAt, c.leadership.commitTimeout))
	}
	if c.disk.lastToPersist > c.disk.lastPersisted {
		at = min(at, c.afterGrace(c.disk.progressAt, c.cfg.StallTimeout))
	}
	if c.transfer.target != None {
		at = min(at, c.transfer.deadline)
	}
	if s := &c.quiescence; c.cfg.QuietAfter > 0 && !s.announced && c.allCaughtUp() {
		at = min(at, s.idleSince.Add(c.cfg.QuietAfter))
	}
	return at
}

// afterGrace returns since+d, or the end of the grace period after a pause if that is later.
func (c *Core) afterGrace(since Monotonic, d time.Duration) Monotonic {
	return max(c.graceUntil, since.Add(d))
}
