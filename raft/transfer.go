package raft

import "cmp"

// transfer is a leadership transfer in progress. It ends at its deadline.
type transfer struct {
	target   NodeID
	deadline Monotonic
	// requested is true once a MsgTransfer was sent to the target. From then on heartbeats request
	// no lease, because a follower that promised one for a later round would refuse the target its
	// vote.
	requested bool
	// fromRound is the heartbeat round in which the transfer began.
	fromRound uint64
	// forPriority is true if the leader chose the target for its priority.
	forPriority bool
	// held is true while the transfer waits for the leader's work to stop; see Core.Volunteer.
	held bool
}

// Transfer starts transferring leadership to a voter. Once the target has every entry, the leader
// tells the target to start an election (Raft thesis §3.10). During the transfer, proposals fail
// with a *NotLeaderError that names the target. The transfer ends when the target takes over or
// declines, or after one ElectionTimeout plus the round trip to the target. Calling Transfer again
// replaces the transfer in progress.
// Passing this node's own ID cancels the transfer in progress. A target that was already told to
// start an election may still take over.
//
// Transfer returns a *NotLeaderError, ErrNotVoter or ErrTargetFull if the transfer cannot start.
func (c *Core) Transfer(to NodeID) error {
	if c.role != Leader {
		return &NotLeaderError{Leader: c.leader}
	}
	if to == c.cfg.ID {
		c.transfer = transfer{}
		return nil
	}
	p := c.peer(to)
	if p == nil || !p.Voter {
		return ErrNotVoter
	}
	if !c.mayLead(p) {
		return ErrTargetFull
	}
	c.beginTransfer(p)
	return nil
}

func (c *Core) beginTransfer(p *peer) {
	c.recordActivity()
	if c.volunteer.working {
		c.transfer = transfer{target: p.ID, deadline: Forever, held: true}
		return
	}
	c.asyncFrom = 0 // the transfer waits for all entries
	// The target needs one round trip to catch up, and the news of its election takes another.
	deadline := c.now.Add(c.cfg.ElectionTimeout + p.roundTrip)
	c.transfer = transfer{target: p.ID, deadline: deadline, fromRound: c.round}
	c.sendTransfer(p)
}

// sendTransfer tells the target to start an election once it has every entry. This is repeated
// after each answer of the target, as a message can be lost.
func (c *Core) sendTransfer(p *peer) {
	if c.transfer.held {
		return
	}
	if c.role == Leader && c.transfer.target == p.ID && p.match == c.log.last {
		c.dropLease()
		c.transfer.requested = true
		c.send(Message{Type: MsgTransfer, To: p.ID, Round: c.round, Force: p.noSpace})
	}
}

// handleTransferDeclined ends a transfer whose target refuses to lead. An answer to an earlier
// transfer is ignored.
func (c *Core) handleTransferDeclined(m *Message) {
	if c.role == Leader && c.transfer.target == m.From && c.transfer.requested && m.Round >= c.transfer.fromRound {
		if p := c.peer(m.From); p != nil {
			p.declinedAt = c.now
		}
		c.transferFailed()
	}
}

// Resign gives up leadership immediately, without waiting for pending entries to be committed. It
// picks a voter that has responded recently and has every committed entry, and tells that voter to
// start an election. If there is no such voter, the other nodes wait for their election timeouts.
// Pending reads fail, and the given reason appears in Status.StepDown. Resign returns a
// *NotLeaderError if this replica is not the leader.
func (c *Core) Resign(reason string) error {
	if c.role != Leader {
		return &NotLeaderError{Leader: c.leader}
	}
	c.stepDownAndTransfer("resigned: " + reason)
	return nil
}

// stepDownAndTransfer steps down and tells the best successor to start an election.
func (c *Core) stepDownAndTransfer(why string) {
	c.recordActivity()
	if next := c.bestSuccessor(nil); next != nil {
		c.send(Message{Type: MsgTransfer, To: next.ID, Round: c.round, Force: next.noSpace})
	}
	c.becomeFollower(c.term, None, why)
}

// bestSuccessor returns the voter, other than except, that should lead next. It must be recently
// active and have every committed entry. The criteria are, in order: space for writes, not having
// declined recently, more of the log, being a volunteer, higher priority, lower id.
//
// If no quorum has space, a voter without space is preferred: it refuses writes, whereas one with
// space would append them to its log and never commit them.
func (c *Core) bestSuccessor(except *peer) *peer {
	writable := c.writable()
	rank := func(p *peer) int { // the highest rank wins
		switch {
		case p.noSpace == writable: // full while others can take writes, or the other way round
			return 0
		case p.declinedAt != distantPast && c.now.Sub(p.declinedAt) < c.cfg.PreferenceDelay:
			return 1
		}
		return 2
	}
	var best *peer
	for _, p := range c.peers {
		if p == except || !p.Voter || p.match < c.commit || !c.recentlyActive(p) {
			continue
		}
		if best == nil || cmp.Or(
			cmp.Compare(rank(p), rank(best)),
			cmp.Compare(p.match, best.match),
			cmp.Compare(willingness(p), willingness(best)),
			cmp.Compare(p.Priority, best.Priority),
		) > 0 {
			best = p
		}
	}
	return best
}

// mayLead reports whether leadership may be given to a voter: it has space for entries, or the
// group can't take writes anyway.
func (c *Core) mayLead(p *peer) bool { return !p.noSpace || !c.writable() }
