package replica

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/roster"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Recovering returns an error while the replica waits for other nodes after losing data on its
// disk, for example in a rollback (see [process.Process.Rollbacks]). A replica that may have lost its Raft
// votes waits for all other voters to answer. A replica that has lost acknowledged entries waits
// until it knows a leader. The error says what the replica is waiting for. Recovering does not
// block.
func (g *Group) Recovering() error {
	g = g.current()
	switch s := g.r.status.loss.Load(); {
	case s == nil:
		return nil
	case s.votesLost:
		return fmt.Errorf("node: this replica may have lost votes and entries, and takes no part until all other "+
			"voters have answered; %s; %s; %s", g.r.Node.describeAwaited(s.awaited), config.RollbackManual,
			config.LostMajorityAdvice)
	case g.Role().Leader == raft.None:
		return fmt.Errorf("node: this replica has lost entries up to %v, and needs a leader that has them; "+
			"start the other voters, or %s", s.floor, config.RollbackManual)
	}
	return nil
}

func (n *Runtime) describeAwaited(awaited []raft.NodeID) string {
	var names []string
	for _, id := range awaited {
		names = append(names, string(id))
	}
	if names == nil {
		return "it waits for a leader or a candidate to name them"
	}
	return "it waits for " + strings.Join(names, ", ")
}

// lossStatus describes a replica that has lost votes or acknowledged entries. It is immutable.
type lossStatus struct {
	votesLost bool
	floor     raft.EntryID
	awaited   []raft.NodeID
	// addresses are those that other nodes have named for the awaited ones.
	addresses roster.Addresses
}

// lossWatch connects a replica's core with the node's detection of rollbacks. Raft loop.
type lossWatch struct {
	r    *Replica
	core *raft.Core
	// applied is the number of the node's rollbacks that the core was told of. inherited: an earlier
	// process detected one, and the group has not recorded it.
	applied   uint64
	inherited bool
	// unrecorded: the core was told in this turn. state is its hard state as of the last output.
	unrecorded bool
	state      raft.HardState
	// isNew: the vote floor is that of a new replica, which has lost nothing.
	isNew bool
	// forkReportedIn is the last term in which this leader has reported a peer with other committed entries.
	forkReportedIn raft.Term
	terms          termHistory
	// beforeSnapshot is the last committed entry from before a snapshot arrived. The snapshot may overtake
	// the heartbeat that contradicts this entry.
	beforeSnapshot raft.EntryID
	// voters are the addresses in the answers to the state query. dialed are those last published.
	voters, dialed roster.Addresses
	// askedUntil is when the state query stops waiting for each node of queryOthers.
	askedUntil map[raft.NodeID]raft.Monotonic
}

func newLossWatch(r *Replica, core *raft.Core) lossWatch {
	w := lossWatch{r: r, core: core, inherited: r.Node.Runs.IsPending(r.opts.ID), state: core.Status().State}
	w.terms = loadTermHistory(r)
	if r.life.created { // Its registration in the catalog shows whether it replaces a lost replica.
		w.applied = r.Node.Rollbacks()
	}
	w.publish()
	return w
}

// applyRollbacks must be called after messages were taken from the inbox and before they are stepped:
// the handshake of their connection may have revealed a rollback.
func (w *lossWatch) applyRollbacks() {
	if rollbacks := w.r.Node.Rollbacks(); rollbacks != w.applied || w.inherited {
		w.applied, w.inherited, w.unrecorded, w.state.VotesLost = rollbacks, false, true, true
		w.core.ForgetVotes()
		w.askedUntil = nil
	}
	if w.state.VotesLost {
		w.queryOthers()
	}
}

// beginAt sets the vote floor of a dormant replica; see catalog.Group.VoteFloor.
func (w *lossWatch) beginAt(floor raft.EntryID) {
	w.core.RaiseVoteFloor(floor)
	w.isNew = true
	w.unrecorded = true
}

// otherAnswerTimeouts is how many election timeouts a state query waits for a node that is not known
// to be a voter. Such a node may not run the group, and then never answers.
const otherAnswerTimeouts = 6

// queryOthers extends the state query to the peer that revealed the rollback, and to all others that
// this process has met. The voters in the replica's own log may all be outdated.
func (w *lossWatch) queryOthers() {
	n := w.r.Node
	now := n.Opts.Clock.Monotonic()
	if w.askedUntil == nil {
		w.askedUntil = map[raft.NodeID]raft.Monotonic{}
	}
	ids := []raft.NodeID{n.Runs.LastRevealedBy()}
	for _, id := range n.Links.PeerIDs() {
		if n.Links.HasLink(id) {
			ids = append(ids, id)
		}
	}
	for _, id := range ids {
		if _, asked := w.askedUntil[id]; !asked && id != raft.None {
			w.askedUntil[id] = now.Add(otherAnswerTimeouts * n.Opts.ElectionTimeout)
		}
	}
	w.core.QueryAlso(slices.DeleteFunc(ids, func(id raft.NodeID) bool { return now >= w.askedUntil[id] }))
}

// noteState handles a changed hard state. If the core has detected a rollback by itself, the other
// groups are told, unless one of them detected it first.
func (w *lossWatch) noteState(state raft.HardState) {
	n, old := w.r.Node, w.state
	w.state = state
	switch hasFloor := state.VoteFloor != (raft.EntryID{}); {
	case state.VotesLost && !old.VotesLost:
		evidence := fmt.Sprintf("it lacks entries of group %q that it has acknowledged", w.r.opts.Name)
		n.Runs.ReportRollback(w.applied, evidence)
	case state.VotesLost:
	case w.isNew && !old.VotesLost:
		w.isNew = hasFloor
	case hasFloor && old.VotesLost:
		w.r.Log.Info("all voters have answered; the replica fetches the entries that it may have lost",
			"term", state.Term, "up_to", state.VoteFloor.String())
	case !hasFloor && (old.VotesLost || old.VoteFloor != raft.EntryID{}):
		w.r.Log.Info("the replica again holds everything that it may have lost, and votes as usual")
	}
	w.publish()
}

// endTurn runs after the turn's writes were submitted.
func (w *lossWatch) endTurn() {
	w.terms.update(w.state.Term)
	if w.state.VotesLost {
		w.publish()
	}
	if !w.unrecorded {
		return
	}
	w.unrecorded = false
	r, rollbacks := w.r, w.applied
	r.writes.RunJob(func() error { // runs once the hard state is durable
		r.Node.Runs.Recorded(r.opts.ID, rollbacks)
		r.life.lossRecorded.Store(true)
		return nil
	})
}

func (w *lossWatch) publish() {
	var s *lossStatus
	dial := roster.Addresses{}
	if !w.state.VotesLost {
		w.voters = nil
		w.askedUntil = nil
	}
	if w.state.VotesLost || w.state.VoteFloor != (raft.EntryID{}) {
		s = &lossStatus{votesLost: w.state.VotesLost, floor: w.state.VoteFloor, awaited: w.core.Status().Awaited}
		for _, id := range s.awaited {
			if addresses := w.voters[id]; len(addresses) > 0 {
				dial[id] = addresses
			}
		}
		s.addresses = dial
	}
	w.r.status.loss.Store(s)
	if !maps.EqualFunc(dial, w.dialed, slices.Equal) {
		w.dialed = dial
		w.r.Node.Links.Refresh()
	}
}

// addVoterAddresses completes the answer to a state query. The node that asks has to query these
// voters too, and its own configurations may not name them. Any goroutine.
func (r *Replica) addVoterAddresses(answer *raft.Message) {
	voters := answer.Image.Base.Configuration.Members
	for _, e := range r.Ledger.Configurations() {
		for i := range voters {
			if m, member := e.Configuration.Member(voters[i].ID); member {
				voters[i].Address = r.Node.AddressOf(m)
			}
		}
	}
}

// noteVoterAddresses keeps the addresses in an answer to this replica's state query.
func (w *lossWatch) noteVoterAddresses(m *raft.Message) {
	if m.Type != raft.MsgStateResp || m.Image == nil || !w.state.VotesLost {
		return
	}
	if w.voters == nil {
		w.voters = roster.Addresses{}
	}
	for _, voter := range m.Image.Base.Configuration.Members {
		w.voters.Add(voter.ID, voter.Address)
	}
}

// forkAdvice explains two different committed entries at one index.
const forkAdvice = "a node was probably reset to an older copy and voted before any peer could know; " +
	"keep a copy of the directory with the lost writes, and " + config.RollbackManual

// checkLeaderCommit returns an error if a heartbeat shows that the group has lost an entry that this
// replica has committed. The replica's state then belongs to another history, and must not be served.
func (w *lossWatch) checkLeaderCommit(m *raft.Message) error {
	if m.Type == raft.MsgSnapshot {
		w.beforeSnapshot = w.committedNear(raft.Index(w.r.progress.commit.Load()))
	}
	if m.Type != raft.MsgHeartbeat || m.Hint.Term == 0 {
		return nil
	}
	for _, own := range [...]raft.EntryID{w.committedNear(m.Hint.Index), w.beforeSnapshot} {
		if contradict(own, m.Hint) {
			return fmt.Errorf("the leader %s has committed %v, which contradicts this replica's committed entry %v, "+
				"so the group has lost acknowledged writes: %s", m.From, m.Hint, own, forkAdvice)
		}
	}
	return nil
}

// committedNear returns the committed entry closest to an index of those whose term the log knows.
func (w *lossWatch) committedNear(index raft.Index) raft.EntryID {
	index = min(index, raft.Index(w.r.progress.commit.Load()))
	term, err := w.r.Ledger.TermAt(index)
	if err != nil {
		return w.r.Ledger.BaseID()
	}
	return raft.EntryID{Index: index, Term: term}
}

// noteRefused handles a message that the core has refused. A follower acknowledges an entry that
// its leader lacks only if it knows that entry to be committed.
func (w *lossWatch) noteRefused(m *raft.Message) {
	if m.Type == raft.MsgAppendResp && !m.Reject && m.Term == w.state.Term && m.Term > w.forkReportedIn {
		w.forkReportedIn = m.Term
		w.r.Log.Error("a peer has committed entries that the group has lost, and can't follow: "+forkAdvice,
			"peer", m.From, "committed", m.Last.String())
	}
}

// addAwaitedVoters adds the nodes whose answers the replica needs to recover. Any goroutine.
func (r *Replica) addAwaitedVoters(wanted roster.Addresses) {
	s := r.status.loss.Load()
	if s == nil {
		return
	}
	for id, addresses := range s.addresses {
		for _, address := range addresses {
			wanted.Add(id, address)
		}
	}
}
