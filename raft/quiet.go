package raft

// quiescence lets an idle group go quiet (Config.QuietAfter). An idle leader sets Quiet in its
// heartbeats. A follower that is caught up stops its election timer and sets Quiet in its response.
// Once all peers have done so, the leader stops its heartbeats. Any activity, on the leader or on a
// follower, wakes the group again.
type quiescence struct {
	// While quiet is set, a leader sends no heartbeats and a follower expects none.
	quiet bool
	// idleSince is the time of the last activity.
	idleSince Monotonic
	// announced is true if the leader's heartbeats, starting with round, have Quiet set.
	announced bool
	round     uint64
}

// Wake reactivates a group that has stopped its heartbeats because it is idle (Config.QuietAfter).
// A leader resumes sending heartbeats. A follower asks its leader for a heartbeat, and restarts its
// election timer. If the replica is already active, Wake only resets its idle time to zero. Calls
// such as Propose and ReadIndex also wake the replica.
func (c *Core) Wake() {
	asleep := c.quiescence.quiet
	c.recordActivity()
	if asleep && c.role == Follower && c.leader != None {
		c.send(Message{Type: MsgWake, To: c.leader})
	}
}

// Rest lets a leader stop its heartbeats without waiting for the remainder of Config.QuietAfter. Call
// it when the latest entries were only periodic upkeep, which would otherwise keep an idle group
// active forever. The leader still waits until all members have caught up and have agreed. Any later
// activity restarts the full wait. Rest does nothing on a follower, or if QuietAfter is 0.
//
// Rest is exported for LedgerKV's own packages. Applications don't need it.
func (c *Core) Rest() {
	if s := &c.quiescence; c.role == Leader && c.cfg.QuietAfter > 0 {
		s.idleSince = min(s.idleSince, c.now.Add(-c.cfg.QuietAfter))
	}
}

// probeLeader asks all voters whether there is a leader. A replica that may not campaign would
// otherwise wait forever for the leader of a group that went quiet while this replica was
// unreachable. If it was removed meanwhile, the response tells it so.
func (c *Core) probeLeader() {
	if c.removed || c.term == 0 {
		return
	}
	for _, p := range c.peers {
		if p.votes() {
			c.send(Message{Type: MsgWake, To: p.ID})
		}
	}
}

// handleWake answers a replica that looks for the leader; Step has woken this replica already. A
// higher term of the sender is ignored, as the sender may have been removed.
func (c *Core) handleWake(m *Message) {
	if m.Term < c.term {
		c.rejectOldTerm(m)
	}
	c.notifyRemoved(m.From)
}

// recordActivity restarts the idle timer and wakes a quiet group. No peer was expected to send
// anything while the group was quiet, so every peer counts as having just responded.
func (c *Core) recordActivity() {
	s := &c.quiescence
	s.idleSince, s.announced = c.now, false
	if !s.quiet {
		return
	}
	s.quiet = false
	if c.role != Leader {
		c.leaderConnected, c.leaderContact = c.leader != None, c.now
		c.resetElectionTimer()
		return
	}
	for _, p := range c.peers {
		p.lastContact = c.now
	}
	c.beginRound()
}

// isActivity reports whether a message counts as activity. The heartbeats of a quiet group don't.
func isActivity(m *Message) bool {
	if m.Type == MsgStateQuery {
		return false // handleStateQuery decides
	}
	return !(m.Type == MsgHeartbeat && m.Quiet) && m.Type != MsgHeartbeatResp
}

// announceQuiescence decides whether the next heartbeats have Quiet set.
func (c *Core) announceQuiescence() {
	s := &c.quiescence
	idle := c.cfg.QuietAfter > 0 && c.now.Sub(s.idleSince) >= c.cfg.QuietAfter && c.allCaughtUp()
	if idle && !s.announced {
		s.round = c.round + 1
		for _, p := range c.peers {
			p.quiet = false
		}
	}
	s.announced = idle
	c.tryQuiesce()
}

// allCaughtUp reports whether all members have all entries and know that they are committed, and no
// operation is in progress.
func (c *Core) allCaughtUp() bool {
	if c.commit != c.log.last || !c.pendingReads.idle() || c.transfer.target != None || c.priorityRank > 0 ||
		c.stalled() || (c.disk.noSpace && c.writable()) {
		return false
	}
	if c.check != nil {
		return false
	}
	if c.volunteer.working || c.bestVolunteer() != nil {
		return false
	}
	for _, p := range c.peers {
		if p.state != Replicate || p.match != c.log.last || p.sentCommit < c.commit ||
			c.now.Sub(p.lastContact) > c.cfg.ElectionTimeout {
			return false
		}
	}
	return true
}

// handleQuietPeer notes that a peer expects no more heartbeats.
func (c *Core) handleQuietPeer(p *peer, m *Message) {
	if c.quiescence.announced && m.Round >= c.quiescence.round {
		p.quiet = true
		c.tryQuiesce()
	}
}

// tryQuiesce stops the heartbeats once no peer expects any.
func (c *Core) tryQuiesce() {
	for _, p := range c.peers {
		if !p.quiet {
			return
		}
	}
	c.quiescence.quiet = c.quiescence.announced
}

// followQuiescence decides whether a follower stops its election timer after a heartbeat with Quiet
// set. It does if it has every entry that the leader has.
func (c *Core) followQuiescence(m *Message) bool {
	c.quiescence.quiet = m.Quiet && c.cfg.QuietAfter > 0 && c.installing == nil &&
		c.commit == m.Commit && c.log.last == m.Commit && c.forwardedReads.idle()
	return c.quiescence.quiet
}
