package raft

// Status is a core's state, for display. It shares no memory with the core.
type Status struct {
	ID     NodeID
	Role   Role
	Leader NodeID
	State  HardState
	Base   EntryID
	Last   EntryID
	// Synced is the index of the last entry that is known to be durable on this replica.
	Synced  Index
	Commit  Index
	Applied Index
	// TermStart is the index of the first entry of the leader's term. It is 0 unless Role is Leader.
	TermStart Index
	// Uncommitted is the estimated size in bytes of the entries above the commit index.
	Uncommitted   uint64
	Configuration ConfigurationEntry
	// Transfer is the target of the leadership transfer in progress, or None.
	Transfer NodeID
	// Installing is zero unless a snapshot is being installed. During an installation, it is the last
	// entry that the snapshot covers.
	Installing EntryID
	// Reads is the number of reads that are waiting for a read index (see [Core.ReadIndex]). A
	// leader counts its own reads, plus one for each pending request from another replica
	// (MsgReadIndex). Any other replica counts its ForwardRead calls that are waiting for the
	// leader's response.
	Reads int
	// StepDown is the reason why this replica last gave up leadership. It is empty if the replica
	// has not given up leadership since the core was created.
	StepDown string
	// Stalled is true if the replica's disk is stalled, as reported by DiskStalled or detected by
	// the core.
	Stalled bool
	// Full is true if the replica has no disk space for entries, as reported by DiskFull.
	Full bool
	// Quiet is true if the replica has stopped its timers because the group is idle. Removed is
	// true if the replica has learned of its removal from the group; see [Output.Removed].
	Quiet, Removed bool
	// LeaseUntil is when the leader's read lease (see [Config.LeaseDuration]) ends unless
	// heartbeats renew it. The time uses the clock passed to [Core.Tick], and is in the past if
	// this replica has no lease.
	LeaseUntil Monotonic
	// Awaited is empty unless this replica may have lost its vote (see [HardState.VotesLost]). To
	// recover, such a replica asks other nodes for their term and last entry. Awaited lists the
	// nodes whose answers are still needed.
	Awaited []NodeID
	// Peers holds the leader's view of each other member, sorted by ID. It is nil unless Role is
	// Leader.
	Peers []PeerStatus
}

// PeerStatus is a leader's view of a peer.
type PeerStatus struct {
	ID    NodeID
	State ProgressState
	// Match is the index up to which the peer's log is known to be durable and to match the
	// leader's log. Next is the index of the next entry to send to the peer.
	Match, Next Index
	// InflightMessages is the number of appends with entries that await the peer's acknowledgement.
	// InflightBytes is the estimated size of those entries.
	InflightMessages int
	InflightBytes    uint64
	// Heard is the time of the peer's last response, on the clock passed to [Core.Tick]. Heard is
	// also set to the current time when this replica becomes leader, when the peer is added to the
	// group, and when an idle group resumes its heartbeats (see [Config.QuietAfter]).
	Heard Monotonic
	// Full is true if the peer reports that it has no disk space for entries.
	Full bool
	// Volunteer is true if the peer is a voter that has caught up and is willing to lead; see [Core.Volunteer].
	Volunteer bool
}

// Configuration returns the active configuration and the ID of the entry that contains it. The
// caller must not modify the configuration's Members.
func (c *Core) Configuration() ConfigurationEntry { return *c.activeConfiguration() }

// Status returns the core's current state.
func (c *Core) Status() Status {
	s := Status{
		ID: c.cfg.ID, Role: c.publicRole(), Leader: c.leader, State: c.hardState(),
		Base: c.log.base, Last: c.log.lastID(), Synced: c.synced, Commit: c.commit, Applied: c.applied,
		Uncommitted: c.uncommitted(), Configuration: *c.activeConfiguration(), Transfer: c.transfer.target,
		Reads:    c.pendingReads.count() + c.forwardedReads.count(),
		StepDown: c.stepDownReason, Stalled: c.stalled(), Full: c.disk.noSpace,
		Quiet: c.quiescence.quiet, Removed: c.removed, LeaseUntil: c.leaseUntil(),
	}
	s.Configuration.Configuration = s.Configuration.Configuration.Clone()
	if c.installing != nil {
		s.Installing = c.installing.ID
	}
	if c.votesLost {
		s.Awaited = c.awaitedAnswers()
	}
	if c.role != Leader {
		return s
	}
	s.TermStart = c.termStart
	s.Peers = make([]PeerStatus, 0, len(c.peers))
	for _, p := range c.peers {
		s.Peers = append(s.Peers, PeerStatus{
			ID: p.ID, State: p.state, Match: p.match, Next: p.next,
			InflightMessages: len(p.inflight.appends), InflightBytes: p.inflight.bytes,
			Heard: p.lastContact, Full: p.noSpace, Volunteer: c.mayTakeOver(p),
		})
	}
	return s
}
