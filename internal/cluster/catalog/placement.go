package catalog

import (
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
		case g.Waits():
			s.settleWaiting(g, load)
		case !g.Active:
			g.Members = s.firstMembers(g, load)
			listed := listed || s.needsNoLists(g)
			g.Active = listed && !g.MayRunElsewhere() && g.majorityClaimed(g.Members.Voters())
			g.Initial = g.Active
		case !g.Everywhere() && s.isComplete(g): // Nearly all groups are, and each entry visits them.
		case !g.Everywhere() && !g.Imported:
			if s.Automatic() {
				s.moveToSuccessors(g)
			}
			for _, id := range s.missingVoters(g, load) {
				s.setGoal(g, placing(id))
			}
		case s.Automatic() && !g.Imported:
			s.alignRoles(g)
		}
	}
	s.prune()
}

// isComplete returns true only if a placed group has all its voters, and none of them is to be replaced.
func (s *State) isComplete(g *Group) bool {
	if len(g.Goals) > 0 || len(g.Members.Members) < int(g.Placement.Replicas) {
		return false
	}
	for i := range g.Members.Members {
		m := &g.Members.Members[i]
		n := s.Node(m.ID)
		if !m.Voter || m.Replaces != raft.None || !n.Stays() || !s.mayVote(g, n) {
			return false
		}
	}
	return true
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
		return s.membersOf(g, s.firstVoters(g, load))
	}
	var all []raft.NodeID
	for _, n := range s.Nodes {
		all = append(all, n.ID)
	}
	return s.membersOf(g, all)
}

// membersOf returns a group's configuration of those nodes that stay. It is empty if none of them votes.
func (s *State) membersOf(g *Group, ids []raft.NodeID) (c raft.Configuration) {
	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		if n := s.Node(id); n.Stays() {
			m := n.member()
			m.Voter = s.mayVote(g, n)
			c.Members = append(c.Members, m)
		}
	}
	if len(c.Voters()) == 0 {
		return raft.Configuration{}
	}
	return c
}

// mayVote reports whether a node is meant to vote in a group if it is a member.
func (s *State) mayVote(g *Group, n *Node) bool {
	switch {
	case n == nil:
		return false
	case !s.Extended, g.Everywhere():
		return n.Role == Voter
	case !g.Active:
		return s.mayHost(n)
	}
	// A spare keeps its placed replicas even if automatic membership is turned off.
	return n.Stays() && g.departure(n.ID) == nil
}

// plannedVoters returns the voters that a group has once all pending changes are made.
func (s *State) plannedVoters(g *Group) (ids []raft.NodeID) {
	for _, m := range g.Members.Members {
		replaced := slices.ContainsFunc(g.Members.Members, func(x raft.Member) bool { return x.Replaces == m.ID })
		// The replica has been given to another node than the member's successor.
		moves := s.Extended && !g.Everywhere() && g.departure(m.ID) != nil
		if (m.Voter || m.Promote) && !replaced && !moves {
			ids = append(ids, s.successor(m.ID))
		}
	}
	for _, goal := range g.Goals {
		if goal.Kind == raft.AddVoter || goal.Promote || (goal.Kind == raft.PromoteMember && s.Places(g, goal.ID)) {
			ids = append(ids, goal.ID)
		}
	}
	ids = slices.DeleteFunc(ids, func(id raft.NodeID) bool { return !s.mayVote(g, s.Node(id)) })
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

// prune keeps the tombstones within their limits.
func (s *State) prune() {
	s.Groups = slices.DeleteFunc(s.Groups, func(g Group) bool {
		gone := g.CreatedAtRunTime() && s.Stopped(&g) &&
			!slices.ContainsFunc(g.Claims, func(c Claim) bool { return s.role(c.Node) != Removed })
		if gone {
			s.Dropped = append(s.Dropped, g.ID)
			s.buried = append(s.buried, buriedGroup{name: g.Name, started: g.Active, swappedAt: g.swappedAt()})
		}
		return gone
	})
	s.Dropped = s.Dropped[max(0, len(s.Dropped)-maxDroppedGroups):]
	s.buried = s.buried[max(0, len(s.buried)-maxDroppedGroups):]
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
