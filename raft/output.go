package raft

// Output is the work that a core needs its caller to perform. The caller owns everything in it,
// except that Configuration, Install and each Message.Image must not be modified.
type Output struct {
	// Seq increases by one with each output. Pass Seq to Core.Synced once the output is durable.
	Seq uint64
	// State is the hard state to persist, or nil if it has not changed.
	State *HardState
	// Truncate, if not 0, is the first index to remove from the log. Truncate before appending.
	Truncate Index
	// Append holds the entries to append to the log.
	Append []Entry
	// Send holds the messages that may be sent immediately, such as appends, heartbeats and
	// heartbeat responses.
	Send []Message
	// SendSynced holds the messages to send once this output and all earlier outputs are durable.
	// These messages are vote and pre-vote requests, their responses, MsgAppendResp and MsgStateResp.
	// Only MsgPreVote, MsgPreVoteResp and a MsgVoteResp with Reject set may be sent earlier, because
	// they promise nothing that a crash could break.
	SendSynced []Message
	// Commit is the commit index. It never decreases.
	Commit Index
	// Reads holds the results of ReadIndex and ForwardRead. Each read may be served once the entry
	// at its Index is applied. The reads in ReadsFailed must not be served, for example because
	// leadership was lost.
	Reads       []Read
	ReadsFailed []ReadID
	// Install, if not nil, is a snapshot that must replace the whole log. Perform the rest of this
	// output first, then install the snapshot and call Installed. Until that call the core accepts
	// no entries.
	Install *SnapshotMeta
	Role    Role
	Leader  NodeID
	Term    Term
	// TermStart is the index of the first entry of the leader's term. Once that entry is applied,
	// all committed entries of earlier terms have been applied too. TermStart is 0 unless Role is
	// Leader.
	TermStart Index
	// Quiet is true if this replica has stopped its timers because the group is idle; see
	// Config.QuietAfter. A quiet follower cannot detect that its leader has failed. The caller must
	// detect that failure instead. Call [Core.Unreachable] as soon as the follower is quiet and you
	// consider the leader's node dead.
	Quiet bool
	// Removed is true if this node has learned that its removal from the group is committed.
	// Removed becomes false again if a leader replicates to the node or sends it a heartbeat.
	Removed bool
	// Configuration is the active configuration and the ID of the entry that contains it. If that
	// entry has been trimmed from the log, the ID may refer to a later entry that has also been
	// trimmed. ConfigurationChanged is true in the first output, and whenever Configuration has
	// changed since the previous output.
	Configuration        ConfigurationEntry
	ConfigurationChanged bool
}

// softState is the part of each output that is not persisted. A change to it triggers an output.
type softState struct {
	commit    Index
	role      Role
	leader    NodeID
	term      Term
	termStart Index
	quiet     bool
	removed   bool
}

func (c *Core) softState() softState {
	s := softState{
		commit: c.commit, role: c.publicRole(), leader: c.leader, term: c.term, quiet: c.quiescence.quiet,
		removed: c.removed,
	}
	if c.role == Leader {
		s.termStart = c.termStart
	}
	return s
}

func (c *Core) hardState() HardState {
	return HardState{Term: c.term, Vote: c.vote, VoteFloor: c.voteFloor, VotesLost: c.votesLost}
}

// publicRole is role, but Learner for a follower without a vote.
func (c *Core) publicRole() Role {
	if c.role == Follower && !c.self.votes() {
		return Learner
	}
	return c.role
}

// HasOutput reports whether Output would return anything new.
func (c *Core) HasOutput() bool {
	c.prepare()
	o := &c.out
	return c.hardStateChanged || c.configurationChanged || o.Truncate != 0 || len(o.Append) > 0 || len(o.Send) > 0 ||
		len(o.SendSynced) > 0 || len(o.Reads) > 0 || len(o.ReadsFailed) > 0 || o.Install != nil ||
		c.softState() != c.lastSoftState
}

// Output returns the work that has accumulated since the last call. The caller must process every
// output, in order, and call Synced once the output's State, Truncate and Append are durable.
func (c *Core) Output() Output {
	c.prepare()
	c.checkInvariants()
	o := c.out
	c.out = Output{}
	c.seq++
	o.Seq = c.seq
	if c.hardStateChanged {
		o.State = new(c.hardState())
		c.disk.lastState, c.disk.stateTakenAt = c.seq, c.now
	}
	if o.State != nil || o.Truncate != 0 || len(o.Append) > 0 {
		c.disk.outputTaken(c.seq, c.now)
	}
	if o.Truncate != 0 || len(o.Append) > 0 {
		c.unsynced = append(c.unsynced, syncPoint{seq: c.seq, last: c.log.last})
	}
	if c.ownVote == voteCast {
		c.ownVote, c.ownVoteSeq = voteFlushing, c.seq
	}
	c.lastSoftState = c.softState()
	o.Commit, o.Role, o.Leader, o.Term, o.TermStart =
		c.lastSoftState.commit, c.lastSoftState.role, c.lastSoftState.leader,
		c.lastSoftState.term, c.lastSoftState.termStart
	o.Quiet, o.Removed = c.lastSoftState.quiet, c.lastSoftState.removed
	o.Configuration, o.ConfigurationChanged = *c.activeConfiguration(), c.configurationChanged
	c.hardStateChanged, c.configurationChanged = false, false
	c.lastHandedOut = c.log.last
	return o
}

// Reuse lets the core reuse the slices of a processed output in a later output. The caller must not
// use the output's slices afterwards. Calling Reuse is optional.
func (c *Core) Reuse(o *Output) {
	reuse(&c.out.Append, o.Append)
	reuse(&c.out.Send, o.Send)
	reuse(&c.out.SendSynced, o.SendSynced)
}

// maxReused is the largest capacity of a slice that is reused.
const maxReused = 4096

// reuse lets next reuse the memory of old, unless next is already allocated.
func reuse[T any](next *[]T, old []T) {
	if *next == nil && cap(old) <= maxReused {
		clear(old)
		*next = old[:0]
	}
}

// prepare does the work that is done once for each output, for everything that happened since the
// last one: a leader's configurations, appends and read rounds, and a follower's requests to its
// leader.
func (c *Core) prepare() {
	if c.role != Leader {
		c.forwardWaitingReads()
		return
	}
	c.reconfigure()
	c.startWaitingReads()
	if c.check != nil {
		c.probeNewcomers()
	}
	for _, p := range c.peers {
		c.replicateTo(p)
	}
}

// send queues a message (law 5). Vote requests, votes and acknowledgements of entries must not be
// sent before the state that they report is durable.
func (c *Core) send(m Message) {
	m.From = c.cfg.ID
	if m.Term == 0 {
		m.Term = c.term
	}
	switch m.Type {
	case MsgPreVote, MsgPreVoteResp, MsgVote, MsgVoteResp, MsgAppendResp:
		c.out.SendSynced = append(c.out.SendSynced, m)
	case MsgStateResp: // a vote floor above every durable log could never be reached
		c.out.SendSynced = append(c.out.SendSynced, m)
	default:
		if c.out.Send == nil {
			c.out.Send = make([]Message, 0, 2*len(c.peers)+1)
		}
		c.out.Send = append(c.out.Send, m)
	}
}

// appendEntries appends to the log and to the output; configurations take effect at once.
// REQUIRES: the entries follow the log's last one, and configs holds the decoded bodies of the
// KindConfig ones.
func (c *Core) appendEntries(entries []Entry, configs []Configuration) {
	c.recordActivity()
	c.asyncFrom = 0
	if c.commit == c.log.last {
		c.leadership.commitMovedAt = c.now
	}
	for i := range entries {
		e := &entries[i]
		c.assert(e.ID.Index == c.log.last+1 && e.ID.Term >= c.log.lastTerm() && e.ID.Term <= c.term,
			"the log grows by its next entry, in ascending terms")
		c.log.append(e.ID, e.Size)
		if e.Kind == KindConfig {
			c.configurations = append(c.configurations, c.configurationAt(e.ID, configs[0]))
			configs = configs[1:]
			c.switchConfiguration()
		}
	}
	c.out.Append = append(c.out.Append, entries...)
}

// truncate removes the entries [from, …) because they conflict with the leader's.
func (c *Core) truncate(from Index) {
	c.assert(from > c.commit, "law 2: a committed entry is never removed")
	c.log.truncate(from)
	kept := 0
	for kept < len(c.out.Append) && c.out.Append[kept].ID.Index < from {
		kept++
	}
	clear(c.out.Append[kept:])
	c.out.Append = c.out.Append[:kept]
	if from <= c.lastHandedOut {
		c.out.Truncate, c.lastHandedOut = from, from-1
	}
	c.truncateSyncPoints(from)
	c.undoConfigurationsFrom(from)
}

// assert panics with the core's state when an invariant is broken.
func (c *Core) assert(holds bool, invariant string) {
	if !holds {
		c.invariantBroken(invariant)
	}
}
