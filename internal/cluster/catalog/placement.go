package catalog

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/raft"
)

// settle draws the consequences of the commands of one entry.
func (s *State) settle() {
	listed := true
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if n.Role != Removed && n.ReplacedBy != raft.None && s.highestRole(n.ID) == Removed {
			n.Role = Removed
		}
		listed = listed && !(n.Unlisted && n.Stays())
	}
	for i := range s.Groups {
		switch g := &s.Groups[i]; {
		case g.Dropped:
		case !g.Active:
			g.Members = s.firstMembers(g)
			g.Active = listed && s.majorityClaimed(g)
			g.Initial = g.Active
		case !g.everywhere() && !g.Imported:
			for _, id := range s.missingVoters(g) {
				s.setGoal(g, addition(s.Node(id)))
			}
		}
	}
	s.prune()
}

// firstMembers returns the members with which a group would start now.
func (s *State) firstMembers(g *Group) raft.Configuration {
	if !g.everywhere() {
		return s.membersOf(append(s.plannedVoters(g), s.missingVoters(g)...))
	}
	var all []raft.NodeID
	for _, n := range s.Nodes {
		all = append(all, n.ID)
	}
	return s.membersOf(all)
}

// membersOf returns a configuration of those nodes that stay. It is empty if none of them votes.
func (s *State) membersOf(ids []raft.NodeID) (c raft.Configuration) {
	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		if n := s.Node(id); n.Stays() {
			c.Members = append(c.Members, n.member())
		}
	}
	if len(c.Voters()) == 0 {
		return raft.Configuration{}
	}
	return c
}

// plannedVoters returns the voters that a group has once all pending changes are made.
func (s *State) plannedVoters(g *Group) (ids []raft.NodeID) {
	for _, m := range g.Members.Members {
		replaced := slices.ContainsFunc(g.Members.Members, func(x raft.Member) bool { return x.Replaces == m.ID })
		if (m.Voter || m.Promote) && !replaced {
			ids = append(ids, s.successor(m.ID))
		}
	}
	for _, goal := range g.Goals {
		if goal.Kind == raft.AddVoter || goal.Promote || goal.Kind == raft.PromoteMember && s.Places(g, goal.ID) {
			ids = append(ids, goal.ID)
		}
	}
	ids = slices.DeleteFunc(ids, func(id raft.NodeID) bool { return s.role(id) != Voter })
	slices.Sort(ids)
	return slices.Compact(ids)
}

// IntendedVoters returns how many voters a group is meant to have.
func (s *State) IntendedVoters(g *Group) int {
	switch {
	case !g.everywhere():
		return int(g.Placement.Replicas)
	case g.Initial: // An older release may have started it on the founder alone.
		return max(len(s.plannedVoters(g)), min(3, len(s.Voters())))
	}
	return len(s.plannedVoters(g))
}

// missingVoters returns the nodes that bring a placed group up to its number of replicas.
func (s *State) missingVoters(g *Group) []raft.NodeID {
	planned := s.plannedVoters(g)
	missing := int(g.Placement.Replicas) - len(planned)
	if missing <= 0 {
		return nil
	}
	free := slices.DeleteFunc(s.Voters(), func(id raft.NodeID) bool { return slices.Contains(planned, id) })
	return s.leastLoaded(free, missing)
}

// leastLoaded returns up to count of the nodes, those with the fewest replicas first.
func (s *State) leastLoaded(nodes []raft.NodeID, count int) []raft.NodeID {
	if len(nodes) <= count {
		return nodes
	}
	load := map[raft.NodeID]int{}
	for i := range s.Groups {
		if g := &s.Groups[i]; !g.Dropped {
			for _, id := range s.plannedVoters(g) {
				load[id]++
			}
		}
	}
	slices.SortStableFunc(nodes, func(a, b raft.NodeID) int { return cmp.Compare(load[a], load[b]) })
	return nodes[:count]
}

// Place chooses the voters of a new group: the named nodes, and as many others as it takes to have count.
// It prefers reachable nodes, and then those with few replicas.
func (s *State) Place(named []raft.NodeID, count int, reachable func(raft.NodeID) bool) ([]raft.NodeID, error) {
	voters := s.Voters()
	var chosen, up, down []raft.NodeID
	for _, name := range named {
		id := s.successor(s.Resolve(name))
		if !slices.Contains(voters, id) || slices.Contains(chosen, id) {
			return nil, fmt.Errorf("expected different nodes among the voters %q, found %q", voters, named)
		}
		chosen = append(chosen, id)
	}
	if count < len(chosen) || count > len(voters) {
		return nil, fmt.Errorf("expected %d to %d replicas, found %d", max(1, len(chosen)), len(voters), count)
	}
	for _, id := range voters {
		switch {
		case slices.Contains(chosen, id):
		case reachable(id):
			up = append(up, id)
		default:
			down = append(down, id)
		}
	}
	chosen = append(chosen, s.leastLoaded(up, count-len(chosen))...)
	return append(chosen, s.leastLoaded(down, count-len(chosen))...), nil
}

// prune keeps the tombstones within their limits.
func (s *State) prune() {
	s.Groups = slices.DeleteFunc(s.Groups, func(g Group) bool {
		gone := g.Dropped && g.Placement != nil &&
			!slices.ContainsFunc(g.Claims, func(c Claim) bool { return s.role(c.Node) != Removed })
		if gone {
			s.Dropped = append(s.Dropped, g.ID)
		}
		return gone
	})
	s.Dropped = s.Dropped[max(0, len(s.Dropped)-maxDroppedGroups):]
	if len(s.Nodes) <= MaxNodes+maxRemovedNodes {
		return
	}
	oldest := slices.IndexFunc(s.Nodes, func(n Node) bool { return max(n.Role, s.highestRole(n.ID)) == Removed })
	if oldest < 0 {
		return
	}
	for g := range s.running {
		g.Claims = slices.DeleteFunc(g.Claims, func(c Claim) bool { return c.Node == s.Nodes[oldest].ID })
	}
	s.Nodes = slices.Delete(s.Nodes, oldest, oldest+1)
}
