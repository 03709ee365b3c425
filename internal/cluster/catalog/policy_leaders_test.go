package catalog

import (
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

func TestPlannedLeadersAreEvenAndANewGroupChangesFew(t *testing.T) {
	f := newFleet(t, 3, "a1 a2 a3 a4? a5? a6? a7?")
	for range 200 {
		before := f.Leaders()
		f.spread(1, 3)
		after := f.Leaders()
		maps.DeleteFunc(before, func(g raft.GroupID, id raft.NodeID) bool { return after[g] == id })
		require.LessOrEqual(t, len(before), 10)
	}
	led := map[raft.NodeID]int{}
	for g, id := range f.Leaders() {
		require.True(t, f.Placed(g).Members.IsVoter(id))
		led[id]++
	}
	for n := range f.staying {
		require.InDelta(t, 200.0/7, led[n.ID], 2, "%v", led)
	}
}

func TestOnlyHealthyNodesArePlannedToLead(t *testing.T) {
	for _, a := range []Announcement{{}, {Able: true, Leaving: true}, {Able: true, Starting: true}} {
		f := newFleet(t, 3, "a1 a2 a3")
		f.spread(4, 3)
		f.says("a1", a)
		require.Equal(t, []raft.NodeID{"a2", "a2", "a3", "a3"}, slices.Sorted(maps.Values(f.Leaders())), "%+v", a)
	}
}

func TestNoLeaderIsPlannedWhereOperatorsChoose(t *testing.T) {
	for name, change := range map[string]func(*State, *Group){
		"manual membership": func(s *State, _ *Group) { s.Target = 0 },
		"declared group":    func(_ *State, g *Group) { g.Placement = nil },
		"priority":          func(_ *State, g *Group) { g.Members.Members[0].Priority = 1 },
	} {
		f := newFleet(t, 3, "a1 a2 a3")
		g := f.Group(f.place("g", "a1", "a2", "a3"))
		require.Len(t, f.Leaders(), 1)
		change(&f.State, g)
		require.Empty(t, f.Leaders(), name)
	}
}
