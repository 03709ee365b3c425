package catalog

import (
	"encoding/hex"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

const hiddenID = waitingID + 1

var sampleSwap = Swap{Group: hiddenID, Term: 20, Now: 5e9, Format: 7, Command: "d", Before: []string{"b"}}

func replacing(present raft.GroupID, request uint64) Command {
	r := sampleRestore
	r.Request = request
	r.Source.Resumes = false
	r.Source.Replaces = present
	r.Source.Caller = "n1"
	return Command{Restore: &r}
}

// newHiddenGroup returns a catalog with a running group, and a hidden one that all its nodes have room for.
func newHiddenGroup(t *testing.T) waitingGroup {
	w := newWaitingGroup(t, "n1", "n2", "n3")
	w.load("n1", "n2", "n3")
	require.EqualValues(t, restoreFormat, w.state.format())
	w.do(replacing(waitingID, 2))
	for _, id := range w.state.Voters() {
		w.do(Command{Reply: &Reply{Answer: Answer{Node: id}, Groups: []raft.GroupID{hiddenID}}})
	}
	return w
}

func (w waitingGroup) loadHidden(ids ...raft.NodeID) {
	d := w.state.Created(hiddenID).Definition
	for _, id := range ids {
		w.do(Command{Register: &Register{Definition: d, Claim: Claim{Node: id, Number: Loaded}}})
	}
}

func (w waitingGroup) refusal(c Command) error { return w.state.clone().apply(&c, 1) }

func TestOnlyASwapGivesALoadedGroupTheName(t *testing.T) {
	w := newHiddenGroup(t)
	w.loadHidden("n1")
	w.do(Command{Swap: &sampleSwap})
	require.EqualValues(t, waitingID, w.state.Named("a").ID, "only a minority has the data")
	w.loadHidden("n2")
	require.EqualValues(t, waitingID, w.state.Named("a").ID)
	require.False(t, w.group().Dropped)

	for range 2 {
		w.do(Command{Swap: &sampleSwap})
		w.do(Command{Abandon: hiddenID})
		next := w.state.Named("a")
		require.EqualValues(t, hiddenID, next.ID)
		require.Equal(t, raft.EntryID{Index: 10, Term: 20}, next.VoteFloor())
		require.Equal(t, sampleSwap.Before, next.Source.Before)
		require.Equal(t, time.Unix(5, 0).UnixNano(), w.state.SwappedAt(hiddenID))
		require.True(t, w.group().Dropped)
	}
	require.ErrorIs(t, w.refusal(Command{Create: &Create{Definition: Definition{Name: "a"}, Request: 9}}), ErrExists)
	require.ErrorIs(t, w.refusal(replacing(waitingID, 3)), ErrOvertaken)
	require.ErrorContains(t, w.refusal(replacing(hiddenID, 3)), "has not ended yet")

	for _, id := range []raft.NodeID{"n1", "n2"} {
		require.NotNil(t, w.state.Predecessor(w.state.Named("a")), "a majority can still commit")
		w.do(Command{Register: &Register{Definition: sampleRestore.Definition, Claim: Claim{Node: id}}})
	}
	require.Nil(t, w.state.Predecessor(w.state.Named("a")))
}

func TestAGroupHasOneReplacementAtATime(t *testing.T) {
	w := newHiddenGroup(t)
	w.do(replacing(waitingID, 2))
	require.Len(t, w.state.Groups, 2, "a repeated command adds nothing")
	require.ErrorContains(t, w.refusal(replacing(waitingID, 3)), "another call, on n1")

	w.loadHidden("n1", "n2", "n3")
	w.do(Command{Abandon: hiddenID})
	require.Len(t, w.state.Groups, 1, "no node has to confirm it")
	w.do(Command{Swap: &sampleSwap})
	require.False(t, w.group().Dropped)
	require.NoError(t, w.refusal(replacing(waitingID, 3)))

	log := replacing(waitingID, 3)
	log.Restore.Machine = false
	require.ErrorContains(t, w.refusal(log), "only by a store")
}

func TestADropEndsAReplacement(t *testing.T) {
	w := newHiddenGroup(t)
	w.loadHidden("n1", "n2", "n3")
	for _, c := range []Command{{Drop: &sampleRestore.Definition}, {Swap: &sampleSwap}} { // in one entry
		require.NoError(t, w.state.apply(&c, 1))
	}
	w.state.settle()
	require.Nil(t, w.state.Created(hiddenID))
	require.True(t, w.state.Named("a").Dropped)
}

func TestGoldenReplacement(t *testing.T) {
	body, _ := Entry([]Command{replacing(waitingID, 2), {Swap: &sampleSwap}}, 1<<16)
	const golden = "0402000000000000000000000000014601610100030000024601610200090304050607080a070163000046026e310000" +
		"000000000000000000000000000000000001471480e497d012070164010162"
	require.Equal(t, golden, hex.EncodeToString(body))
}

func TestADeclaredGroupIsNotReplaced(t *testing.T) {
	require.ErrorContains(t, new(State).CheckReplace(&Group{Active: true}), "restore it under another name")
}
