package raft

// becomeLeader begins the term with an empty entry. Committing it commits all older entries (Raft
// thesis §3.6.2, §6.4).
func (c *Core) becomeLeader() {
	c.assert(c.log.last >= c.commit, "law 3: a leader has every committed entry")
	c.assert(c.termLeader == None, "law 1: at most one leader per term")
	c.role, c.leader, c.termLeader, c.ownVote = Leader, c.cfg.ID, c.cfg.ID, noVote
	for _, p := range c.peers {
		c.startProgress(p)
	}
	c.termStart, c.round, c.leaseDroppedIn, c.leadership.commitMovedAt = c.log.last+1, 0, 0, c.now
	c.leadership.since = c.now
	c.recordActivity()
	c.preference.becameLeader(c.now, c.cfg.PreferenceDelay)
	c.appendEntries([]Entry{{ID: EntryID{Index: c.termStart, Term: c.term}, Kind: KindEmpty, Size: RecordSize(0)}}, nil)
	c.beginRound()
}

// startProgress begins to track a peer.
func (c *Core) startProgress(p *peer) {
	*p = peer{Member: p.Member, lastContact: c.now, progressAt: c.now, steadySince: c.now, leaseStart: distantPast, declinedAt: distantPast, resendAfter: c.cfg.ElectionTimeout / 2}
	p.probe(c.log.last+1, false)
}

// tickLeader does the timed work of a leader.
func (c *Core) tickLeader() {
	if c.now >= c.graceUntil && c.now.Sub(c.lastQuorumContact()) > c.cfg.LeaderTimeout {
		c.becomeFollower(c.term, None, "no contact with a quorum")
		return
	}
	if c.commitStalled() && !c.awaitsSlowQuorum() {
		c.stepDownStalled()
		return
	}
	if c.stalled() || c.shouldHandOverForSpace() {
		c.handOverToHealthier()
	}
	if c.transfer.target != None && c.now >= c.transfer.deadline {
		c.transferFailed()
	}
	c.handOverToVolunteer()
	if c.priorityRank > 0 && !c.stalled() {
		c.handOverToPreferred()
	}
	c.announceQuiescence()
	if c.quiescence.quiet {
		return
	}
	if c.now >= c.heartbeatDue {
		c.beginRound()
		return
	}
	for _, p := range c.peers {
		if min(c.commit, p.match) > p.sentCommit { // no append has told the peer what is committed
			c.heartbeat(p)
		}
	}
}

// lastQuorumContact is the latest time by which a quorum had answered.
func (c *Core) lastQuorumContact() Monotonic {
	return c.quorumTime(c.now, func(p *peer) Monotonic { return p.lastContact })
}
