package catalog

import (
	"encoding/hex"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/cluster/codec"
	"github.com/ledgerkv/ledgerkv/raft"
)

// waitingGroup is a catalog with one restored group, which passes each command through its encoding.
type waitingGroup struct {
	*testing.T
	state *State
}

const waitingID = 70

var sampleRestore = Restore{
	Create: Create{
		Definition: Definition{ID: waitingID, Name: "a", Machine: true}, Placement: Placement{Replicas: 3}, Request: 1,
	},
	Source: Source{
		Group: waitingID, Name: "a", Timeline: 2, Resumes: true, Last: raft.EntryID{Index: 9, Term: 3}, Written: 4, Time: 5,
		Bytes: 6, Share: 7, Term: 8, Now: 10, Format: 7, Command: "c",
	},
}

func newWaitingGroup(t *testing.T, nodes ...raft.NodeID) waitingGroup {
	w := waitingGroup{t, new(State)}
	founding := &Founding{Empty: true}
	for _, id := range nodes {
		founding.Members.Members = append(founding.Members.Members, raft.Member{ID: id, Voter: true})
	}
	w.do(Command{Found: founding})
	w.do(Command{Restore: new(sampleRestore)})
	return w
}

func (w waitingGroup) do(command Command) {
	body, _ := Entry([]Command{command}, 1<<16)
	var decoded []Command
	require.NoError(w, decode(body, func(c *codec.Coder) { codec.Records(c, &decoded) }))
	var next State
	require.NoError(w, decode(encode(w.state.format(), w.state.Code), next.Code))
	require.NoError(w, next.apply(&decoded[0], 1))
	next.settle()
	*w.state = next
}

func (w waitingGroup) group() *Group { return w.state.Created(waitingID) }

func (w waitingGroup) load(ids ...raft.NodeID) {
	for _, id := range ids {
		w.do(Command{Register: &Register{Definition: sampleRestore.Definition, Claim: Claim{Node: id, Number: Loaded}}})
	}
}

func (w waitingGroup) answer(id raft.NodeID, obstacle Obstacle) {
	w.do(Command{Reply: &Reply{Answer: Answer{Node: id, Obstacle: obstacle}, Groups: []raft.GroupID{waitingID}}})
}

func TestARestoredGroupStartsOnceAMajorityHasLoadedItAndAllHaveRoom(t *testing.T) {
	w := newWaitingGroup(t, "n1", "n2", "n3")
	w.answer("n2", NoObstacle)
	w.load("n1")
	require.True(t, w.group().Waits(), "one claim")
	w.load("n2")
	require.True(t, w.group().Waits(), "n3 has not answered")
	w.answer("n3", Full)
	require.True(t, w.group().Waits(), "n3 has no room")
	require.EqualValues(t, "n3", w.group().Blocked().Node)
	w.answer("n3", Unable)
	require.True(t, w.group().Active)
	require.False(t, w.group().Initial, "an empty replica must not get the members")
	require.Equal(t, raft.EntryID{Index: 10, Term: 8}, w.group().VoteFloor())
	require.Equal(t, w.group().Members, w.group().Source.Members)

	w.do(Command{Abandon: waitingID})
	require.False(t, w.group().Dropped, "it may have acknowledged a write")
}

func TestAWaitingGroupReplacesANodeThatRefusesIt(t *testing.T) {
	w := newWaitingGroup(t, "n1", "n2", "n3", "n4")
	w.answer("n1", Unable)
	require.Equal(t, []raft.NodeID{"n2", "n3", "n4"}, w.group().Members.Voters())
	w.answer("n2", Unable)
	require.Nil(t, w.group().Blocked())
	w.answer("n3", Unable)
	require.NotNil(t, w.group().Blocked())
}

func TestARepeatedRestoreDoesNotUndoADrop(t *testing.T) {
	w := newWaitingGroup(t, "n1", "n2", "n3")
	w.do(Command{Abandon: waitingID})
	w.do(Command{Restore: new(sampleRestore)})
	require.Nil(t, w.state.Named("a"))
}

func TestGoldenRestore(t *testing.T) {
	reply := &Reply{Answer: Answer{Node: "n1", Obstacle: Full, Reason: "r"}, Groups: []raft.GroupID{waitingID}}
	body, _ := Entry([]Command{{Restore: new(sampleRestore)}, {Reply: reply}, {Abandon: waitingID}}, 1<<16)
	const golden = "0303000000000000000000000000014601610100030000014601610201090304050607080a0701630000000000000000" +
		"00000000000000000001026e31030172014600000000000000000000000000000046"
	require.Equal(t, golden, hex.EncodeToString(body))
}
