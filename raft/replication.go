package raft

import "slices"

// Propose appends a batch of entries to the leader's log, and sets their IDs in place. The caller
// sets Kind, Size and Body. The core copies the batch but not the bodies, which reappear in
// Output.Append. Use ChangeMembers for configuration entries.
//
// After an error, nothing was done. The errors are:
//
//   - one that names an invalid entry;
//   - a *NotLeaderError if this replica is not the leader, or is transferring leadership, in which
//     case the error names the target of the transfer;
//   - ErrNoSpace if the batch has a KindData entry and too few peers have disk space to commit it
//     (Propose does not check the leader's own disk);
//   - ErrBusy if the estimated size of the uncommitted entries would exceed MaxUncommittedBytes. If
//     all earlier entries are committed, this limit does not apply.
func (c *Core) Propose(batch []Entry) error { return c.propose(batch, false) }

// ProposeReserved is like Propose, but never returns ErrNoSpace. Use it only for entries that free
// disk space. The caller must keep disk space in reserve, so that a replica with a full disk can
// still store these entries.
func (c *Core) ProposeReserved(batch []Entry) error { return c.propose(batch, true) }

func (c *Core) propose(batch []Entry, reserved bool) error {
	if err := c.mayPropose(); err != nil {
		return err
	}
	var bytes uint64
	for i := range batch {
		e := &batch[i]
		if e.Kind == KindConfig || e.Kind == 0 || e.Size < RecordHeaderSize {
			return &entryError{Position: i, Kind: e.Kind, Size: e.Size}
		}
		bytes += uint64(e.Size)
	}
	// This replica counts as having space: its caller proposes only what fits on its own disk.
	isData := func(e Entry) bool { return e.Kind == KindData }
	if !reserved && !c.quorumHasSpace(true, 0) && slices.ContainsFunc(batch, isData) {
		return ErrNoSpace
	}
	if before := c.uncommitted(); before > 0 && before+bytes > c.cfg.MaxUncommittedBytes {
		return ErrBusy
	}
	for i := range batch {
		batch[i].ID = EntryID{Index: c.log.last + 1 + Index(i), Term: c.term}
	}
	c.appendEntries(batch, nil)
	return nil
}

// ProposeAsync is like Propose, but is meant for entries whose commit latency does not matter. The
// leader may delay sending these entries to a peer, so that more entries share one message and one
// flush. The delay ends when the peer has acknowledged all earlier appends, or when the delayed
// entries fill a message. The delay also ends if the leader appends an entry that is not from
// ProposeAsync, or starts a leadership transfer.
func (c *Core) ProposeAsync(batch []Entry) error {
	from := c.asyncFrom
	if from == 0 {
		from = c.log.last + 1
	}
	err := c.Propose(batch)
	if err == nil {
		c.asyncFrom = from
	}
	return err
}

func (c *Core) mayPropose() error {
	if c.role != Leader {
		return &NotLeaderError{Leader: c.leader}
	}
	if c.transfer.target != None && !c.transfer.held { // The work that holds a transfer may have to write.
		return &NotLeaderError{Leader: c.transfer.target}
	}
	return nil
}

// replicateTo sends a peer as many entries as its progress allows.
func (c *Core) replicateTo(p *peer) {
	switch p.state {
	case Probe:
		if p.paused {
			return
		}
		if p.next <= c.log.base.Index {
			c.requestSnapshot(p)
			return
		}
		prev := c.log.id(p.next - 1)
		p.paused = true
		c.sendAppend(p, prev, prev)
	case Replicate:
		for p.next <= c.log.last && !p.inflight.full(&c.cfg) {
			if p.next <= c.log.base.Index {
				c.requestSnapshot(p)
				return
			}
			prev := p.next - 1
			last := c.log.sizes.lastFitting(prev, c.cfg.MaxAppendBytes)
			// See ProposeAsync: no caller waits for the remaining entries, and they don't fill a
			// message.
			if c.asyncFrom != 0 && p.next >= c.asyncFrom && last == c.log.last && len(p.inflight.appends) > 0 {
				return
			}
			if len(p.inflight.appends) == 0 {
				p.progressAt = c.now
			}
			p.inflight.add(last, c.log.sizes.between(prev, last), c.now)
			p.next = last + 1
			c.sendAppend(p, c.log.id(prev), c.log.id(last))
		}
	}
}

func (c *Core) sendAppend(p *peer, prev, last EntryID) {
	commit := min(c.commit, last.Index)
	p.sentCommit = max(p.sentCommit, commit)
	c.send(Message{Type: MsgAppend, To: p.ID, Prev: prev, Last: last, Commit: commit})
}

// handlePeerResponse handles a response to an append or a heartbeat in the current term.
func (c *Core) handlePeerResponse(m *Message) error {
	p := c.peer(m.From)
	if c.role != Leader || p == nil {
		if c.check != nil {
			c.handleNewcomerResponse(m)
		}
		return nil // this node no longer leads, or the peer was removed
	}
	switch {
	case m.Type == MsgHeartbeatResp:
		return c.handleHeartbeatResp(p, m)
	case m.Reject:
		p.lastContact = c.now
		c.handleAppendRejected(p, m)
		return nil
	}
	return c.handleAppendAccepted(p, m)
}

// handleAppendAccepted handles a peer's report that it has durably stored the log up to m.Last.
func (c *Core) handleAppendAccepted(p *peer, m *Message) error {
	if m.Last.Index > c.log.last || m.Last.Index >= c.log.base.Index && !c.log.has(m.Last) {
		return protocolError(m, "it acknowledges %s, which is not in the log that ends with %s", m.Last, c.log.lastID())
	}
	p.lastContact = c.now
	if m.Last.Index > p.match {
		p.match, p.progressAt, p.resendAfter = m.Last.Index, c.now, c.cfg.ElectionTimeout/2
		p.matchTerm = m.Last.Term
		p.noteFlush(c.now)
		p.inflight.acked(p.match)
		p.next = max(p.next, p.match+1)
	}
	if p.state == Probe || p.state == Snapshot && p.match >= c.log.base.Index {
		p.replicate()
	}
	c.advanceCommit()
	c.sendTransfer(p)
	return nil
}

// handleAppendRejected handles a peer's report that it lacks m.Prev. m.Hint is an entry that the
// peer may have in common with the leader.
func (c *Core) handleAppendRejected(p *peer, m *Message) {
	stale := m.Prev.Index <= p.match || p.state == Snapshot || p.state == Probe && m.Prev.Index != p.next-1
	if stale || m.Prev.Index > c.log.last {
		return
	}
	if p.state == Replicate {
		// A peer that keeps dropping entries, as with a full disk, is sent them less and less often.
		p.resendAfter = min(2*p.resendAfter, 16*c.cfg.ElectionTimeout)
	}
	p.probe(c.lastCommonIndex(p, m.Hint, m.Prev.Index-1)+1, false)
}

// lastCommonIndex is the last entry, at or below both limit and hint, that the peer may have, too.
// The hint is an entry of the peer. Up to it the peer has no entry of a higher term, so the leader
// skips its own entries of higher terms. Below the base the leader doesn't know the terms. The
// result is then below the base, and the peer is sent a snapshot.
func (c *Core) lastCommonIndex(p *peer, hint EntryID, limit Index) Index {
	i := min(hint.Index, limit)
	if i < c.log.base.Index {
		return max(i, p.match)
	}
	id, ok := c.log.findConflictByTerm(i, hint.Term)
	if !ok {
		return max(c.log.base.Index-1, p.match)
	}
	return max(id.Index, p.match)
}

// handleHeartbeatResp confirms rounds and detects lost appends.
func (c *Core) handleHeartbeatResp(p *peer, m *Message) error {
	if m.Round > c.round {
		return protocolError(m, "it answers round %d; the latest is %d", m.Round, c.round)
	}
	p.lastContact = c.now
	p.roundTrip = min(max(c.now.Sub(m.SentAt), 0), c.cfg.ElectionTimeout)
	c.handlePeerSpace(p, m.Reject)
	c.noteWilling(p, m.Commit == volunteersToLead)
	p.declines = m.Commit == declinesLeadership
	if p.declines {
		p.declinedAt = c.now
	}
	if m.Round > p.ackedRound {
		p.ackedRound = m.Round
		c.confirmReads()
	}
	if m.Lease > 0 {
		c.handleLeasePromise(p, m)
	}
	if m.Quiet {
		c.handleQuietPeer(p, m)
	}
	if m.Force {
		c.resetMatch(p, m.Last)
	}
	if m.Last.Index != p.reportedLast {
		p.reportedLast, p.progressAt = m.Last.Index, c.now
	}
	switch {
	case p.state == Probe:
		p.paused = false
		if p.next <= c.log.base.Index && c.log.has(m.Last) {
			p.next = m.Last.Index + 1 // Only its acknowledgements were lost, so it needs no snapshot.
		}
	case p.state == Replicate && len(p.inflight.appends) > 0 && c.now.Sub(p.progressAt) >= p.resendAfter:
		p.progressAt = c.now
		c.checkDelivery(p)
	}
	c.sendTransfer(p)
	return nil
}

// checkDelivery finds out whether unacknowledged appends are lost or only slow. An empty append follows them, which
// the peer rejects if it has missed any. Sending the entries again would multiply the traffic on a slow link.
func (c *Core) checkDelivery(p *peer) {
	if p.next <= c.log.base.Index {
		c.requestSnapshot(p) // It will need one even if the appends arrive.
		return
	}
	last := c.log.id(p.next - 1)
	c.sendAppend(p, last, last)
}

// peer returns the peer with the given ID, or nil. This node is not its own peer.
func (c *Core) peer(id NodeID) *peer {
	i, ok := slices.BinarySearchFunc(c.peers, id, func(p *peer, id NodeID) int {
		switch {
		case p.ID < id:
			return -1
		case p.ID > id:
			return 1
		}
		return 0
	})
	if !ok {
		return nil
	}
	return c.peers[i]
}
