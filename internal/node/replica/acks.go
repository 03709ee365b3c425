package replica

import (
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// ErrLogOnly means that the request is valid only for logs, not for stores or your own state
// machines. Nothing was done.
var ErrLogOnly = errors.New("node: only a group without a state machine supports this")

// checkAck returns an error if the group can't acknowledge at level a.
func (g *Group) checkAck(a model.Ack) error {
	if a > model.AckAll {
		return fmt.Errorf("node: expected an acknowledgement by quorum (0), leader (1) or all (2), found %d", a)
	}
	if a != model.AckQuorum && g.r.opts.Factory != nil {
		return fmt.Errorf("%w: an acknowledgement by %s; the machine applies an entry once a quorum has it",
			ErrLogOnly, a)
	}
	return nil
}

// A proposal with AckLeader waits in leaderAcks, and the Raft loop completes it when the entry is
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
	for ; n < len(pr.leaderAcks) && pr.leaderAcks[n].At.Index <= synced; n++ {
		w := &pr.leaderAcks[n]
		out := w.Proposed()
		out.Ack = model.AckLeader
		w.Pending.Complete(out, nil)
	}
	rest := copy(pr.leaderAcks, pr.leaderAcks[n:])
	clear(pr.leaderAcks[rest:])
	pr.leaderAcks = pr.leaderAcks[:rest]
}

// requeueLeaderAcks makes the AckLeader proposals wait for a quorum instead, because this replica
// is no longer the leader. If the replica has stopped, they end with ErrUncertain. Raft loop, Close.
func (pr *proposer) requeueLeaderAcks() {
	if len(pr.leaderAcks) > 0 {
		pr.r.waiting.Add(pr.leaderAcks)
		pr.leaderAcks = nil
	}
}

// awaitVoters makes a committed proposal wait for the remaining voters.
func (s *applyState) awaitVoters(p *request.Pending, out model.Proposed) {
	p.Committed.Store(&out)
	until := s.r.Node.Opts.Clock.Monotonic().Add(s.r.Node.Opts.ElectionTimeout)
	if !s.r.voterAcks.Add(request.VoterAck{Pending: p, Out: out, Until: until}) {
		p.Complete(out, nil)
		return
	}
	s.r.raftLoop.work.Add(s.r)
}

// answerVoters completes the proposals that all voters have. If one has waited for an
// ElectionTimeout, a voter lags: from then on proposals complete as soon as a quorum has them,
// until the voters have caught up with what was committed at that time. They also do on a replica
// that does not lead any more.
func (pr *proposer) answerVoters(now raft.Monotonic) {
	if !pr.r.voterAcks.Any.Load() {
		return
	}
	synced := pr.core.SyncedByVoters()
	for _, x := range pr.r.voterAcks.Take(synced) {
		x.Out.Ack = model.AckAll
		x.Pending.Complete(x.Out, nil)
	}
	switch {
	case now >= pr.r.voterAcks.Due():
		pr.votersLagTo = raft.Index(pr.progress.commit.Load())
	case synced >= pr.votersLagTo || !pr.driver.leads():
		pr.votersLagTo = 0
	}
	if pr.votersLagTo == 0 && pr.driver.leads() {
		return
	}
	for _, x := range pr.r.voterAcks.Take(request.MaxIndex) {
		x.Pending.Complete(x.Out, nil)
	}
}
