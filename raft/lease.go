package raft

import (
	"math"
	"time"
)

// distantPast is earlier than any clock reading. As a timestamp it means "never", and as a deadline
// it is due at every Tick.
const distantPast Monotonic = math.MinInt64

// votePromise is a follower's promise, to a leader that requested a lease, not to vote for another
// node for a while.
type votePromise struct {
	// until is when the promise ends.
	until Monotonic
	// unstarted is the length of a promise made since the latest Tick. Step doesn't know the
	// current time, so the promise runs from the next Tick.
	unstarted time.Duration
	// term and round are those of the latest heartbeat answered with a promise.
	term  Term
	round uint64
	// After a start this replica grants no votes until startupUntil, as it can't know what an
	// earlier run promised. inStartup is set until the first Tick, which starts that period.
	startupUntil Monotonic
	inStartup    bool
}

func (p *votePromise) extend(m *Message) {
	p.unstarted = max(p.unstarted, m.Lease)
	p.round = max(p.round, m.Round)
	if p.term != m.Term {
		p.term, p.round = m.Term, m.Round
	}
}

// startTimer starts the timer of promises that were given since the last Tick.
func (p *votePromise) startTimer(now Monotonic) {
	if p.unstarted > 0 {
		p.until, p.unstarted = max(p.until, now.Add(p.unstarted)), 0
	}
}

// start is called on the first Tick. This replica then grants no votes for one lease duration.
func (p *votePromise) start(now Monotonic, lease time.Duration) {
	p.until, p.startupUntil, p.inStartup = now, now.Add(lease), false
}

// mustWithholdVote reports whether a promise forbids this replica to vote or campaign in a term. If
// the leader itself asked for the election (force), it had given up its lease in that round, and
// only promises of later rounds count.
func (c *Core) mustWithholdVote(term Term, force bool, round uint64) bool {
	p := &c.votePromise
	if p.inStartup || c.now < p.startupUntil {
		return true
	}
	if force && term == p.term+1 && round >= p.round {
		return false
	}
	return p.unstarted > 0 || c.now < p.until
}

// LeaseRead returns the index at which a linearizable read may be served without contacting other
// replicas. Such a read is safe while the leader holds a read lease. A read lease is a quorum's
// promise not to vote for another node for Config.LeaseDuration (Raft thesis §6.4.1).
//
// Pass a time from the same clock as the times that you pass to Tick. Read that clock after the read
// request has arrived. With an earlier reading, a process that was paused could use an expired
// lease.
//
// LeaseRead returns false if this replica is not the leader, has no lease, is transferring
// leadership, or has not committed an entry in its term. Use ReadIndex in those cases.
func (c *Core) LeaseRead(now Monotonic) (Index, bool) {
	if c.role != Leader || c.transfer.target != None || c.commit < c.termStart || max(now, c.now) >= c.leaseUntil() {
		return 0, false
	}
	return c.commit, true
}

// LeaseUntil returns the time at which the leader's read lease ends unless heartbeats renew it (see
// [Core.LeaseRead]). The time uses the clock passed to [Core.Tick]. If this replica may not serve
// reads under a lease, the returned time is not in the future.
//
// To serve reads on other goroutines, you may share the returned time and the commit index with
// those goroutines. Update both values after each call of [Core.Output], before you send the
// output's messages. The order matters because one of the messages may transfer leadership.
func (c *Core) LeaseUntil() Monotonic {
	if c.role != Leader || c.transfer.target != None || c.commit < c.termStart {
		return distantPast
	}
	return c.leaseUntil()
}

// leaseUntil is when the leader's lease ends. It counts from the time at which the leader sent the
// heartbeats that a quorum has answered with a promise. It is shorter than the promises by
// ClockDrift.
func (c *Core) leaseUntil() Monotonic {
	if c.cfg.LeaseDuration == 0 || c.role != Leader {
		return distantPast
	}
	from := c.quorumTime(c.now, func(p *peer) Monotonic { return p.leaseStart })
	return from.Add(c.cfg.LeaseDuration - c.cfg.ClockDrift)
}

// handleLeasePromise records a follower's promise. A promise for a round in which the lease was
// given up doesn't count.
func (c *Core) handleLeasePromise(p *peer, m *Message) {
	if m.Lease >= c.cfg.LeaseDuration && m.Round > c.leaseDroppedIn && m.SentAt <= c.now {
		p.leaseStart = max(p.leaseStart, m.SentAt)
	}
}

// dropLease gives up the lease before another node is asked to lead. Promises up to this round no
// longer count, even if the transfer fails: the MsgTransfer may still be in flight, and followers
// may vote for the target until they have made a promise for a later round.
func (c *Core) dropLease() {
	c.leaseDroppedIn = c.round
	for _, p := range c.peers {
		p.leaseStart = distantPast
	}
}
