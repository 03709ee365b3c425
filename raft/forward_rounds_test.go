package raft_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

// forwardRead starts a read on the follower n2. It returns the answer that the leader would send
// with this commit index.
func forwardRead(t *testing.T, core *raft.Core, id raft.ReadID, commit raft.Index) raft.Message {
	t.Helper()
	require.NoError(t, core.ForwardRead(id))
	sent := carryOut(core).Send
	require.Len(t, sent, 1)
	require.Equal(t, raft.MsgReadIndex, sent[0].Type)
	return raft.Message{Type: raft.MsgReadIndexResp, From: "n1", To: "n2", Term: 1, Read: sent[0].Read, Commit: commit}
}

// The network may deliver an answer twice. The copy must not serve a read that began later, as
// writes may have been acknowledged in between.
func TestRepeatedAnswerDoesNotServeALaterRead(t *testing.T) {
	core := newFollower(t)
	early, late := raft.ReadID{Boot: 2, Counter: 100}, raft.ReadID{Boot: 2, Counter: 101}
	earlyAnswer := forwardRead(t, core, early, 5)
	require.NoError(t, core.Step(earlyAnswer, nil))
	require.Equal(t, []raft.Read{{ID: early, Index: 5}}, carryOut(core).Reads)

	lateAnswer := forwardRead(t, core, late, 9)
	require.NoError(t, core.Step(earlyAnswer, nil))
	require.Empty(t, carryOut(core).Reads)
	require.NoError(t, core.Step(lateAnswer, nil))
	require.Equal(t, []raft.Read{{ID: late, Index: 9}}, carryOut(core).Reads)
}

// With two rounds in flight, each read gets the index of its own round, in any order of answers.
func TestReorderedAnswersServeTheirOwnRounds(t *testing.T) {
	core := newFollower(t)
	early, late := raft.ReadID{Boot: 2, Counter: 100}, raft.ReadID{Boot: 2, Counter: 101}
	earlyAnswer := forwardRead(t, core, early, 5)
	lateAnswer := forwardRead(t, core, late, 9)

	require.NoError(t, core.Step(lateAnswer, nil))
	require.Equal(t, []raft.Read{{ID: late, Index: 9}}, carryOut(core).Reads)
	require.NoError(t, core.Step(earlyAnswer, nil))
	require.Equal(t, []raft.Read{{ID: early, Index: 5}}, carryOut(core).Reads)
}

// electLeader makes n1 the leader of term 1. It has not committed an entry yet.
func electLeader(t *testing.T, config raft.Configuration) *raft.Core {
	t.Helper()
	core := newCore(t, config)
	core.Tick(2 * second)
	core.Tick(4 * second)
	carryOut(core)
	for _, response := range []raft.MessageType{raft.MsgPreVoteResp, raft.MsgVoteResp} {
		stepFromAll(t, core, config, raft.Message{Type: response})
		carryOut(core)
	}
	require.Equal(t, raft.Leader, core.Status().Role)
	return core
}

func stepFromAll(t *testing.T, core *raft.Core, config raft.Configuration, m raft.Message) {
	t.Helper()
	m.To = "n1"
	m.Term = 1
	for _, member := range config.Members[1:] {
		m.From = member.ID
		require.NoError(t, core.Step(m, nil))
	}
}

// answersWithoutRound reports whether the leader n1 gives a member a read index at once.
func answersWithoutRound(t *testing.T, core *raft.Core, from raft.NodeID) bool {
	t.Helper()
	request := raft.Message{Type: raft.MsgReadIndex, From: from, To: "n1", Term: 1, Read: raft.ReadID{Counter: 1}}
	require.NoError(t, core.Step(request, nil))
	return slices.ContainsFunc(carryOut(core).Send, func(m raft.Message) bool {
		return m.Type == raft.MsgReadIndexResp && !m.Reject
	})
}

func TestOnlyAQuorumOfTwoSkipsTheRound(t *testing.T) {
	firstEntry := raft.Message{Type: raft.MsgAppendResp, Last: raft.EntryID{Index: 1, Term: 1}}
	config := members(voter("n1"), voter("n2"), voter("n3"), raft.Member{ID: "n4"})
	core := electLeader(t, config)
	require.False(t, answersWithoutRound(t, core, "n2"), "nothing is committed in the term")
	stepFromAll(t, core, config, firstEntry)
	require.True(t, answersWithoutRound(t, core, "n2"))
	require.False(t, answersWithoutRound(t, core, "n4"), "a learner")

	swap := []raft.MemberChange{{Kind: raft.PromoteMember, ID: "n4"}, {Kind: raft.DemoteMember, ID: "n3"}}
	_, err := core.ChangeMembers(swap, nil)
	require.NoError(t, err)
	require.True(t, answersWithoutRound(t, core, "n2"), "a voter in both halves")
	require.False(t, answersWithoutRound(t, core, "n3"), "only an outgoing voter")
	require.False(t, answersWithoutRound(t, core, "n4"), "only an incoming voter")

	config = members(voter("n1"), voter("n2"), voter("n3"), voter("n4"))
	core = electLeader(t, config)
	stepFromAll(t, core, config, firstEntry)
	require.False(t, answersWithoutRound(t, core, "n2"), "two of four")
}

func TestRoundsInProgressAreBounded(t *testing.T) {
	const most = 64
	for _, core := range []*raft.Core{newLeader(t), newFollower(t)} {
		for i := range uint64(most + 1) {
			require.NoError(t, core.ForwardRead(raft.ReadID{Counter: i}))
			require.Equal(t, i < most, len(carryOut(core).Send) > 0, "read %d", i)
		}
	}
}
