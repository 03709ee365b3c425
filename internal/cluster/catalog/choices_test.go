package catalog

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

// moves records a decision that the policy could have made earlier.
func (f *fleet) moves(d Definition, from, to raft.NodeID) {
	f.must(Command{Assign: &Assign{Basis: f.basis(), Moves: []Move{{d.ID, from, to}}}})
}

func TestAReplicaMovesToTheNodeThatSuitsItBest(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(*fleet, Definition)
		want    raft.NodeID
	}{
		"in a zone without a replica": {func(*fleet, Definition) {}, "a2"},
		"that can make the copy":      {func(f *fleet, _ Definition) { f.says("a2", Announcement{}) }, "c2"},
		"that still has a copy":       {func(f *fleet, d Definition) { f.moves(d, "c1", "c2") }, "c1"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFleet(t, 3, "a1 a2? b1 c1 c2?")
			d := f.place("g", "a1", "b1", "c1")
			c.prepare(f, d)
			f.leaves("a1")
			require.Equal(t, []Move{{d.ID, "a1", c.want}}, f.decides())
		})
	}
}

func TestAGroupThatShrinksKeepsItsZones(t *testing.T) {
	f := newFleet(t, 3, "a1 b1 b2? c1")
	d := f.place("g", "a1", "b1", "b2", "c1")
	f.Group(d).Placement = &Placement{Replicas: 3}
	require.Equal(t, []Move{{d.ID, "b1", raft.None}}, f.decides())
}

func TestANodeThatStopsToRestartDoesNotEndTheWaitForAnAbsentOne(t *testing.T) {
	f := newFleet(t, 3, "a b c d? e?")
	f.place("g", "a", "b", "c")
	f.contact["a"] = Lost
	f.says("e", Announcement{Able: true, Leaving: true, Starting: true})
	require.Empty(t, f.decides())
}

func TestAMoveInAGroupWithoutAMajorityHoldsUpNoOther(t *testing.T) {
	f := newFleet(t, 3, "a1 a2 b1 c1?")
	f.moves(f.place("stuck", "c1"), "c1", "a1")
	f.contact["c1"] = Lost
	d := f.place("crowded", "a1", "a2")
	require.Equal(t, []Move{{d.ID, "a1", "b1"}}, f.decides())
}

func TestAClaimedCopyReplacesTheVoterThatStopsFirst(t *testing.T) {
	f := newFleet(t, 3, "a b c d? e?")
	d := f.place("g", "a", "b", "c")
	f.moves(d, "a", "d")
	f.moves(d, "b", "e")
	f.leaves("b")
	f.tell(d, "a b c d? e?")
	require.Empty(t, f.Plan(f.Group(d), peers(true, false)))
	f.claim(d, 7, "d")
	swap := Step{{Kind: raft.PromoteMember, ID: "d"}, {Kind: raft.RemoveMember, ID: "b"}}
	require.Equal(t, []Step{swap}, f.Plan(f.Group(d), peers(true, false)))
}

func TestARemovedNodeKeepsItsVoteDuringTheCopyUnlessItIsLost(t *testing.T) {
	for _, voters := range []uint8{0, 3} {
		f := newFleet(t, voters, "a b c d")
		d := f.place("g", "a", "b", "c")
		f.ask(raft.RemoveMember, "a")
		removal := Step{{Kind: raft.RemoveMember, ID: "a", Directory: directory("a")}}
		require.NotContains(t, f.Plan(f.Group(d), peers(false, false)), removal)
		require.Contains(t, f.Plan(f.Group(d), peers(false, true)), removal)
	}
}

func TestTheCatalogPromotesOnlyANodeThatHasCaughtUp(t *testing.T) {
	f := founded(t, "a b c")
	require.Empty(t, f.PlanOwn(members("a b c?"), peers(false, false)))
	require.Equal(t, []Step{{{Kind: raft.PromoteMember, ID: "c"}}}, f.PlanOwn(members("a b c?"), peers(true, false)))
}

func TestTheCatalogKeepsARemovedVoterUntilItsSuccessorHasCaughtUp(t *testing.T) {
	f := newFleet(t, 3, "a b c d?")
	f.ask(raft.RemoveMember, "a")
	f.decides()
	require.Empty(t, f.PlanOwn(members("a b c d?"), peers(false, false)))
}

func TestAnOperatorsVoterReplacesOnlyTheVoterThatIsNotAble(t *testing.T) {
	a := withVoters(t, "d", "e")
	for _, id := range []raft.NodeID{"c", "d"} {
		a.says(id, func(x *Announcement) { x.Able = false })
	}
	a.ask(raft.PromoteMember, "d")
	for range 2 {
		a.decide()
		require.Equal(t, []raft.NodeID{"a", "b", "d"}, a.Voters())
	}
}

func TestANodeThatMayStillRunADroppedGroupIsNotForgotten(t *testing.T) {
	f := newFleet(t, 3, "a b c d?")
	d := f.place("g", "d")
	f.must(Command{Drop: &d})
	f.contact["d"] = Gone
	f.decides()
	require.True(t, f.Node("d").Stays())
}

func TestAReplicaThatStartsOrMovesAwayIsNotChosenToLead(t *testing.T) {
	f := newFleet(t, 3, "a b c d?")
	d := f.place("g", "a", "b", "c")
	f.moves(d, "a", "d")
	f.starts("b")
	for id, want := range map[raft.NodeID]bool{"a": false, "b": false, "c": true, "d": false} {
		require.Equal(t, want, f.mayLead(f.Group(d), id), id)
	}
}
