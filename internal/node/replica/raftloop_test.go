package replica

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A node that was paused finds in its inbox the vote that makes it leader, followed by entries from
// the leader of a later term, which don't fit its log.
func TestElectedAndDeposedInOneTurn(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	h.campaign()
	h.say(raft.Message{Type: raft.MsgVoteResp, From: "n2", Term: 1})
	record := ledger.Record{ID: raft.EntryID{Index: 21, Term: 2}, Kind: raft.KindData, Body: []byte("x")}
	h.say(raft.Message{Type: raft.MsgAppend, From: "n3", Term: 2, Prev: raft.EntryID{Index: 20, Term: 2},
		Last: record.ID}, record)
	h.settle()
	s := h.r.roles.load()
	require.NoError(t, s.Err)
	require.Equal(t, model.RoleState{Seq: s.Seq, Term: 2, Leader: "n3"}, s)
	require.Equal(t, raft.EntryID{Index: 1, Term: 1}, h.r.Ledger.Last(), "the entry of the term that was won")
}

// A replica that stops while its Raft loop holds proposals answers them all the same.
func TestProposalsInHandAreAnswered(t *testing.T) {
	h := newHandNode(t, 1, nodetest.Log())
	h.lead()
	p := h.submit("x")
	batch := h.r.proposals.Take(1<<20, 1<<20)
	require.Equal(t, []*request.Pending{p}, batch)
	h.r.fail(errors.New("the flush has failed"))
	h.r.driver.proposer.propose(batch)
	_, known, err := p.Poll()
	require.True(t, known)
	var failed *model.FailedError
	require.ErrorAs(t, err, &failed)
}

// What a leader appended in vain is known to be lost as soon as an entry of a later term is
// committed below it, even if no entry ever takes its place.
func TestOvertakenProposalsAreAnswered(t *testing.T) {
	for _, g := range []config.GroupOptions{nodetest.Log(), handStore()} {
		t.Run(g.Name, func(t *testing.T) {
			h := newHandNode(t, 3, g)
			h.lead()
			before := h.r.Ledger.Last().Index
			first, second, third := h.submit("a"), h.submit("b"), h.submit("c")
			h.settle()
			require.Equal(t, before+3, h.r.Ledger.Last().Index)
			m, records := h.appended(2, before+1, before+1, raft.KindEmpty)
			h.say(m, records...)
			h.settle()
			out, known, err := first.Poll()
			require.True(t, known && err == nil, "the later leader has it")
			require.Equal(t, before+1, out.Index)
			_, known, _ = second.Poll()
			require.False(t, known, "the later leader's entry is not committed yet")

			h.say(raft.Message{Type: raft.MsgHeartbeat, From: "n3", Term: 2, Commit: before + 2})
			h.settle()
			for _, p := range []*request.Pending{second, third} {
				_, known, err = p.Poll()
				require.True(t, known)
				var notLeader *raft.NotLeaderError
				require.ErrorAs(t, err, &notLeader)
				require.Equal(t, raft.NodeID("n3"), notLeader.Leader)
			}
		})
	}
}

// The caller of a replaced proposal is never redirected to the node that it asked.
func TestAReplacedProposalIsNotSentToItself(t *testing.T) {
	for _, g := range []config.GroupOptions{nodetest.Log(), handStore()} {
		t.Run(g.Name, func(t *testing.T) {
			h := newHandNode(t, 3, g)
			h.lead()
			before := h.r.Ledger.Last().Index
			replaced, overtaken := h.submit("a"), h.submit("b")
			h.settle()
			m, records := h.appended(2, before, 0, raft.KindEmpty)
			h.say(m, records...)
			h.settle()
			require.Equal(t, raft.NodeID("n3"), h.r.roles.load().Leader)
			h.lead()
			for _, p := range []*request.Pending{replaced, overtaken} {
				_, known, err := p.Poll()
				require.True(t, known)
				var notLeader *raft.NotLeaderError
				require.ErrorAs(t, err, &notLeader)
				require.Equal(t, raft.None, notLeader.Leader)
			}
		})
	}
}

// While entries are being flushed, proposals gather until they are as many, or the entries are applied.
func TestProposalsGatherDuringAFlush(t *testing.T) {
	h := newHandNode(t, 1, nodetest.Log())
	h.lead()
	owner, before := h.raftLoops[0].loop, h.r.Ledger.Last().Index
	submitted := func(n int) (appended int) {
		for range n {
			h.submit("x")
		}
		for owner.Ready() {
			owner.Turn()
		}
		return int(h.r.Ledger.Last().Index - before)
	}
	require.Equal(t, 1, submitted(1), "the first has nobody to wait for")
	require.Equal(t, 2, submitted(1), "one is as many as are being flushed")
	require.Equal(t, 2, submitted(1))
	require.Equal(t, 4, submitted(1), "the owner is woken when there are enough")
	require.Equal(t, 4, submitted(3))
	h.syncer.Loop.Turn()
	require.Equal(t, 4, submitted(0), "the flush is over")
	h.applier.loop.Turn()
	require.Equal(t, 7, submitted(0), "the entries are applied")
}

// While a read round is under way, reads gather until they are as many as wait for it, or it is
// over.
func TestReadsGatherDuringARound(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	h.lead()
	owner := h.raftLoops[0].loop
	submitted := func(n int) (reading int) {
		for range n {
			_, err := (&Group{h.r}).SubmitRead()
			require.NoError(t, err)
		}
		for owner.Ready() {
			owner.Turn()
		}
		return h.r.driver.rounds.reads
	}
	require.Equal(t, 2, submitted(2))
	require.Equal(t, 2, submitted(1))
	require.Equal(t, 4, submitted(1), "the owner is woken when there are enough")
	require.Equal(t, 4, submitted(3))
	for round := range uint64(5) { // the one that has begun last is among them
		h.say(raft.Message{Type: raft.MsgHeartbeatResp, From: "n2", Term: h.r.roles.load().Term, Round: round})
	}
	require.Equal(t, 3, submitted(0), "the rounds are over, and another one has begun")
}
