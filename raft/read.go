package raft

import "slices"

const (
	// maxReads limits the number of pending reads.
	maxReads = 1 << 16
	// maxReadRounds bounds the rounds in progress that reads wait for. Later reads wait and share the
	// next round.
	maxReadRounds = 64
)

// pendingReads are the reads that a leader has not answered yet.
type pendingReads struct {
	// waiting are the reads that join the next round.
	waiting []pendingRead
	// rounds are those in progress, oldest first.
	rounds []readRound
}

// readRound is a heartbeat round and the reads that arrived before it began. index is the commit
// index when it began.
type readRound struct {
	round uint64
	index Index
	reads []pendingRead
}

// pendingRead is a read of this node (from is None), or a follower's request for a round.
type pendingRead struct {
	id   ReadID
	from NodeID
}

func (r *pendingReads) idle() bool { return len(r.waiting) == 0 && len(r.rounds) == 0 }

func (r *pendingReads) count() int {
	n := len(r.waiting)
	for _, round := range r.rounds {
		n += len(round.reads)
	}
	return n
}

// ReadIndex requests an index at which a linearizable read may be served (Raft thesis §6.4). The id
// must be unique; see ReadID.
//
// The index appears in Output.Reads once a quorum has responded to a heartbeat round that began
// after this call. If leadership is lost first, the id appears in Output.ReadsFailed. Several reads
// can share one round. Reads also wait until the leader has committed an entry in its term.
// ReadIndex returns a *NotLeaderError if this replica is not the leader. It returns ErrBusy if
// 65,536 reads are pending.
func (c *Core) ReadIndex(id ReadID) error {
	if c.role != Leader {
		return &NotLeaderError{Leader: c.leader}
	}
	if c.pendingReads.count() >= maxReads {
		return ErrBusy
	}
	c.recordActivity()
	c.pendingReads.waiting = append(c.pendingReads.waiting, pendingRead{id: id})
	return nil
}

// LeadsAlone reports whether this replica is the leader, is the only voter, and has committed an
// entry in its term. Such a leader is a quorum by itself, so a linearizable read may be served at
// the commit index.
//
// To serve reads on other goroutines, you may share the result of LeadsAlone and the commit index
// with those goroutines. Update both values after each call of [Core.Output], before you send the
// output's messages.
func (c *Core) LeadsAlone() bool {
	return c.role == Leader && c.commit >= c.termStart && c.self.Voter &&
		!slices.ContainsFunc(c.peers, func(p *peer) bool { return p.votes() })
}

// startWaitingReads begins a round for the waiting reads, unless the maximum number of rounds is in
// progress.
func (c *Core) startWaitingReads() {
	if len(c.pendingReads.waiting) > 0 && c.commit >= c.termStart && len(c.pendingReads.rounds) < maxReadRounds {
		c.beginRound()
	}
}

// beginRound sends a heartbeat to every peer. Waiting reads join the round if reads may be served
// in this term already.
func (c *Core) beginRound() {
	c.round++
	c.heartbeatDue = c.now.Add(c.cfg.HeartbeatInterval)
	if r := &c.pendingReads; len(r.waiting) > 0 && c.commit >= c.termStart {
		r.rounds = append(r.rounds, readRound{round: c.round, index: c.commit, reads: r.waiting})
		r.waiting = nil
	}
	for _, p := range c.peers {
		c.heartbeat(p)
	}
	c.confirmReads()
}

// heartbeat sends a heartbeat of the latest round. The commit index in it is never above what the
// peer is known to hold; Hint tells a peer that lags how much is committed. A peer without space is
// told the base (LeaderBase).
func (c *Core) heartbeat(p *peer) {
	commit := min(c.commit, p.match)
	p.sentCommit = max(p.sentCommit, commit)
	lease := c.cfg.LeaseDuration
	if c.transfer.requested {
		lease = 0
	}
	m := Message{
		Type: MsgHeartbeat, To: p.ID, Commit: commit, Round: c.round, SentAt: c.now, Lease: lease,
		Quiet: c.quiescence.announced,
	}
	m.Last = c.sharedCommit(p)
	if p.noSpace {
		m.Prev = c.log.base
	}
	if commit < c.commit {
		m.Hint = c.log.id(c.commit)
	}
	c.send(m)
}

// confirmReads serves the reads of every round that a quorum has answered. A response to a later
// round also confirms the earlier ones, because it was sent after they began.
func (c *Core) confirmReads() {
	r := &c.pendingReads
	if len(r.rounds) == 0 {
		return
	}
	confirmed := c.quorumValue(c.round, func(p *peer) uint64 { return p.ackedRound })
	n := 0
	for n < len(r.rounds) && r.rounds[n].round <= confirmed {
		for _, read := range r.rounds[n].reads {
			if read.from == None {
				c.out.Reads = append(c.out.Reads, Read{ID: read.id, Index: r.rounds[n].index})
				continue
			}
			c.send(Message{Type: MsgReadIndexResp, To: read.from, Read: read.id, Commit: r.rounds[n].index})
		}
		n++
	}
	rest := copy(r.rounds, r.rounds[n:])
	clear(r.rounds[rest:])
	r.rounds = r.rounds[:rest]
}

// failReads fails every read: a deposed leader no longer knows the latest commit index.
func (c *Core) failReads() {
	for _, round := range append(c.pendingReads.rounds, readRound{reads: c.pendingReads.waiting}) {
		for _, read := range round.reads {
			if read.from == None {
				c.out.ReadsFailed = append(c.out.ReadsFailed, read.id)
				continue
			}
			c.send(Message{Type: MsgReadIndexResp, To: read.from, Read: read.id, Reject: true})
		}
	}
	c.pendingReads = pendingReads{}
}
