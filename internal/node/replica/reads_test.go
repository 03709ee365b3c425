package replica

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/loop"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A follower has its leader make the round, and serves the read itself once it has applied what the
// leader names.
func TestAFollowerReads(t *testing.T) {
	h := newHandNode(t, 3, handStore())
	s := &recorder{}
	h.Links.Transport = s
	_, err := (&Group{h.r}).SubmitRead()
	require.Equal(t, &raft.NotLeaderError{}, err, "nobody leads")
	m, records := h.appended(1, 0, 0, raft.KindEmpty, raft.KindData)
	h.say(m, records...)
	h.settle()
	first, err := (&Group{h.r}).SubmitRead()
	require.NoError(t, err)
	second, err := (&Group{h.r}).SubmitRead()
	require.NoError(t, err)
	h.settle()
	asked := s.sent[len(s.sent)-1]
	require.Equal(t, raft.MsgReadIndex, asked.Type, "one for both")
	h.say(raft.Message{Type: raft.MsgReadIndexResp, From: "n3", Term: 1, Read: asked.Read, Commit: 2})
	h.settle()
	_, known, _ := first.Poll()
	require.False(t, known, "entry 2 is not applied yet")
	h.say(raft.Message{Type: raft.MsgHeartbeat, From: "n3", Term: 1, Commit: 2})
	h.settle()
	for _, p := range []*request.Pending{first, second} {
		out, known, err := p.Poll()
		require.True(t, known && err == nil)
		require.Equal(t, raft.Index(2), out.Index)
	}

	third, err := (&Group{h.r}).SubmitRead()
	require.NoError(t, err)
	h.settle()
	h.say(raft.Message{Type: raft.MsgHeartbeat, From: "n2", Term: 2})
	h.settle()
	_, known, err = third.Poll()
	require.True(t, known)
	require.Equal(t, &raft.NotLeaderError{Leader: "n2"}, err, "whom it asked leads no more")
}

// answer delivers n2's answers to the heartbeats that the node has sent.
func (s *recorder) answer(h *handNode) {
	for _, m := range s.sent {
		if m.Type == raft.MsgHeartbeat && m.To == "n2" {
			h.say(raft.Message{Type: raft.MsgHeartbeatResp, From: "n2", Term: m.Term, Round: m.Round,
				SentAt: m.SentAt, Lease: m.Lease, Last: h.r.Ledger.Last()})
		}
	}
	s.sent = nil
	h.settle()
}

func leased(t *testing.T) (*handNode, *recorder, *Group) {
	g := handStore()
	g.Lease = 300 * time.Millisecond
	h := newHandNode(t, 3, g)
	s := &recorder{}
	h.Links.Transport = s
	for range int(g.Lease/h.Opts.TickInterval) + 1 { // what an earlier run promised is over
		h.tick()
	}
	h.lead()
	s.sent = nil
	for len(s.sent) == 0 {
		h.tick()
		h.settle()
	}
	return h, s, &Group{h.r}
}

// A leader with a lease reads without communication, as long as the lease is valid by the clock at
// the time of the read.
func TestLeaseRead(t *testing.T) {
	h, s, g := leased(t)
	_, ok := g.LeaseRead()
	require.False(t, ok, "nobody has promised anything")
	s.answer(h)
	index, ok := g.LeaseRead()
	require.True(t, ok)
	require.Equal(t, g.Committed(), index)
	h.clock.Now += 400 * time.Millisecond // the process is paused: no loop has a turn
	_, ok = g.LeaseRead()
	require.False(t, ok, "who was paused finds the lease gone")
	for len(s.sent) == 0 {
		h.tick()
		h.settle()
	}
	s.answer(h)
	_, ok = g.LeaseRead()
	require.True(t, ok)
	h.r.fail(errDiverged)
	_, ok = g.LeaseRead()
	require.False(t, ok)
}

// watched is a transport that looks at each message before it leaves.
type watched struct {
	recorder
	see func(to raft.NodeID)
}

func (w *watched) Send(to raft.NodeID, c transport.Class, frames []transport.Frame) error {
	w.see(to)
	return w.recorder.Send(to, c, frames)
}

// The lease is gone before the message is on its way that lets another node lead.
func TestALeaseEndsBeforeATransferBegins(t *testing.T) {
	h, s, g := leased(t)
	s.answer(h)
	_, ok := g.LeaseRead()
	require.True(t, ok)
	w := &watched{}
	w.see = func(raft.NodeID) {
		_, ok := g.LeaseRead()
		require.False(t, ok)
	}
	h.Links.Transport = w
	require.NoError(t, g.StartTransfer("n2"))
	h.settle()
	require.Equal(t, []raft.NodeID{"n2"}, w.transfers())
	_, ok = g.LeaseRead()
	require.False(t, ok)
}

// A read that may be a little old uses the round of an earlier one, if that began within its
// bounds.
func TestFresh(t *testing.T) {
	h := newHandNode(t, 3, handStore())
	s := &recorder{}
	h.Links.Transport = s
	h.lead()
	g := &Group{h.r}
	began := h.clock.Now
	p, err := g.SubmitRead()
	require.NoError(t, err)
	h.settle()
	h.clock.Now += 20 * time.Millisecond
	s.answer(h)
	_, known, err := p.Poll()
	require.True(t, known && err == nil)
	require.Equal(t, &confirmedRound{raft.Monotonic(began), 2}, h.r.lease.lastRound.Load(),
		"it counts from when it began")
	index, err := g.Fresh(t.Context(), 20*time.Millisecond)
	require.NoError(t, err)
	require.Equal(t, raft.Index(2), index)
	require.Empty(t, s.sent)

	h.clock.Now++
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = g.Fresh(ended, 20*time.Millisecond)
	require.ErrorIs(t, err, context.Canceled, "it is too old by now: another round is asked for")
	h.settle()
	require.NotEmpty(t, s.sent)
}

// servedAtOnce submits a read and reports whether it is over before any loop has turned.
func (h *handNode) servedAtOnce() bool {
	p, err := (&Group{h.r}).SubmitRead()
	require.NoError(h.t, err)
	out, known, err := p.Poll()
	require.NoError(h.t, err)
	if known {
		require.Equal(h.t, h.r.Ledger.Last().Index, out.Index)
	}
	return known
}

func TestTheOnlyVoterReadsWithoutARound(t *testing.T) {
	h := newHandNode(t, 1, handStore())
	h.lead()
	require.True(t, h.servedAtOnce())
	_, fresh := (&Group{h.r}).FreshIndex(0)
	require.True(t, fresh)

	h.submit("a")
	h.turning = []*loop.Loop{h.applier.loop}
	h.settle()
	require.False(t, h.servedAtOnce(), "an entry is committed and not applied")
	h.turning = nil
	h.settle()
	require.True(t, h.servedAtOnce())

	h.r.fail(errors.New("the disk is gone"))
	_, err := (&Group{h.r}).Read(t.Context())
	require.ErrorAs(t, err, new(*model.FailedError))
}

func TestReadsNeedRoundsWhileAnotherNodeHasAVote(t *testing.T) {
	h := newHandNode(t, 3, handStore())
	h.lead()
	require.False(t, h.servedAtOnce())

	h.change(raft.MemberChange{Kind: raft.DemoteMember, ID: "n2"}, raft.MemberChange{Kind: raft.DemoteMember, ID: "n3"})
	h.settle()
	require.False(t, h.servedAtOnce(), "the two still vote in the joint configuration")
	h.acked()
	require.True(t, h.servedAtOnce(), "learners elect nobody")

	h.change(raft.MemberChange{Kind: raft.AddVoter, ID: "n2"})
	require.True(t, (&Group{h.r}).Members().Configuration.Members[1].Voter)
	require.False(t, h.servedAtOnce(), "the configuration is on its way to n2")
}

// The Raft loop answers such an append before it publishes the commit index.
func TestTheOnlyVoterReadsWhatItHasAcknowledgedAlone(t *testing.T) {
	h := newHandNode(t, 1, nodetest.Log())
	h.lead()
	p := h.append("a", model.AckLeader)
	h.raftLoops[0].loop.Turn()
	h.syncer.Loop.Turn()
	var read *request.Pending
	h.r.runOnRaftLoop(func(*driver) { // runs between the two
		_, known, err := p.Poll()
		require.True(t, known && err == nil)
		read, err = (&Group{h.r}).SubmitRead()
		require.NoError(t, err)
	})
	h.settle()
	out, known, err := read.Poll()
	require.True(t, known && err == nil)
	require.Equal(t, h.r.Ledger.Last().Index, out.Index)
}

// Every way to read covers an append from the moment that the only voter acknowledges it.
func TestEveryReadCoversAnAppendThatTheOnlyVoterAcknowledged(t *testing.T) {
	options := nodetest.Log()
	options.Lease = 300 * time.Millisecond
	h := newHandNode(t, 1, options)
	h.lead()
	g, p := &Group{h.r}, h.append("a", model.AckLeader)
	h.raftLoops[0].loop.Turn()
	h.syncer.Loop.Turn()
	checked := false
	h.r.runOnRaftLoop(func(*driver) { // runs in the middle of the turn that acknowledges
		out, known, err := p.Poll()
		require.True(t, known && err == nil)
		index, ok := g.LeaseRead()
		require.True(t, ok)
		require.Equal(t, out.Index, index, "LeaseRead")
		index, ok = g.FreshIndex(0)
		require.True(t, ok)
		require.Equal(t, out.Index, index, "FreshIndex")
		_, err = g.Record(out.Index)
		require.NoError(t, err)
		checked = true
	})
	h.settle()
	require.True(t, checked)
}
