package raft

// readTimeouts is for how many ElectionTimeouts a follower waits for a read index. The answer takes up to two round
// trips, and a group works as long as one round trip is shorter than an ElectionTimeout.
const readTimeouts = 3

// forwardedReads are a follower's reads that wait for its leader.
type forwardedReads struct {
	// waiting are the reads that join the next round.
	waiting []ReadID
	// rounds are those in progress, oldest first.
	rounds []forwardRound
	// counter numbers the rounds of this run. A number is never used again (etcd#20418).
	counter uint64
}

// forwardRound is a read round that was requested from the leader.
type forwardRound struct {
	id ReadID
	// since is the time of the first request, and sentAt that of the latest.
	since, sentAt Monotonic
	ids           []ReadID
}

func (f *forwardedReads) idle() bool { return len(f.waiting) == 0 && len(f.rounds) == 0 }

func (f *forwardedReads) count() int {
	n := len(f.waiting)
	for _, round := range f.rounds {
		n += len(round.ids)
	}
	return n
}

// ForwardRead requests an index at which this replica may serve a linearizable read. It works on
// leaders, followers and learners. On a leader it is the same as ReadIndex. Any other member asks
// the leader, which first confirms its leadership with a round of heartbeats unless the two are a
// quorum. Several reads can share one round. The id must be unique; see ReadID.
//
// The index appears in Output.Reads. Serve the read once the entry at that index is applied. The
// read fails if the leader changes, refuses the request, or does not respond within three
// ElectionTimeouts. The id then appears in Output.ReadsFailed.
//
// ForwardRead returns a *NotLeaderError if no leader is known or this node is not a member. It
// returns ErrBusy if 65,536 reads are pending.
func (c *Core) ForwardRead(id ReadID) error {
	switch {
	case c.role == Leader:
		return c.ReadIndex(id)
	case c.leader == None || c.self.ID == None:
		return &NotLeaderError{Leader: c.leader}
	case c.forwardedReads.count() >= maxReads:
		return ErrBusy
	}
	c.recordActivity()
	c.forwardedReads.waiting = append(c.forwardedReads.waiting, id)
	return nil
}

// forwardWaitingReads requests a round from the leader for the waiting reads, unless the maximum
// number of rounds is in progress.
func (c *Core) forwardWaitingReads() {
	f := &c.forwardedReads
	if len(f.waiting) == 0 || len(f.rounds) >= maxReadRounds {
		return
	}
	f.counter++
	id := ReadID{Boot: c.cfg.Boot, Counter: f.counter}
	f.rounds = append(f.rounds, forwardRound{id: id, since: c.now, ids: f.waiting})
	f.waiting = nil
	c.requestRound(&f.rounds[len(f.rounds)-1])
}

// requestRound asks the leader for a read round. A repeated request keeps its id, because the answer to the first
// may only be slow. Any of the answers will do: no read joins a round after its first request.
func (c *Core) requestRound(round *forwardRound) {
	round.sentAt = c.now
	c.send(Message{Type: MsgReadIndex, To: c.leader, Read: round.id})
}

// tickForwardedReads repeats unanswered requests, and fails those that the leader has not answered
// in time.
func (c *Core) tickForwardedReads() {
	f := &c.forwardedReads
	for len(f.rounds) > 0 && c.now.Sub(f.rounds[0].since) >= readTimeouts*c.cfg.ElectionTimeout {
		c.endForwardedRound(0)
	}
	for i := range f.rounds {
		if c.now.Sub(f.rounds[i].sentAt) >= 2*c.cfg.HeartbeatInterval {
			c.requestRound(&f.rounds[i])
		}
	}
}

// endForwardedRound removes a round, and fails its reads unless they have been answered.
func (c *Core) endForwardedRound(i int) {
	f := &c.forwardedReads
	c.out.ReadsFailed = append(c.out.ReadsFailed, f.rounds[i].ids...)
	last := len(f.rounds) - 1
	copy(f.rounds[i:], f.rounds[i+1:])
	f.rounds[last] = forwardRound{}
	f.rounds = f.rounds[:last]
}

// failForwardedReads fails all reads that wait for a leader that no longer leads.
func (c *Core) failForwardedReads() {
	for len(c.forwardedReads.rounds) > 0 {
		c.endForwardedRound(0)
	}
	c.out.ReadsFailed = append(c.out.ReadsFailed, c.forwardedReads.waiting...)
	c.forwardedReads.waiting = nil
}

// handleReadIndex answers a member's request, or starts a read round for it. A replica that isn't the
// leader refuses at once, and so does a leader when a non-member asks.
func (c *Core) handleReadIndex(m *Message) {
	if c.role != Leader || c.peer(m.From) == nil || c.pendingReads.count() >= maxReads {
		c.send(Message{Type: MsgReadIndexResp, To: m.From, Read: m.Read, Reject: true})
		return
	}
	if c.commit >= c.termStart && c.isQuorumWith(m.From) {
		// The member sent the request in this term, after its reads began. So the request confirms the
		// leadership for those reads, as a response to a heartbeat would.
		c.send(Message{Type: MsgReadIndexResp, To: m.From, Read: m.Read, Commit: c.commit})
		return
	}
	c.pendingReads.waiting = append(c.pendingReads.waiting, pendingRead{id: m.Read, from: m.From})
}

// isQuorumWith reports whether this replica and one other member are a quorum.
func (c *Core) isQuorumWith(id NodeID) bool {
	counts := func(p *peer) uint64 {
		if p.ID == id {
			return 1
		}
		return 0
	}
	return c.quorumValue(1, counts) == 1
}

// handleReadIndexResp handles the leader's response. A response to a finished round, or to one
// from before a restart, is ignored.
func (c *Core) handleReadIndexResp(m *Message) {
	for i, round := range c.forwardedReads.rounds {
		if round.id != m.Read || m.From != c.leader {
			continue
		}
		if !m.Reject {
			for _, id := range round.ids {
				c.out.Reads = append(c.out.Reads, Read{ID: id, Index: m.Commit})
			}
			c.forwardedReads.rounds[i].ids = nil
		}
		c.endForwardedRound(i)
		return
	}
}
