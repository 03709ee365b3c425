package raft

import "time"

// disk is the state of this replica's disk, as seen from the time between an output and its Synced.
type disk struct {
	// reportedStalled is true if the caller has reported a stall with DiskStalled.
	reportedStalled bool
	// lastToPersist is the latest output with something to persist, lastPersisted the latest durable
	// one.
	lastToPersist, lastPersisted uint64
	// progressAt is when an output last became durable, or when the first output after that was taken,
	// whichever is later.
	progressAt Monotonic
	// lastState is the latest output with a hard state, which was taken at stateTakenAt. By votesDueAt, disks as slow
	// as this one have flushed their votes.
	lastState                uint64
	stateTakenAt, votesDueAt Monotonic
	// prolongUntil ends every wait for the other voters' flushes in this term; see noteFutileCampaign.
	prolongUntil Monotonic
	// noSpace is true if the caller has reported a full disk, at noSpaceSince.
	noSpace      bool
	noSpaceSince Monotonic
}

// leadership is the state of a leader apart from its peers.
type leadership struct {
	// commitMovedAt is when the commit index last rose, or when the first entry after that was
	// appended, whichever is later.
	commitMovedAt Monotonic
	// commitTimeout is how long the commit index may fail to advance. It doubles from term to term
	// while nothing is committed at all.
	commitTimeout time.Duration
	// fixedTimeout is true if the caller has set Config.CommitTimeout, which slow disks then don't extend.
	fixedTimeout bool
	// since is when leadership began, or when it was last offered to a preferred voter.
	since Monotonic
	// nextHandOver is the earliest time at which a leader whose disk stalls, is full or has lost an
	// entry tries the next successor.
	nextHandOver Monotonic
}

// DiskStalled tells the core whether this replica's disk is stalled. A stalled leader tries to
// transfer leadership to an up-to-date voter. A stalled replica declines leadership transfers and
// waits an extra [Config.ElectionTimeout] before it starts an election.
//
// The core also detects stalls itself. While an [Output] is waiting to be flushed, the disk counts
// as stalled if no output becomes durable ([Core.Synced]) for [Config.StallTimeout].
func (c *Core) DiskStalled(stalled bool) {
	if stalled == c.disk.reportedStalled {
		return
	}
	c.disk.reportedStalled = stalled
	if c.role == Leader { // if a quiet follower woke up, it would miss its leader's heartbeats
		c.recordActivity()
	} else if c.volunteer.willing && !stalled {
		c.Wake() // The leader may now hand over to it.
	}
}

// stalled reports whether this replica's disk does not keep up. Just after a pause of the process
// only what the caller has reported counts.
func (c *Core) stalled() bool {
	return c.disk.reportedStalled ||
		(c.disk.lastToPersist > c.disk.lastPersisted && c.now >= c.graceUntil &&
			c.now.Sub(c.disk.progressAt) >= c.cfg.StallTimeout)
}

// outputTaken notes that an output with something to persist was taken.
func (d *disk) outputTaken(seq uint64, now Monotonic) {
	if d.lastToPersist <= d.lastPersisted {
		d.progressAt = now
	}
	d.lastToPersist = seq
}

// persisted notes that outputs became durable.
func (d *disk) persisted(seq uint64, now Monotonic) {
	if d.lastPersisted < d.lastState && d.lastState <= seq {
		d.noteStateDurable(now)
	}
	if seq > d.lastPersisted {
		d.lastPersisted, d.progressAt = seq, now
	}
}

// commitStalled reports whether entries have been pending for too long without any being committed.
// Heartbeats may still get through. A sole voter is exempt, as it has no successor.
func (c *Core) commitStalled() bool {
	if first := c.activeConfiguration().ID; first.Term == c.timeline && first.Index > c.commit {
		return false // The other voters of a restored group are still fetching all its data.
	}
	if c.commit == c.log.last || c.now < c.graceUntil || c.onlyVoter() {
		return false
	}
	return c.now.Sub(c.leadership.commitMovedAt) >= c.leadership.commitTimeout && !c.quorumReceives()
}

// Receiving tells a leader that a peer has just received more of the bytes that this node has sent it. The bytes
// may be a part of a message or snapshot, or belong to another group that shares the connection.
//
// Call it several times in each [Config.CommitTimeout] while that is true. The leader then does not step down just
// because an append or a snapshot takes long to arrive, which would restart the transfer.
//
// Receiving is exported for LedgerKV's own packages. Applications don't need it.
func (c *Core) Receiving(id NodeID) {
	p := c.peer(id)
	if c.role != Leader || p == nil {
		return
	}
	// An append that has arrived and is not acknowledged does not wait for the link.
	inTransit := len(p.inflight.appends) > 0 && p.reportedLast < p.inflight.appends[0].last
	if p.state == Probe && p.match == 0 {
		// A term's first probe can wait behind all that this node has sent in an earlier term.
		inTransit = !p.declines && !p.noSpace
	}
	if inTransit || p.state == Snapshot {
		p.receivedAt = c.now
		p.receives = true
	}
}

// quorumReceives reports whether each member of a quorum either has the next entry to commit, or is receiving it.
func (c *Core) quorumReceives() bool {
	next := max(c.commit+1, c.termStart)
	var self uint64
	if c.synced >= next {
		self = 1
	}
	return c.quorumValue(self, func(p *peer) uint64 {
		if p.match >= next || (p.receives && c.now.Sub(p.receivedAt) < c.leadership.commitTimeout) {
			return 1
		}
		return 0
	}) == 1
}

// stepDownStalled steps down because nothing is committed, and leaves the next election to others.
func (c *Core) stepDownStalled() {
	c.leadership.commitTimeout = min(2*c.leadership.commitTimeout, 8*c.cfg.CommitTimeout)
	c.stepDownAndTransfer("nothing could be committed")
	c.electionDeadline = c.electionDeadline.Add(c.cfg.ElectionTimeout)
}

// Unreadable tells the core that the next entry to send to the given peer cannot be read from disk.
// Set haveSnapshot if this replica has a snapshot that covers the unreadable entry.
//
// The leader tries to transfer leadership to an up-to-date voter, which can probably read its own
// copy of the entry. If no leadership transfer is in progress and none can start, the leader falls
// back to sending the peer a snapshot. That fallback requires haveSnapshot to be true and
// Config.LogOnly to be false. If the leader sends no snapshot, it resumes replication after the
// peer's next response. Unreadable does nothing unless this replica is the leader.
func (c *Core) Unreadable(to NodeID, haveSnapshot bool) {
	p := c.peer(to)
	if c.role != Leader || p == nil || p.state == Snapshot {
		return
	}
	c.recordActivity()
	p.probe(p.match+1, true)
	next := c.bestSuccessor(p)
	switch {
	case c.transfer.target != None:
	case next != nil && c.mayLead(next) && c.now >= c.leadership.nextHandOver:
		c.leadership.nextHandOver = c.now.Add(c.cfg.ElectionTimeout + c.cfg.StallTimeout)
		c.beginTransfer(next)
	case haveSnapshot && !c.cfg.LogOnly:
		c.requestSnapshot(p)
	}
}

// handOverToHealthier transfers leadership because this replica's disk is stalled or full.
func (c *Core) handOverToHealthier() {
	if c.transfer.target != None || c.now < c.leadership.nextHandOver {
		return
	}
	next := c.bestSuccessor(nil)
	if !c.wouldDoBetter(next) {
		next = c.bestSuccessor(next)
	}
	if !c.wouldDoBetter(next) {
		return
	}
	c.leadership.nextHandOver = c.now.Add(c.cfg.ElectionTimeout + c.cfg.StallTimeout)
	c.beginTransfer(next)
}
