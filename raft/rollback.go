package raft

import (
	"maps"
	"slices"
)

// A replica's disk can lose what the replica has promised to keep: entries that it acknowledged, or
// its term and vote as well. docs/internals/safety.md, "A replica that lost data", says why these rules are safe.
//
//   - With HardState.VotesLost it takes no part in the group. It queries every other voter, adopts
//     the highest term, abstains in that term, and sets its vote floor to the highest last entry.
//   - With a HardState.VoteFloor it follows a leader as usual. It does not campaign, and it votes as
//     if its log ended at the floor. The floor is cleared once the durable log has reached it.

// stateQuery collects the answers of the other voters while HardState.VotesLost is set.
type stateQuery struct {
	// id is echoed by the answers, which proves that they were given after the loss.
	id      ReadID
	answers map[NodeID]bool
	// term and last are the highest of all answers.
	term Term
	last EntryID
	// voters are the nodes that must answer, according to the most advanced log, which ends at
	// votersAt.
	voters   []NodeID
	votersAt EntryID
	// others are the nodes of QueryAlso. consulted are those that have at least named their voters.
	others    []NodeID
	consulted map[NodeID]bool
}

// ForgetVotes tells the core that the replica may have lost votes that it cast or entries that it
// acknowledged, for example because its disk was reset to an earlier copy. ForgetVotes sets
// HardState.VotesLost, and makes a leader step down.
//
// The core calls ForgetVotes itself if a heartbeat reveals that this replica has lost an
// acknowledged entry. The exception is a loss that is already recorded in [HardState.VoteFloor].
func (c *Core) ForgetVotes() {
	c.recordActivity()
	c.becomeFollower(c.term, None, "it may have lost votes and entries")
	c.votesLost, c.hardStateChanged = true, true
	c.out.SendSynced = nil
	c.votePromise.startupUntil = c.now.Add(c.cfg.LeaseDuration) // it may have forgotten a promise, too
	c.beginStateQuery()
}

// RaiseVoteFloor makes the replica behave as if it had acknowledged a committed entry and voted in that entry's term.
// Call it before an empty replica takes part under the ID of a member that was removed before that entry. Unlike
// after [Core.ForgetVotes], the replica waits for no other node. See [HardState.VoteFloor].
//
// RaiseVoteFloor is exported for LedgerKV's own packages. Applications don't need it.
func (c *Core) RaiseVoteFloor(floor EntryID) {
	if c.term < floor.Term {
		c.becomeFollower(floor.Term, None, "")
		c.vote = c.cfg.ID // it may have voted in this term, so it abstains
	}
	if c.voteFloor.Less(floor) {
		c.voteFloor = floor
	}
	c.hardStateChanged = true
	c.clearReachedFloor()
}

// QueryAlso names nodes that must answer, besides the voters, before HardState.VotesLost is cleared.
// They may know of a configuration that this replica has lost and its old voters never received. Each
// call replaces the previous list, and ForgetVotes empties it. The core keeps the slice.
func (c *Core) QueryAlso(nodes []NodeID) { c.query.others = nodes }

func (c *Core) beginStateQuery() {
	c.query = stateQuery{
		id: ReadID{Boot: c.cfg.Boot, Counter: c.query.id.Counter + 1}, answers: map[NodeID]bool{},
		voters: c.possibleVoters(), votersAt: c.log.lastID(), consulted: map[NodeID]bool{},
	}
	c.electionDeadline = c.now
}

// possibleVoters returns the nodes that may be elected according to this log: the voters of the last
// configuration and, unless that is committed, those of the one before. The result is sorted.
func (c *Core) possibleVoters() []NodeID {
	voters := c.activeConfiguration().Configuration.list(Member.votes)
	if n := len(c.configurations); n > 1 && c.activeConfiguration().ID.Index > c.commit {
		voters = append(voters, c.configurations[n-2].Configuration.list(Member.votes)...)
	}
	slices.Sort(voters)
	return slices.Compact(voters)
}

// awaitedAnswers returns the nodes whose answers are missing. The only voter of a group asks its
// learners, as no other node can know what it has lost.
func (c *Core) awaitedAnswers() []NodeID {
	needed := slices.Clone(c.query.voters)
	if len(needed) == 1 && needed[0] == c.cfg.ID {
		needed = c.activeConfiguration().Configuration.Learners()
	}
	for _, id := range c.query.others {
		if !c.query.consulted[id] && !slices.Contains(needed, id) {
			needed = append(needed, id)
		}
	}
	return slices.DeleteFunc(needed, func(id NodeID) bool { return id == c.cfg.ID || c.query.answers[id] })
}

// sendStateQueries also asks the nodes that have answered, because the membership may change until the
// last one has.
func (c *Core) sendStateQueries() {
	if c.finishStateQuery() {
		return
	}
	for _, id := range append(c.awaitedAnswers(), slices.Sorted(maps.Keys(c.query.answers))...) {
		c.send(Message{Type: MsgStateQuery, To: id, Read: c.query.id})
	}
	c.electionDeadline = c.now.Add(2 * c.cfg.HeartbeatInterval)
}

// stepWithoutVotes handles a message while VotesLost is set. Not even a heartbeat is answered: that
// could confirm the reads of a leader whose successor this replica has elected and forgotten.
func (c *Core) stepWithoutVotes(m *Message) {
	switch m.Type {
	case MsgStateResp:
		if m.Read == c.query.id {
			c.handleStateResp(m)
		}
	case MsgHeartbeat, MsgPreVote, MsgVote: // the sender may be in no configuration here
		if !c.query.answers[m.From] {
			c.send(Message{Type: MsgStateQuery, To: m.From, Read: c.query.id})
		}
	}
}

// handleStateQuery answers in any role and term. A replica that has lost data itself answers with
// what it knows, or two such replicas would wait for each other.
func (c *Core) handleStateQuery(m *Message) {
	if _, member := c.activeConfiguration().Configuration.Member(m.From); member {
		c.Wake() // A removed node may ask forever, and must not keep the group awake.
	}
	if p := c.peer(m.From); p != nil && c.role == Leader {
		c.resetMatch(p, c.log.lastID())
	}
	log := Base{ID: c.log.lastID()}
	for _, id := range c.possibleVoters() {
		log.Configuration.Members = append(log.Configuration.Members, Member{ID: id, Voter: true})
	}
	last := c.lastForVotes()
	c.send(Message{Type: MsgStateResp, To: m.From, Term: max(c.term, last.Term), Last: last, Read: m.Read,
		Image: &SnapshotMeta{Base: log}})
}

func (c *Core) handleStateResp(m *Message) {
	q := &c.query
	// Of two equal logs, the one with fewer voters knows that its last configuration is committed.
	at, voters := m.Image.Base.ID, m.Image.Base.Configuration.Voters()
	better := q.votersAt.Less(at) || (q.votersAt == at && len(voters) < len(q.voters))
	if len(voters) > 0 && (better || len(q.voters) == 0) {
		q.voters, q.votersAt = voters, at
	}
	// A bystander only names voters. Its uncommitted entries could set a floor that no voter reaches.
	q.consulted[m.From] = true
	alone := slices.Equal(q.voters, []NodeID{c.cfg.ID})
	if !alone && slices.Contains(q.others, m.From) && !slices.Contains(q.voters, m.From) {
		c.finishStateQuery()
		return
	}
	q.answers[m.From], q.term = true, max(q.term, m.Term)
	if q.last.Less(m.Last) {
		q.last = m.Last
	}
	c.finishStateQuery()
}

// finishStateQuery clears VotesLost if all answers have arrived, and reports whether it did.
func (c *Core) finishStateQuery() bool {
	q := &c.query
	if len(q.voters) == 0 || len(c.awaitedAnswers()) > 0 {
		return false
	}
	c.becomeFollower(max(c.term, q.term), None, "")
	if c.vote == None && c.term > 0 {
		c.vote = c.cfg.ID // it may have voted in this term, so it abstains
	}
	if c.voteFloor.Less(q.last) {
		c.voteFloor = q.last
	}
	c.votesLost, c.hardStateChanged = false, true
	c.clearReachedFloor()
	c.resetElectionTimer()
	return true
}

// lastForVotes is the entry that a candidate's log has to reach.
func (c *Core) lastForVotes() EntryID {
	if last := c.log.lastID(); c.voteFloor.Less(last) {
		return last
	}
	return c.voteFloor
}

// hasLostData reports whether this replica may hold less than it has promised.
func (c *Core) hasLostData() bool { return c.votesLost || c.voteFloor != EntryID{} }

// clearReachedFloor clears the vote floor once the log has reached it. It checks the durable log,
// because the hard state may reach the disk before the entries do.
func (c *Core) clearReachedFloor() {
	if c.voteFloor != (EntryID{}) && !c.log.id(c.synced).Less(c.voteFloor) {
		c.voteFloor, c.hardStateChanged = EntryID{}, true
	}
}

// lacksAcknowledged reports whether a heartbeat names an entry that this replica has acknowledged and
// does not hold. That entry is committed, so no truncation can have removed it.
func (c *Core) lacksAcknowledged(m *Message) bool {
	if c.installing != nil || m.Commit <= c.commit {
		return false
	}
	return m.Commit > c.log.last || (m.Last.Index == m.Commit && !c.log.has(m.Last))
}

// handleLostEntries answers a heartbeat for which lacksAcknowledged is true. If the vote floor does
// not cover the entry, the loss was unknown until now, and votes may be lost as well.
func (c *Core) handleLostEntries(m *Message) {
	if c.voteFloor.Less(EntryID{Index: m.Commit, Term: m.Last.Term}) {
		c.ForgetVotes()
		return
	}
	c.send(Message{Type: MsgHeartbeatResp, To: m.From, Last: c.log.lastID(), Round: m.Round, SentAt: m.SentAt,
		Reject: c.disk.noSpace, Force: true})
}

// resetMatch forgets what a peer has acknowledged, and probes it from hint downwards. That is always
// safe, so a late or repeated message costs only a probe.
func (c *Core) resetMatch(p *peer, hint EntryID) {
	p.match, p.matchTerm, p.sentCommit = 0, 0, 0
	if p.state != Snapshot {
		p.probe(c.lastCommonIndex(p, hint, c.log.last)+1, true)
	}
}

// sharedCommit returns the last committed entry that a peer has acknowledged.
func (c *Core) sharedCommit(p *peer) EntryID {
	if p.match <= c.commit {
		return EntryID{Index: p.match, Term: p.matchTerm} // it may be below the base
	}
	return c.log.id(c.commit)
}
