package catalog

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

// operatorSets lets a group's leader report members that the catalog has not asked for. The nodes that have
// left release their claims, so that the group could return to them.
func (f *fleet) operatorSets(d Definition, c raft.Configuration) {
	f.actual[d.ID] = c
	f.leads(&f.State, d)
	f.claim(d, 0, f.hosts(c.Voters())...)
}

// evenFleet has four nodes with three replicas each. The group big is on the first three.
func evenFleet(t *testing.T) (f *fleet, big Definition) {
	f = newFleet(t, 3, "a1 a2 a3 a4?")
	big = f.place("big", "a1", "a2", "a3")
	f.place("a", "a1", "a2", "a4")
	f.place("b", "a1", "a3", "a4")
	f.place("c", "a2", "a3", "a4")
	return f, big
}

func TestAnotherGroupMakesUpForAnOperatorsMove(t *testing.T) {
	f, big := evenFleet(t)
	f.operatorSets(big, members("a2 a3 a4"))
	f.rests()
	f.requireOn(big, "a2 a3 a4")
	require.Equal(t, map[raft.NodeID]int{"a1": 3, "a2": 3, "a3": 3, "a4": 3}, f.loads())
}

func TestAnOperatorsMoveIsNotCancelledDuringItsCopy(t *testing.T) {
	f, big := evenFleet(t)
	f.space["a4"] = LowOnSpace
	copying := members("a1 a2 a3 a4+")
	copying.Members[3].Replaces = "a1"
	f.must(Command{Report: &Report{Definition: big, Version: f.Version, At: 1, Members: copying, Term: 1}})
	require.Empty(t, f.decides())
	f.says("a4", Announcement{Starting: true})
	require.Empty(t, f.decides(), "the target has restarted")
	f.space["a4"] = OutOfSpace
	require.Equal(t, []Move{{Group: big.ID, From: "a4", To: "a1"}}, f.decides())
}

func TestAnOperatorsMoveToANodeThatStaysUnableIsGivenUp(t *testing.T) {
	f := newFleet(t, 3, "a1 a2 a3 a4?")
	big := f.place("big", "a1", "a2", "a3")
	copying := members("a1 a2 a3 a4+")
	copying.Members[3].Replaces = "a1"
	f.must(Command{Report: &Report{Definition: big, Version: f.Version, At: 1, Members: copying, Term: 1}})
	f.says("a4", Announcement{})
	require.Equal(t, []Move{{Group: big.ID, From: "a4", To: "a1"}}, f.decides())
}

func TestAnOperatorsMoveStandsAgainstTheZones(t *testing.T) {
	f := newFleet(t, 3, "a1 a2? b1 c1")
	d := f.place("g", "a1", "b1", "c1")
	f.operatorSets(d, members("a1 a2 b1"))
	f.rests()
	f.requireOn(d, "a1 a2 b1")
}

func TestFailuresAndDeparturesMoveAGroupThatAnOperatorHasMoved(t *testing.T) {
	for _, lose := range []func(*fleet){
		func(f *fleet) { f.contact["a4"] = Gone },
		func(f *fleet) { f.leaves("a4") },
		func(f *fleet) { f.ask(raft.RemoveMember, "a4") },
	} {
		f, big := evenFleet(t)
		f.operatorSets(big, members("a2 a3 a4"))
		f.rests()
		lose(f)
		f.rests()
		f.requireOn(big, "a1 a2 a3")
		require.False(t, f.Group(big).arranged, "it is balanced again")
	}
}
