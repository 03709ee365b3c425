package replica

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// followsCommitted is follows for a leader that has committed its log.
func followsCommitted(t *testing.T) (*handNode, *callWire, *Group) {
	h, w, g := follows(t)
	h.say(raft.Message{Type: raft.MsgHeartbeat, From: "n3", Term: 1, Commit: 2})
	h.settle()
	return h, w, g
}

func appendNext(t *testing.T, s *Sequence) *request.Receipt {
	t.Helper()
	receipt, err := s.Append(t.Context(), []byte("x"))
	require.NoError(t, err)
	return &receipt
}

func answerDone(a *callHead) {
	a.kind = callDone
	a.done = model.Proposed{Index: 2, Term: 1}
}

func TestASequenceIsPipelinedAndLeavesNoHole(t *testing.T) {
	follower, calls, g := followsCommitted(t)
	s := g.NewSequence(AppendOptions{Forward: true})
	var last *request.Receipt
	for range 5 {
		last = appendNext(t, s)
	}
	follower.settle()
	require.Len(t, calls.sent, 5, "none waits for an answer")

	leader := newHandNode(t, 3, nodetest.Log())
	answers := &callWire{}
	leader.Links.Transport = answers
	leader.lead()
	before := leader.r.Ledger.Last().Index
	for _, turn := range [][]int{{0, 1}, {2}, {4}} {
		for _, i := range turn {
			leader.receiver.Receive("n2", transport.Bulk, transport.KindCall, calls.sent[i].Head, []byte("x"))
		}
		leader.settle()
	}
	require.Equal(t, before+3, leader.r.Ledger.Last().Index)
	follower.receiver.Receive("n3", transport.Bulk, transport.KindCall, answers.sent[0].Head, nil)
	require.ErrorIs(t, last.Wait(t.Context()), request.ErrSequenceBroken)
}

func TestAnyFailureEndsASequence(t *testing.T) {
	h, w, g := followsCommitted(t)
	for name, fail := range map[string]func(*Sequence){
		"too large": func(s *Sequence) {
			_, err := s.Append(t.Context(), make([]byte, g.MaxBody()+1))
			require.ErrorIs(t, err, config.ErrTooLarge)
		},
		"given up": func(s *Sequence) { require.True(t, appendNext(t, s).Pending.GiveUp()) },
		"uncertain": func(s *Sequence) {
			appendNext(t, s)
			h.settle()
			w.answer(t, h, func(a *callHead) { a.kind = callUncertain }, "")
		},
	} {
		s := g.NewSequence(AppendOptions{Forward: true})
		fail(s)
		_, err := s.Append(t.Context(), nil)
		require.ErrorIs(t, err, request.ErrSequenceBroken, name)
		require.NotErrorIs(t, err, config.ErrUncertain, name)
	}
}

func TestASequenceOutlivesItsLeaderOnlyIfItIsCommitted(t *testing.T) {
	for ack, want := range map[model.Ack]error{model.AckQuorum: nil, model.AckLeader: request.ErrSequenceBroken} {
		h, w, g := followsCommitted(t)
		s := g.NewSequence(AppendOptions{Ack: ack, Forward: true})
		appendNext(t, s)
		h.settle()
		w.answer(t, h, answerDone, "")
		h.lead()
		receipt, err := s.Append(t.Context(), nil)
		require.ErrorIs(t, err, want)
		h.settle()
		h.acked()
		require.NoError(t, receipt.Wait(t.Context()))
	}
}
