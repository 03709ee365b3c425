package raft_test

import (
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
