package catalog

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/raft"
)

// settle draws the consequences of the commands of one entry.
func (s *State) settle() {
	lost := map[raft.NodeID]bool{}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if n.Role != Removed && n.ReplacedBy != raft.None && s.highestRole(n.ID) == Removed {
			n.Role = Removed
		}
		if n.Role == Removed && n.ReplacedBy != raft.None && n.IfLost {
			lost[n.ID] = true
		}
	}
	if s.Automatic() {
		s.updateTarget()
	}
	listed := s.Unlisted() == raft.None
	load := &load{state: s}
	for i := range s.Groups {
		switch g := &s.Groups[i]; {
		case g.Dropped:
			g.Claims = slices.DeleteFunc(g.Claims, func(c Claim) bool { return lost[c.Node] })
		case !g.Active:
			g.Members = s.firstMembers(g, load)
			listed := listed || s.needsNoLists(g)
			g.Active = listed && !g.MayRunElsewhere() && g.majorityClaimed(g.Members.Voters())
			g.Initial = g.Active
		case !g.Everywhere() && !g.Imported:
			for _, id := range s.missingVoters(g, load) {
				s.setGoal(g, addition(s.Node(id)))
			}
		case s.Automatic() && !g.Imported:
			s.alignRoles(g)
		}
	}
	s.prune()
}

// needsNoLists reports whether no unlisted node can have begun a group with other voters. That is so if the
// catalog has chosen its ID, or if its voters are the founders, with whom groups began before the catalog.
func (s *State) needsNoLists(g *Group) bool {
	return g.Request != 0 || s.anyRunning(func(x *Group) bool {
		return x.Initial && x.Members.Members[0].Directory == [16]byte{} && len(g.Members.Learners()) == 0 &&
			slices.Equal(x.Members.Voters(), g.Members.Voters())
	})
}

// firstMembers returns the members with which a group would start now.
func (s *State) firstMembers(g *Group, load *load) raft.Configuration {
	if !g.Everywhere() {
		return s.membersOf(append(s.plannedVoters(g), s.missingVoters(g, load)...))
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
	case !g.Everywhere():
		return int(g.Placement.Replicas)
	case g.Initial: // An older release may have started it on the founder alone.
		return max(len(s.plannedVoters(g)), min(3, len(s.Voters())))
	}
	return len(s.plannedVoters(g))
}

// missingVoters returns the nodes that bring a placed group up to its number of replicas.
func (s *State) missingVoters(g *Group, load *load) []raft.NodeID {
	planned := s.plannedVoters(g)
	missing := int(g.Placement.Replicas) - len(planned)
	if missing <= 0 {
		return nil
	}
	free := slices.DeleteFunc(s.Voters(), func(id raft.NodeID) bool { return slices.Contains(planned, id) })
	return load.choose(free, missing, func(id raft.NodeID) bool { return !s.Node(id).Unreachable })
}

// load is the number of replicas on each node. It is counted when it is first needed.
type load struct {
	state    *State
	replicas map[raft.NodeID]int
}

// choose returns up to count of the nodes for new replicas: reachable ones first, then those with the fewest.
func (l *load) choose(nodes []raft.NodeID, count int, reachable func(raft.NodeID) bool) []raft.NodeID {
	if len(nodes) == 0 {
		return nil
	}
	if l.replicas == nil {
		l.count()
	}
	cost := map[raft.NodeID]int{}
	for _, id := range nodes {
		cost[id] = l.replicas[id]
		if !reachable(id) {
			cost[id] += MaxGroups
		}
	}
	slices.SortStableFunc(nodes, func(a, b raft.NodeID) int { return cmp.Compare(cost[a], cost[b]) })
	nodes = nodes[:min(count, len(nodes))]
	for _, id := range nodes {
		l.replicas[id]++
	}
	return nodes
}

func (l *load) count() {
	l.replicas = map[raft.NodeID]int{}
	for i := range l.state.Groups {
		if g := &l.state.Groups[i]; !g.Dropped {
			for _, id := range l.state.plannedVoters(g) {
				l.replicas[id]++
			}
		}
	}
}

// Place chooses the voters of a new group: the named nodes, and as many others as it takes to have count.
// It prefers reachable nodes, and then those with few replicas.
func (s *State) Place(named []raft.NodeID, count int, reachable func(raft.NodeID) bool) ([]raft.NodeID, error) {
	voters := s.Voters()
	var chosen []raft.NodeID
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
	free := slices.DeleteFunc(voters, func(id raft.NodeID) bool { return slices.Contains(chosen, id) })
	return append(chosen, (&load{state: s}).choose(free, count-len(chosen), reachable)...), nil
}

// prune keeps the tombstones within their limits.
func (s *State) prune() {
	s.Groups = slices.DeleteFunc(s.Groups, func(g Group) bool {
		gone := g.Placement != nil && s.Stopped(&g) &&
			!slices.ContainsFunc(g.Claims, func(c Claim) bool { return s.role(c.Node) != Removed })
		if gone {
			s.Dropped = append(s.Dropped, g.ID)
		}
		return gone
	})
	s.Dropped = s.Dropped[max(0, len(s.Dropped)-maxDroppedGroups):]
	departed := s.pruneDeparted()
	if len(s.Nodes)-departed <= MaxNodes+maxRemovedNodes {
		return
	}
	oldest := slices.IndexFunc(s.Nodes, func(n Node) bool {
		return max(n.Role, s.highestRole(n.ID)) == Removed && !s.departed(&n)
	})
	if oldest >= 0 {
		s.deleteNode(oldest)
	}
}

// deleteNode deletes the record at an index of Nodes.
func (s *State) deleteNode(i int) {
	for g := range s.running {
		g.Claims = slices.DeleteFunc(g.Claims, func(c Claim) bool { return c.Node == s.Nodes[i].ID })
	}
	s.Nodes = slices.Delete(s.Nodes, i, i+1)
}
