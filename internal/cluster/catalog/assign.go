package catalog

import (
	"hash/fnv"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/codec"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file applies the policy's decisions. Unlike the policy, it is part of the catalog's format.

// maxForgottenNodes limits the records of the nodes that have departed without an operator.
const maxForgottenNodes = 128

// Assign is a decision of the policy; see [State.Decide].
type Assign struct {
	// Basis identifies the nodes' records from which the decision was made. It is ignored if they have changed.
	Basis uint64
	Nodes []Assignment
	Moves []Move
}

// Assignment is a node's new state. The role Removed forgets the node.
type Assignment struct {
	ID     raft.NodeID
	Role   Role
	Absent bool
}

// basis returns a hash of the target and the nodes' records.
func (s *State) basis() uint64 {
	h := fnv.New64a()
	_, _ = h.Write(encode(extendedFormat, func(c *codec.Coder) {
		codec.Uint(c, &s.Target)
		codec.Records(c, &s.Nodes)
	}))
	return h.Sum64()
}

func (s *State) assign(a *Assign) {
	if !s.Automatic() || a.Basis != s.basis() {
		return
	}
	for _, x := range a.Nodes {
		n := s.Node(x.ID)
		if !n.Stays() {
			continue
		}
		n.Absent = x.Absent
		switch x.Role {
		case n.Role:
		case Removed:
			s.forget(n)
		case Learner, Voter:
			s.setRole(n, x.Role)
		}
	}
	for _, m := range a.Moves {
		s.move(m)
	}
}

// setRole changes a node's role in the groups that are on all nodes. It sets a goal even where the reported
// members have that role, because a leader may be making the opposite change.
func (s *State) setRole(n *Node, role Role) {
	n.Role = role
	for g := range s.running {
		if g.Everywhere() {
			s.setGoal(g, roleChange(n))
		}
	}
}

// roleChange returns the change that gives a member of a group its node's role.
func roleChange(n *Node) raft.MemberChange {
	switch n.Role {
	case Voter:
		return raft.MemberChange{Kind: raft.PromoteMember, ID: n.ID}
	case Learner:
		return raft.MemberChange{Kind: raft.DemoteMember, ID: n.ID}
	}
	return raft.MemberChange{Kind: raft.RemoveMember, ID: n.ID}
}

func (s *State) forget(n *Node) {
	n.Role = Removed
	n.Forgotten = true
	s.cancelJoin(n.ID)
	s.setGoals(roleChange(n))
}

// alignRoles sets the goals that a group on all nodes lacks to give each node its role.
func (s *State) alignRoles(g *Group) {
	for n := range s.staying {
		switch role := roleIn(g.Members, n.ID); {
		case role == n.Role, g.hasGoal(n.ID), len(s.predecessors(g.Members, n.ID)) > 0:
		case role == Removed:
			s.setGoal(g, raft.MemberChange{Kind: raft.AddLearner, ID: n.ID})
		default:
			s.setGoal(g, roleChange(n))
		}
	}
	for _, m := range g.Members.Members {
		if n := s.Node(m.ID); n != nil && n.Role == Removed && !g.hasGoal(n.ID) {
			s.setGoal(g, roleChange(n))
		}
	}
}

// adoptEverywhere applies an operator's change of one group to the whole cluster. With automatic membership, all
// groups that are on all nodes have the same roles.
func (s *State) adoptEverywhere(n *Node, before, after Role) {
	switch {
	case after == before, before == Removed && n.Role != Removed: // The group has only been out of date.
	case after == Removed:
		s.removeNode(n)
		s.setGoals(roleChange(n))
	default:
		n.Forgotten = false
		n.Enrolled = true
		n.ReplacedBy = raft.None
		s.setRole(n, after)
		s.fix(n)
	}
}

// departed reports whether a node has left the cluster without an operator.
func (s *State) departed(n *Node) bool {
	lostItsDisk := s.Automatic() && n.ReplacedBy != raft.None && n.IfLost
	return n.Role == Removed && (n.Forgotten || lostItsDisk)
}

// pruneDeparted limits the records of departed nodes, and returns their number. They have their own limit, so that
// they can't push out the record of an operator's removal.
func (s *State) pruneDeparted() (count int) {
	for i := range s.Nodes {
		if s.departed(&s.Nodes[i]) {
			count++
		}
	}
	for count > maxForgottenNodes {
		oldest := slices.IndexFunc(s.Nodes, func(n Node) bool { return s.departed(&n) && s.highestRole(n.ID) == Removed })
		if oldest < 0 {
			break
		}
		for g := range s.running { // A group that runs nowhere never ends its goals.
			g.Goals = slices.DeleteFunc(g.Goals, func(x Goal) bool { return x.ID == s.Nodes[oldest].ID })
		}
		s.deleteNode(oldest)
		count--
	}
	return count
}

// MayHaveForgotten reports whether the catalog may have deleted the record of a node that has departed.
func (s *State) MayHaveForgotten() bool { return s.Extended && len(s.Nodes) > maxForgottenNodes }
