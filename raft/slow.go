package raft

import (
	"math"
	"slices"
	"time"
)

// Disks often become slow together. An election then takes several flushes and gains nothing, so the
// rules in this file keep a leader, and let an election finish. They affect only availability.

const (
	// slowestFlush is the longest flush that the rules allow for. It bounds what they learn from a disk that has hung.
	slowestFlush = 2 * time.Second
	// hungFlushes is how many flushes an entry may wait for on a working disk, behind a trim or a checkpoint.
	hungFlushes = 8
	// flushMargin lets the last of those flushes be reported.
	flushMargin = 100 * time.Millisecond
	// slowQuorumTimeout is how long a leader waits for a quorum of slow disks. After that they count as hung, and
	// it steps down so that its callers stop waiting.
	slowQuorumTimeout = hungFlushes*slowestFlush + flushMargin
)

// flushingFor returns how long the peer has had the oldest append that it has not acknowledged.
func (p *peer) flushingFor(now Monotonic) time.Duration {
	if len(p.inflight.appends) == 0 {
		return 0
	}
	return now.Sub(p.inflight.appends[0].sentAt) - p.roundTrip
}

// noteFlush records how long an acknowledgement took. REQUIRES: its appends are still in flight.
func (p *peer) noteFlush(now Monotonic) {
	copy(p.flushes[1:], p.flushes[:])
	p.flushes[0] = p.flushingFor(now)
}

// wouldDoBetter reports whether a peer, which may be nil, should replace this leader, whose disk is stalled or full.
func (c *Core) wouldDoBetter(p *peer) bool {
	switch {
	case p == nil, !c.mayLead(p):
		return false
	case p.declines:
		return false // The attempt would only refuse proposals for a while.
	case p.match <= c.synced && c.synced < c.log.last:
		return false // It has flushed no more than this replica.
	case c.disk.reportedStalled, c.disk.noSpace:
		return true
	}
	flush := max(slices.Max(p.flushes[:]), p.flushingFor(c.now))
	hung := c.now.Sub(c.disk.progressAt) >= hungFlushes*min(flush, slowestFlush)+flushMargin
	return flush <= c.cfg.StallTimeout/4 || hung
}

// awaitsSlowQuorum reports whether every quorum of the active voters has a slow one, for which any other leader
// would wait as well. A full disk does not count as slow, because it won't catch up.
func (c *Core) awaitsSlowQuorum() bool {
	if c.leadership.fixedTimeout || c.now.Sub(c.leadership.commitMovedAt) >= slowQuorumTimeout {
		return false
	}
	var self uint64
	if c.synced >= max(c.commit+1, c.termStart) || c.disk.noSpace {
		self = 1
	}
	return c.quorumValue(self, func(p *peer) uint64 {
		// A peer declines only late in a long flush, and not at all during a few shorter ones.
		declined := c.now < p.declinedAt.Add(c.leadership.commitTimeout)
		flush := slices.Max(p.flushes[:])
		if c.commit < c.termStart {
			flush = max(flush, p.flushingFor(c.now)) // A new leader may not have seen any flush end.
		}
		flushing := p.reportedLast > p.match && flush > c.cfg.StallTimeout/2
		slow := !p.noSpace && (declined || flushing)
		if slow || !c.recentlyActive(p) {
			return 0
		}
		return 1
	}) == 0
}

// noteStateDurable estimates from the flush of this replica's term and vote when the others will have flushed theirs.
// Each of them may have to finish another flush first.
func (d *disk) noteStateDurable(now Monotonic) {
	flush := min(now.Sub(d.stateTakenAt), slowestFlush)
	d.votesDueAt = now.Add(3 * flush)
	d.prolongUntil = math.MaxInt64
}

// noteFutileCampaign shortens the wait for slow disks if a voter with a shorter log asks for a new term. That voter has
// given up on this term, and can't win the next, so the group may have no leader until this replica campaigns. With an
// equal log it would have begun that term already. One more flush lets a candidate that still runs finish first.
func (c *Core) noteFutileCampaign(preVote *Message) {
	if preVote.Term > c.term && preVote.Last.Less(c.log.lastID()) {
		c.disk.prolongUntil = min(c.disk.prolongUntil, c.now.Add(slowestFlush))
	}
}

// awaitVoter restarts a candidate's wait for a voter that runs, because a new term would wait for the same disk.
// That is limited, as the voter may never be able to flush.
func (c *Core) awaitVoter() {
	c.disk.votesDueAt = max(c.disk.votesDueAt, min(c.now, c.votesRequestedAt.Add(slowQuorumTimeout)))
}

// prolongElection gives the current term's election more time if its votes may be waiting for disks, and reports
// whether it did. A new term would discard those votes, and be just as slow.
func (c *Core) prolongElection() bool {
	switch {
	case c.termLeader != None:
		return false
	case c.disk.lastState > c.disk.lastPersisted:
		// No vote or request for one is sent before this replica's own flush ends.
	case c.now >= c.disk.prolongUntil:
		return false
	case c.role == Candidate && c.mayStillWin() && c.now < c.disk.votesDueAt.Add(3*slowestFlush):
		// The voters' disks may be slower than this one.
		c.remindVoters()
		// The next reminder must arrive before any voter's timer ends, or that voter would begin a new term.
		c.electionDeadline = c.now.Add(c.cfg.ElectionTimeout / 2)
		return true
	case c.now >= c.disk.votesDueAt:
		return false
	}
	c.resetCandidateTimer()
	return true
}

// mayStillWin reports whether a candidate can expect the votes that it lacks. After a refusal it counts only on voters
// that have granted its pre-vote: the others may be down, and a split vote has to be repeated at once.
func (c *Core) mayStillWin() bool {
	if !slices.ContainsFunc(c.peers, func(p *peer) bool { return p.vote == refused }) {
		return true
	}
	return c.quorumValue(1, func(p *peer) uint64 {
		if p.vote == granted || (p.vote == unanswered && p.preVoted >= c.term) {
			return 1
		}
		return 0
	}) == 1
}

// remindVoters keeps those that have voted from starting an election, and checks whether the others can answer.
func (c *Core) remindVoters() {
	for _, p := range c.peers {
		switch {
		case p.vote == granted:
			c.repeatVoteRequest(p.ID)
		case p.votes() && p.vote == unanswered:
			// A vote request would reset its timer, so a candidate that receives nothing would hold up all elections.
			c.send(Message{Type: MsgPreVote, To: p.ID, Term: c.term + 1, Last: c.log.lastID()})
		}
	}
}

func (c *Core) repeatVoteRequest(to NodeID) {
	m := c.voteRequest
	m.To = to
	c.send(m)
}
