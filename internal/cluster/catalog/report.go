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
	switch {
	case g.Imported, g.Omitted: // Only a report clears these marks, even if the members are the same.
		return r
	case !r.Members.Equal(g.Members), r.Passed != nil: // The members have changed, if only for a while.
		return r
	case len(s.openGoals(g, r.Members, s.Version)) != len(g.Goals): // Only a leader that has seen a goal ends it.
		return r
	default:
		return nil
	}
}

// report records a group's members. A difference that the catalog has not asked for comes from an
// operator, and becomes the intent.
func (s *State) report(r *Report) {
	g := s.Group(r.Definition)
	switch {
	case g == nil, !g.Active:
		return
	case g.Dropped: // Its members no longer say anything about the nodes' roles.
		return
	case r.Since != g.At, r.At < g.At: // A stale report would take the catalog back to earlier members.
		return
	}
	known := slices.Clone(s.Nodes)
	s.learnNodes(g.Members, r.Members)
	unasked := s.unasked(g, r)
	for _, id := range unasked {
		if !g.Imported && roleIn(r.Members, id) < roleIn(g.Members, id) {
			s.Node(id).Enrolled = true // so that its own request to join does not undo the change
		}
	}
	before, imported := g.Members, g.Imported
	resized := !g.Imported && !g.Everywhere() && len(unasked) > 0
	if changesVoters(g.Members, r.Members) {
		g.arranged = resized
	}
	g.Goals = s.openGoals(g, r.Members, r.Version)
	// Otherwise two leaders that each omit the other's group would report in turn forever.
	marksOmitted := !g.Omitted || !g.Members.Equal(r.Members)
	g.Initial = g.Initial && g.Members.Equal(r.Members)
	g.Imported = false
	g.Members = r.Members
	g.At = r.At
	g.Term = r.Term
	for x := range s.running {
		x.Omitted = x != g && (x.Omitted || (marksOmitted && slices.Contains(r.Omitted, x.ID)))
	}
	for _, id := range unasked {
		isNew := !slices.ContainsFunc(known, func(n Node) bool { return n.ID == id })
		switch n := s.Node(id); {
		case !s.Automatic():
			s.adoptRole(g, n)
		// It has joined before the catalog began, and nobody has removed it. The rule begins with format 3, so
		// that earlier entries have the same effect in every replay.
		case s.Restored && imported && isNew && !n.Forgotten:
			s.adoptRole(g, n)
		case g.Everywhere() && (!imported || n.Role == Removed):
			s.adoptEverywhere(n, roleIn(before, id), roleIn(g.Members, id))
		case n.Role == Removed && roleIn(before, id) == Removed: // An operator has added a new node to a placed group.
			s.adoptEverywhere(n, Removed, roleIn(g.Members, id))
		}
	}
	if resized {
		g.Placement = &Placement{Replicas: uint16(max(1, len(s.plannedVoters(g)))), Settings: g.Placement.Settings}
	}
}

// changesVoters reports whether two configurations differ in the members that vote, or that Raft is to promote.
func changesVoters(before, after raft.Configuration) bool {
	return slices.ContainsFunc(slices.Concat(before.Members, after.Members), func(m raft.Member) bool {
		return (roleIn(before, m.ID) == Voter) != (roleIn(after, m.ID) == Voter)
	})
}

// adoptRole makes an operator's change of one group the intent.
func (s *State) adoptRole(g *Group, n *Node) {
	if roleIn(g.Members, n.ID) == Removed && s.Changing(g, n.ID) {
		s.cancelJoin(n.ID)
	}
	n.ReplacedBy = raft.None
	// A node needs no replica of a placed group to keep its role.
	if role := s.highestRole(n.ID); role > n.Role || s.anyRunning((*Group).Everywhere) {
		n.Role = role
	}
	if n.Role == Removed {
		s.cancelJoin(n.ID)
	}
}

// unasked returns the nodes whose role a report changes although the catalog has not asked for that.
func (s *State) unasked(g *Group, r *Report) (ids []raft.NodeID) {
	// A first member of the catalog may have left the groups before they were recorded.
	importsKnown := g.Imported && !s.anyRunning(func(x *Group) bool { return x != g && len(x.Members.Members) == 0 })
	for _, n := range s.Nodes {
		before, after := roleIn(g.Members, n.ID), roleIn(r.Members, n.ID)
		// All members of a group that is older than the catalog were an operator's choice.
		imported := g.Imported && after != Removed
		// An omitted group has not counted toward the node's role, and turns out to be running.
		resumed := g.Omitted && after > n.Role
		// No report shows a change for a node that left before the import, so it would keep its vote in the catalog.
		leftEarly := importsKnown && !n.Enrolled && s.highestRole(n.ID) == Removed
		unseen := imported || resumed || leftEarly
		changed := before != after || unseen || slices.Contains(r.Passed, n.ID)
		replaced := n.ReplacedBy != raft.None && (n.Role != Removed || after <= before || n.ID.Name() == n.ReplacedBy.Name())
		arrives := after != Removed && (g.hasGoal(n.ID) || len(s.predecessors(g.Members, n.ID)) > 0)
		leaves := after == Removed && (n.Role == Removed || (before != Removed && g.hasGoal(n.ID)))
		if changed && !replaced && !arrives && !leaves {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// AddsOutsider reports whether a group's members include a new one that is not in the catalog. Such a node
// may lead the group, and can't report.
func (s *State) AddsOutsider(g *Group, members raft.Configuration) bool {
	return g != nil && slices.ContainsFunc(members.Members, func(m raft.Member) bool {
		return s.role(m.ID) == Removed && (g.Imported || roleIn(g.Members, m.ID) == Removed)
	})
}

// learnNodes records new nodes, addresses and priorities.
func (s *State) learnNodes(before, after raft.Configuration) {
	for _, m := range after.Members {
		if m.Directory == [16]byte{} {
			continue
		}
		n := s.Node(m.ID)
		old, wasMember := before.Member(m.ID)
		if n == nil {
			s.Nodes = append(s.Nodes, Node{
				ID: m.ID, Directory: m.Directory, Address: m.Address, Priority: m.Priority,
				Forgotten: wasMember && s.MayHaveForgotten(),
			})
			continue
		}
		if (wasMember && old.Address != m.Address) || (!wasMember && n.Role == Removed) {
			n.Address = m.Address
		}
		if wasMember && old.Priority != m.Priority {
			n.Priority = m.Priority
		}
	}
}

// IsCurrent returns true only if a leader whose log ends with this configuration has nothing to report.
func (g *Group) IsCurrent(last *raft.ConfigurationEntry) bool {
	if g.Imported || g.Omitted || len(g.Goals) > 0 {
		return false
	}
	return last.ID.Index <= g.At && last.Configuration.Equal(g.Members)
}
