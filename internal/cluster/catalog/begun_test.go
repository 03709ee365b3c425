package catalog

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAGroupHasNotBegunOnlyIfItCanRunNowhere(t *testing.T) {
	d := Definition{ID: 3, Name: "flags"}
	alsoRuns := func(other Definition) func(*State, *Group) {
		return func(s *State, _ *Group) { s.insert(Group{Definition: other, Active: true}) }
	}
	for name, x := range map[string]struct {
		edit func(*State, *Group)
		want bool
	}{
		"declared":             {func(*State, *Group) {}, true},
		"beside another group": {alsoRuns(Definition{ID: 1, Name: "kv"}), true},
		"founder has vouched":  {func(_ *State, g *Group) { g.Inherited, g.Vouched = true, true }, true},
		"unknown":              {func(s *State, _ *Group) { s.Groups = nil }, false},
		"active":               {func(_ *State, g *Group) { g.Active = true }, false},
		"dropped":              {func(_ *State, g *Group) { g.Dropped = true }, false},
		"created at run time":  {func(_ *State, g *Group) { g.Placement = &Placement{} }, false},
		"inherited":            {func(_ *State, g *Group) { g.Inherited = true }, false},
		"node has not listed":  {func(s *State, _ *Group) { s.Nodes[0].Unlisted = true }, false},
		"name runs":            {alsoRuns(Definition{ID: 4, Name: "flags"}), false},
		"ID runs":              {alsoRuns(Definition{ID: 3, Name: "flag"}), false},
	} {
		s := &State{Nodes: []Node{{ID: "n1", Role: Voter}}, Groups: []Group{{Definition: d}}}
		x.edit(s, &s.Groups[0])
		require.Equal(t, x.want, s.HasNotBegun(d), name)
	}
}
