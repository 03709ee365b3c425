package node

import (
	"testing"

	"github.com/stretchr/testify/require"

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

func appendNext(t *testing.T, s *Sequence) *Receipt {
	t.Helper()
	receipt, err := s.Append(t.Context(), []byte("x"))
	require.NoError(t, err)
	return &receipt
}

func answerDone(a *callHead) {
	a.kind = callDone
	a.done = Proposed{Index: 2, Term: 1}
}

func TestASequenceIsPipelinedAndLeavesNoHole(t *testing.T) {
	follower, calls, g := followsCommitted(t)
	s := g.NewSequence(AppendOptions{Forward: true})
	var last *Receipt
	for range 5 {
		last = appendNext(t, s)
	}
	follower.settle()
	require.Len(t, calls.sent, 5, "none waits for an answer")

	leader := newHandNode(t, 3, handLog())
	answers := &callWire{}
	leader.transport = answers
	leader.lead()
	before := leader.r.ledger.Last().Index
	for _, turn := range [][]int{{0, 1}, {2}, {4}} {
		for _, i := range turn {
			receiver{leader.Node}.Receive("n2", transport.Bulk, transport.KindCall, calls.sent[i].Head, []byte("x"))
		}
		leader.settle()
	}
	require.Equal(t, before+3, leader.r.ledger.Last().Index)
	receiver{follower.Node}.Receive("n3", transport.Bulk, transport.KindCall, answers.sent[0].Head, nil)
	require.ErrorIs(t, last.Wait(t.Context()), ErrSequenceBroken)
}

func TestAnyFailureEndsASequence(t *testing.T) {
	h, w, g := followsCommitted(t)
	for name, fail := range map[string]func(*Sequence){
		"too large": func(s *Sequence) {
			_, err := s.Append(t.Context(), make([]byte, g.MaxBody()+1))
			require.ErrorIs(t, err, ErrTooLarge)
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
		require.ErrorIs(t, err, ErrSequenceBroken, name)
		require.NotErrorIs(t, err, ErrUncertain, name)
	}
}

func TestASequenceOutlivesItsLeaderOnlyIfItIsCommitted(t *testing.T) {
	for ack, want := range map[Ack]error{AckQuorum: nil, AckLeader: ErrSequenceBroken} {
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

func TestALeaderRemembersALimitedNumberOfSequences(t *testing.T) {
	var tips sequenceTips
	const all = 2*maxSequences + 1
	for i := range uint64(all) {
		tips.set(sequenceID{sequence: i}, 7)
	}
	require.Zero(t, tips.get(sequenceID{sequence: 0}))
	require.EqualValues(t, 7, tips.get(sequenceID{sequence: all - maxSequences}))
}
