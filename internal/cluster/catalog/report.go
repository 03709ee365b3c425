package catalog

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/raft"
)

// NewReport returns what a leader has to tell the catalog, or nil. log has the group's configurations
// up to its commit index, of which the last is not joint.
func (s *State) NewReport(g *Group, log []raft.ConfigurationEntry, commit raft.Index) *Report {
	r := &Report{
		Definition: g.Definition, Version: s.Version, Since: g.At, At: commit, Members: log[len(log)-1].Configuration,
	}
	for _, e := range log {
		for _, m := range e.Configuration.Members {
			unseen := e.ID.Index > g.At && roleIn(g.Members, m.ID) == Removed && roleIn(r.Members, m.ID) == Removed
			if unseen && !g.Imported && !slices.Contains(r.Passed, m.ID) {
				r.Passed = append(r.Passed, m.ID)
			}
		}
	}
	if !g.Imported && r.Members.Equal(g.Members) && r.Passed == nil &&
		len(s.openGoals(g, r.Members, s.Version)) == len(g.Goals) {
		return nil
	}
	return r
}

// report records a group's members. A difference that the catalog has not asked for comes from an
// operator, and becomes the intent.
func (s *State) report(r *Report) {
	g := s.Group(r.Definition)
	if g == nil || !g.Active || r.Since != g.At || r.At < g.At {
		return
	}
	s.learnNodes(g.Members, r.Members)
	unasked := s.unasked(g, r)
	resized := !g.Imported && !g.everywhere() && len(unasked) > 0
	g.Goals = s.openGoals(g, r.Members, r.Version)
	g.Initial = g.Initial && g.Members.Equal(r.Members)
	g.Imported = false
	g.Members = r.Members
	g.At = r.At
	for _, id := range unasked {
		if roleIn(g.Members, id) == Removed && s.Changing(g, id) {
			s.cancelJoin(id)
		}
		if n := s.Node(id); n != nil {
			n.Role = s.highestRole(id)
			n.ReplacedBy = raft.None
		}
		if s.role(id) == Removed {
			s.cancelJoin(id)
		}
	}
	if resized {
		g.Placement = &Placement{Replicas: uint16(max(1, len(s.plannedVoters(g)))), Settings: g.Placement.Settings}
	}
}

// unasked returns the nodes whose role a report changes although the catalog has not asked for that.
func (s *State) unasked(g *Group, r *Report) (ids []raft.NodeID) {
	for _, n := range s.Nodes {
		before, after := roleIn(g.Members, n.ID), roleIn(r.Members, n.ID)
		switch {
		case before == after && !slices.Contains(r.Passed, n.ID) && !(g.Imported && after != Removed):
		case n.ReplacedBy != raft.None &&
			(n.Role != Removed || after <= before || n.ID.Name() == n.ReplacedBy.Name()):
		case after != Removed && (g.hasGoal(n.ID) || len(s.predecessors(g.Members, n.ID)) > 0):
		case after == Removed && (n.Role == Removed || before != Removed && g.hasGoal(n.ID)):
		default:
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// learnNodes records new nodes, addresses and priorities.
func (s *State) learnNodes(before, after raft.Configuration) {
	for _, m := range after.Members {
		if m.Directory == [16]byte{} {
			continue
		}
		n := s.Node(m.ID)
		if n == nil {
			s.Nodes = append(s.Nodes, Node{ID: m.ID, Directory: m.Directory, Address: m.Address, Priority: m.Priority})
			continue
		}
		old, wasMember := before.Member(m.ID)
		if wasMember && old.Address != m.Address || !wasMember && n.Role == Removed {
			n.Address = m.Address
		}
		if wasMember && old.Priority != m.Priority {
			n.Priority = m.Priority
		}
	}
}
