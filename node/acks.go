package node

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/raft"
)

// Ack selects which nodes must flush an entry before it is acknowledged. See "Acknowledgement of
// appends" in docs/reference/guarantees.md.
type Ack uint8

const (
	// AckQuorum waits until a quorum has flushed the entry and the entry is committed.
	AckQuorum Ack = iota
	// AckLeader waits only until the leader has flushed the entry, while replication continues in the
	// background. If the leader changes before the entry is committed, the entry may be lost without
	// notice. Readers see the entry only once it is committed.
	AckLeader
	// AckAll waits until all of the group's current voters have flushed the entry; learners do not
	// count. Once the entry is committed, the leader can stop waiting for the remaining voters. For
	// example, it stops waiting if it steps down, or if a voter lags for Options.ElectionTimeout.
	// The append then still succeeds, with Proposed.Ack set to AckQuorum.
	AckAll
)

var ackNames = [...]string{"quorum", "leader", "all"}

// String returns "quorum", "leader" or "all".
func (a Ack) String() string {
	if int(a) >= len(ackNames) {
		return fmt.Sprintf("ack(%d)", uint8(a))
	}
	return ackNames[a]
}

// ErrLogOnly means that the request is valid only for logs, not for stores or your own state
// machines. Nothing was done.
var ErrLogOnly = errors.New("node: only a group without a state machine supports this")

// checkAck returns an error if the group can't acknowledge at level a.
func (g *Group) checkAck(a Ack) error {
	if int(a) >= len(ackNames) {
		return fmt.Errorf("node: expected an acknowledgement by quorum (0), leader (1) or all (2), found %d", a)
	}
	if a != AckQuorum && g.r.opts.Factory != nil {
		return fmt.Errorf("%w: an acknowledgement by %s; the machine applies an entry once a quorum has it",
			ErrLogOnly, a)
	}
	return nil
}

// A proposal with AckLeader waits in leaderAcks, and the owner completes it when the entry is
// durable locally. If this replica loses its leadership first, the proposal moves to waiting and
// needs a quorum like any other.
//
// A proposal with AckAll waits for a quorum first, and then, in voterAcks, for the other voters.
// From then on it can't fail: at worst it completes with AckQuorum.

// answerSynced completes the proposals that wait only for the local disk. The flush may have
// committed them, and always has if this is the only voter. So the commit index is published first:
// a read that begins after the acknowledgement must cover the entry.
func (pr *proposer) answerSynced() {
	if len(pr.leaderAcks) == 0 || !pr.driver.takeOutput(nil, nil) {
		return
	}
	synced, n := raft.Index(pr.progress.synced.Load()), 0
	for ; n < len(pr.leaderAcks) && pr.leaderAcks[n].at.Index <= synced; n++ {
		w := &pr.leaderAcks[n]
		out := w.proposed()
		out.Ack = AckLeader
		w.pending.complete(out, nil)
	}
	rest := copy(pr.leaderAcks, pr.leaderAcks[n:])
	clear(pr.leaderAcks[rest:])
	pr.leaderAcks = pr.leaderAcks[:rest]
}

// requeueLeaderAcks makes the AckLeader proposals wait for a quorum instead, because this replica
// is no longer the leader. If the replica has stopped, they end with ErrUncertain. Owner, Close.
func (pr *proposer) requeueLeaderAcks() {
	if len(pr.leaderAcks) > 0 {
		pr.r.waiting.add(pr.leaderAcks)
		pr.leaderAcks = nil
	}
}

// voterAck is a proposal that is committed, and whose caller waits for all voters.
type voterAck struct {
	pending *Pending
	out     Proposed
	// until is the deadline, after which the proposal completes with AckQuorum.
	until raft.Monotonic
}

// voterAcks holds the voterAck values in ascending order of index and time.
type voterAcks struct {
	any atomic.Bool

	mu      sync.Mutex
	closed  bool
	waiting []voterAck
}

// awaitVoters makes a committed proposal wait for the remaining voters.
func (s *applyState) awaitVoters(p *Pending, out Proposed) {
	p.committed.Store(&out)
	until := s.r.node.opts.Clock.Monotonic().Add(s.r.node.opts.ElectionTimeout)
	if !s.r.voterAcks.add(voterAck{pending: p, out: out, until: until}) {
		p.complete(out, nil)
		return
	}
	s.r.owner.work.add(s.r)
}

// maxVoterAcks bounds the proposals that wait for a voter that lags.
const maxVoterAcks = 1 << 16

// add queues x. It returns false instead if the replica has stopped or the queue is full.
func (a *voterAcks) add(x voterAck) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed || len(a.waiting) >= maxVoterAcks {
		return false
	}
	a.waiting = append(a.waiting, x)
	a.any.Store(true)
	return true
}

// take removes and returns the proposals up to index last.
func (a *voterAcks) take(last raft.Index) []voterAck {
	a.mu.Lock()
	defer a.mu.Unlock()
	n := 0
	for n < len(a.waiting) && a.waiting[n].out.Index <= last {
		n++
	}
	taken := a.waiting[:n:n]
	if a.waiting = a.waiting[n:]; len(a.waiting) == 0 {
		a.waiting = nil
		a.any.Store(false)
	}
	return taken
}

// due returns the deadline of the first proposal.
func (a *voterAcks) due() raft.Monotonic {
	if !a.any.Load() {
		return raft.Forever
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.waiting) == 0 {
		return raft.Forever
	}
	return a.waiting[0].until
}

// fail completes all current and future waits with AckQuorum.
func (a *voterAcks) fail() {
	a.mu.Lock()
	a.closed = true
	a.mu.Unlock()
	for _, x := range a.take(maxIndex) {
		x.pending.complete(x.out, nil)
	}
}

// maxIndex is above every index.
const maxIndex = ^raft.Index(0)

// answerVoters completes the proposals that all voters have. If one has waited for an
// ElectionTimeout, a voter lags: from then on proposals complete as soon as a quorum has them,
// until the voters have caught up with what was committed at that time. They also do on a replica
// that does not lead any more.
func (pr *proposer) answerVoters(now raft.Monotonic) {
	if !pr.r.voterAcks.any.Load() {
		return
	}
	synced := pr.core.SyncedByVoters()
	for _, x := range pr.r.voterAcks.take(synced) {
		x.out.Ack = AckAll
		x.pending.complete(x.out, nil)
	}
	switch {
	case now >= pr.r.voterAcks.due():
		pr.votersLagTo = raft.Index(pr.progress.commit.load())
	case synced >= pr.votersLagTo || !pr.driver.leads():
		pr.votersLagTo = 0
	}
	if pr.votersLagTo == 0 && pr.driver.leads() {
		return
	}
	for _, x := range pr.r.voterAcks.take(maxIndex) {
		x.pending.complete(x.out, nil)
	}
}
