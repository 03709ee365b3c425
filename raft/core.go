package raft

import (
	"errors"
	"fmt"
)

const (
	// maxTerm and maxIndex limit the values in a message, so that adding to them can't overflow.
	maxTerm  = Term(1) << 62
	maxIndex = Index(1) << 62
)

// ownVote is the state of a candidate's vote for itself. It counts once it is durable.
type ownVote uint8

const (
	noVote       ownVote = iota
	voteCast             // the output that holds it has not been taken yet
	voteFlushing         // it has been taken; see ownVoteSeq
	voteDurable          // it counts
)

// Core runs the Raft protocol for one replica of one group. It is not safe for concurrent use. No
// method blocks.
type Core struct {
	cfg    Config
	random random
	// now is the time of the latest Tick; started is set by the first one.
	now     Monotonic
	started bool

	// term, vote, voteFloor and votesLost are the hard state.
	term             Term
	vote             NodeID
	voteFloor        EntryID
	votesLost        bool
	hardStateChanged bool
	// query is in progress while votesLost is set.
	query stateQuery

	role   Role
	leader NodeID
	// termLeader is the leader seen in this term, kept when contact with it is lost (law 1).
	termLeader NodeID
	// leaderConnected is true if the leader was heard at leaderContact, and its connection has not
	// broken since.
	leaderConnected bool
	leaderContact   Monotonic
	// electionDeadline is when a replica that is not the leader starts an election.
	electionDeadline Monotonic
	// After a pause of this process, missing answers don't count against any peer until graceUntil.
	graceUntil Monotonic
	// voteRequest is the latest request for votes or pre-votes, which was first sent at votesRequestedAt.
	voteRequest      Message
	votesRequestedAt Monotonic
	ownVote          ownVote
	// yieldedTerm is the last term for which this replica has left the election to another node.
	yieldedTerm Term
	// ownVoteSeq is the output that carries the candidate's vote for itself.
	ownVoteSeq uint64

	// base is where the ledger begins; log.base is its ID.
	base            Base
	log             entryLog
	commit, applied Index
	// synced is the last entry known to be durable. unsynced records how far each pending output
	// will advance it.
	synced   Index
	unsynced []syncPoint

	// configurations holds the one at or below the base, then those above it. The last one is
	// active, whether or not it is committed.
	configurations       []ConfigurationEntry
	configurationChanged bool
	// timeline is the term below which configurations are ignored; see EnterTimeline.
	timeline Term
	// asyncFrom is the first of the trailing entries that came from ProposeAsync, whose commit no
	// caller waits for. It is 0 if there are none.
	asyncFrom Index
	// self and peers are the members of the active configuration. self is the zero Member if this
	// node is not a member.
	self  Member
	peers []*peer
	// priorityRank is the number of voters with a higher priority.
	priorityRank int

	votePromise votePromise
	quiescence  quiescence
	// removed is true if a committed configuration excludes this node, and no leader has made
	// contact since.
	removed bool
	// Until voteNeededUntil this replica may campaign although it is a learner by its own log; see
	// noteVoteNeeded.
	voteNeededUntil Monotonic

	// forwardedReads are a follower's reads that wait for its leader.
	forwardedReads forwardedReads
	// disk is the state of this replica's own disk.
	disk      disk
	volunteer volunteer
	// leaderBase is the highest base that a leader has named in a heartbeat.
	leaderBase Index
	// stepDownReason says why this replica last gave up leadership.
	stepDownReason string

	// The fields from here to scratch are used by a leader only.

	// termStart is the first entry of the leader's term.
	termStart Index
	// round is the latest heartbeat round. The next one begins at heartbeatDue or earlier.
	round        uint64
	heartbeatDue Monotonic
	pendingReads pendingReads
	transfer     transfer
	leadership   leadership
	preference   preference
	// check is the check of a membership change that is under way, or nil.
	check *changeCheck
	// leaseDroppedIn is the round in which the leader last gave up its lease. Only promises of later
	// rounds count.
	leaseDroppedIn uint64
	// scratch is reused by quorum arithmetic.
	scratch []uint64

	// installing is the base of the snapshot being installed.
	installing *Base

	// out is the next output. seq is the number of the last output taken, and lastSoftState its soft
	// state. lastHandedOut is the last entry of the log that the caller already has; those above it
	// are in out.Append.
	out           Output
	seq           uint64
	lastSoftState softState
	lastHandedOut Index
}

// New returns a core that resumes from the replica's durable state, given in the argument "at". New
// fails if cfg is invalid or the state is inconsistent. The core retains at.Base.Configuration and
// at.Configurations, which must not be modified.
func New(cfg Config, at Restart) (*Core, error) {
	if err := errors.Join(cfg.Validate(), at.validate()); err != nil {
		return nil, err
	}
	c := &Core{
		cfg: cfg.withDefaults(), random: newRandom(cfg.Seed, cfg.Boot, cfg.ID),
		term: at.State.Term, vote: at.State.Vote,
		commit: at.Commit, applied: at.Base.ID.Index, synced: at.Last.Index, lastHandedOut: at.Last.Index,
		base: at.Base, log: entryLog{base: at.Base.ID, last: at.Last.Index, runs: append([]EntryID(nil), at.Terms...)},
		voteNeededUntil: distantPast, voteFloor: at.State.VoteFloor, votesLost: at.State.VotesLost,
	}
	c.votePromise.inStartup = c.cfg.LeaseDuration > 0
	c.leadership.commitTimeout, c.preference.delay = c.cfg.CommitTimeout, c.cfg.PreferenceDelay
	c.leadership.nextHandOver = distantPast // a clock may read below zero
	c.disk.votesDueAt = distantPast
	c.leadership.fixedTimeout = cfg.CommitTimeout != 0
	c.log.sizes.seed(at.Base, at.Last.Index, at.Waypoints)
	c.configurations = append(c.configurations, ConfigurationEntry{ID: at.Base.ID, Configuration: at.Base.Configuration})
	c.configurations = append(c.configurations, at.Configurations...)
	c.switchConfiguration()
	c.clearReachedFloor()
	if c.votesLost {
		c.beginStateQuery()
	}
	c.lastSoftState = c.softState()
	return c, nil
}

// validate reports all inconsistencies in the state.
func (at *Restart) validate() error {
	var errs []error
	fault := func(bad bool, format string, args ...any) {
		if bad {
			errs = append(errs, fmt.Errorf("raft: restart state: "+format, args...))
		}
	}
	base := at.Base.ID
	fault(at.State.Term < at.Last.Term, "the term %d is below the last entry %s; expected at least its term",
		at.State.Term, at.Last)
	fault(at.State.Term > maxTerm || at.Last.Index > maxIndex,
		"term %d or last entry %s is out of range", at.State.Term, at.Last)
	floor := at.State.VoteFloor
	fault(floor.Term > maxTerm || floor.Index > maxIndex, "the vote floor %s is out of range", floor)
	fault(at.State.Term == 0 && at.State.Vote != None, "there is a vote for %q in no term", string(at.State.Vote))
	fault(base.Index == 0 != (base.Term == 0), "the base is %s; expected both numbers or none to be 0", base)
	fault(at.Commit < base.Index || at.Commit > at.Last.Index,
		"the commit index %d is outside [base %s, last %s]", at.Commit, base, at.Last)
	fault(at.Last.Index < base.Index || at.Last.Index == base.Index && at.Last != base,
		"the last entry %s is before the base %s", at.Last, base)
	prev := base
	for i, run := range at.Terms {
		badFirst := i == 0 && (run.Index != base.Index+1 || run.Term < max(base.Term, 1))
		fault(badFirst || i > 0 && (run.Index <= prev.Index || run.Term <= prev.Term),
			"the run of entries that begins with %s can't follow %s", run, prev)
		prev = run
	}
	fault(prev.Term != at.Last.Term || prev.Index > at.Last.Index,
		"the last entry %s is not in the last run of entries, which begins with %s", at.Last, prev)
	fault(at.Last.Index > base.Index && len(at.Terms) == 0,
		"no run of entries between the base %s and the last entry %s", base, at.Last)
	if len(errs) == 0 {
		errs = append(errs, at.validateTables()...)
	}
	return errors.Join(errs...)
}

// validateTables checks waypoints and configurations. REQUIRES: the other fields are valid.
func (at *Restart) validateTables() (errs []error) {
	log := entryLog{base: at.Base.ID, last: at.Last.Index, runs: at.Terms}
	if err := encodable(at.Base.Configuration); err != nil {
		errs = append(errs, err)
	}
	prev := at.Base.ID.Index
	for _, e := range at.Configurations {
		if err := e.Configuration.Validate(); err != nil {
			errs = append(errs, err)
		}
		if e.ID.Index <= prev || !log.has(e.ID) {
			errs = append(errs,
				fmt.Errorf("raft: restart state: the configuration at %s is not in the log or out of order", e.ID))
		}
		prev = e.ID.Index
	}
	for i := 1; i < len(at.Waypoints); i++ {
		if w, next := at.Waypoints[i-1], at.Waypoints[i]; next.Index <= w.Index || next.End <= w.End {
			errs = append(errs,
				fmt.Errorf("raft: restart state: waypoint %+v follows %+v; expected both numbers to ascend", next, w))
		}
	}
	return errs
}

// Step processes a message from a peer. For a MsgAppend, entries must hold the entries after
// m.Prev, up to and including m.Last. For any other message, entries must be empty. The core copies
// the entries, but not their bodies. It uses the time of the latest Tick as the current time.
//
// Step fails if it detects that a correct peer would not have sent the message, or if the message
// carries an invalid configuration entry. The core discards that message, but may already have
// adopted its term. No message makes Step panic.
func (c *Core) Step(m Message, entries []Entry) error {
	if err := c.checkMessage(&m, entries); err != nil {
		return err
	}
	switch {
	case !isActivity(&m):
	case m.From == c.leader:
		c.recordActivity()
	default:
		c.Wake() // asks the leader for heartbeats, too: the sender may not know the leader
	}
	switch {
	case m.Type == MsgStateQuery:
		c.handleStateQuery(&m)
		return nil
	case c.votesLost:
		c.stepWithoutVotes(&m)
		return nil
	case m.Type == MsgStateResp:
		return nil // the query is over
	case m.Type == MsgPreVote:
		c.handlePreVote(&m)
		return nil
	case m.Type == MsgRemoved:
		c.handleRemoved(&m)
		return nil
	case m.Type == MsgWake:
		c.handleWake(&m)
		return nil
	case m.Type == MsgPreVoteResp && !m.Reject:
		c.handlePreVoteGranted(&m)
		return nil
	case m.Term < c.term:
		c.rejectOldTerm(&m)
		return nil
	case m.Term > c.term && !c.enterTerm(&m):
		return nil
	}
	switch m.Type {
	case MsgPreVoteResp, MsgVoteResp:
		c.handleVoteResp(&m)
	case MsgVote:
		c.handleVote(&m)
	case MsgAppendResp, MsgHeartbeatResp:
		return c.handlePeerResponse(&m)
	case MsgReadIndex:
		c.handleReadIndex(&m)
	case MsgReadIndexResp:
		c.handleReadIndexResp(&m)
	case MsgTransfer:
		if m.Reject {
			c.handleTransferDeclined(&m)
			return nil
		}
		return c.handleLeaderMessage(&m, entries)
	default:
		return c.handleLeaderMessage(&m, entries)
	}
	return nil
}

// checkMessage rejects messages that are invalid regardless of the log's contents.
func (c *Core) checkMessage(m *Message, entries []Entry) error {
	// A replica that has seen no term yet may refuse a vote, and take part in a state query.
	needsTerm := !(m.Reject && (m.Type == MsgPreVoteResp || m.Type == MsgVoteResp)) && m.Type < MsgStateQuery
	switch {
	case !m.Type.Valid():
		return protocolError(m, "the type is not known")
	case m.To != c.cfg.ID || m.From == c.cfg.ID || m.From.Validate() != nil:
		return protocolError(m, "it goes to %q; expected %q, from another node", string(m.To), string(c.cfg.ID))
	case m.Term == 0 && needsTerm || m.Term > maxTerm || max(m.Prev.Term, m.Last.Term, m.Hint.Term) > m.Term:
		return protocolError(m, "it names a term above its own term %d, or that is out of range", m.Term)
	case max(m.Prev.Index, m.Last.Index, m.Hint.Index, m.Commit) > maxIndex:
		return protocolError(m, "an index is out of range")
	case m.Type != MsgAppend && len(entries) > 0:
		return protocolError(m, "it has %d entries; only an append carries any", len(entries))
	case m.Type == MsgSnapshot && m.Image == nil:
		return protocolError(m, "it describes no snapshot")
	case m.Type == MsgStateResp && m.Image == nil:
		return protocolError(m, "it names no voters")
	}
	return nil
}

// enterTerm handles a message with a higher term. It returns false if the message is rejected.
// Otherwise this replica has entered the term, and the caller continues to process the message.
func (c *Core) enterTerm(m *Message) bool {
	if m.Type == MsgVote && (!m.Force && c.hasActiveLeader() || c.mustWithholdVote(m.Term, m.Force, m.Round)) {
		// An active leader, or a vote promised to it, makes this election unnecessary (Raft thesis
		// §4.2.3). The leader learns of the candidate's higher term when the candidate next answers it.
		c.send(Message{Type: MsgVoteResp, To: m.From, Reject: true})
		return false
	}
	c.recordActivity() // the leader may be lost here, and a replica without a leader must not be quiet
	c.becomeFollower(m.Term, None, "a higher term")
	return true
}

// rejectOldTerm tells a sender in a lower term about the current one. Otherwise a node that came
// back with a higher term would ignore its leader forever, and the leader would never learn why
// (openraft#1796).
func (c *Core) rejectOldTerm(m *Message) {
	switch m.Type {
	case MsgVote:
		c.send(Message{Type: MsgVoteResp, To: m.From, Reject: true})
	case MsgHeartbeat:
		c.send(Message{Type: MsgHeartbeatResp, To: m.From, Reject: true})
	case MsgReadIndex:
		c.send(Message{Type: MsgReadIndexResp, To: m.From, Read: m.Read, Reject: true})
	case MsgAppend, MsgSnapshot, MsgTransfer, MsgWake:
		c.send(Message{Type: MsgAppendResp, To: m.From, Reject: true})
	}
}

// becomeFollower makes this replica a follower in term, which may be the current one.
func (c *Core) becomeFollower(term Term, leader NodeID, why string) {
	c.assert(term >= c.term, "law 6: the term never goes back")
	if term > c.term {
		c.term, c.vote, c.termLeader, c.hardStateChanged = term, None, None, true
	}
	// Forwarded reads wait for the leader of one term. They fail even if it leads the next one, too.
	if leader != c.leader || c.termLeader == None {
		c.failForwardedReads()
	}
	if c.role == Leader {
		c.clearLeaderState(why)
	}
	c.leader, c.leaderConnected, c.leaderContact, c.ownVote = leader, leader != None, c.now, noVote
	if c.role != Follower || leader != None {
		c.role = Follower
		c.resetElectionTimer()
	}
	if leader != None {
		c.termLeader, c.removed, c.voteNeededUntil = leader, false, distantPast
	}
}

// clearLeaderState discards the state that only a leader has.
func (c *Core) clearLeaderState(why string) {
	c.stepDownReason = why
	c.failReads()
	c.transfer = transfer{}
	c.check = nil
	for _, p := range c.peers {
		p.inflight = inflight{}
	}
}
