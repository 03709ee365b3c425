package catalog

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/raft"
)

// This file turns the moves of placed replicas into goals. It is part of the catalog's format.

// Move is the policy's decision to plan a placed group's replica on another node. A move from the target of an
// unfinished move redirects that move, or cancels it if To is its source.
type Move struct {
	Group raft.GroupID
	// To is None if the group has more voters than replicas.
	From, To raft.NodeID
}

// isPlaced reports whether a group is on only some nodes, and the catalog knows its members.
func (g *Group) isPlaced() bool { return g.Active && !g.Dropped && !g.Imported && !g.Everywhere() }

// placed yields the groups for which isPlaced is true.
func (s *State) placed(yield func(*Group) bool) {
	for i := range s.Groups {
		if g := &s.Groups[i]; g.isPlaced() && !yield(g) {
			return
		}
	}
}

// Placed returns the running group with an ID if it is on only some nodes, or else nil.
func (s *State) Placed(id raft.GroupID) *Group {
	for i, _ := s.find(id); i < len(s.Groups) && s.Groups[i].ID == id; i++ {
		if s.Groups[i].isPlaced() {
			return &s.Groups[i]
		}
	}
	return nil
}

// placing returns the goal that makes a node a voter of a placed group.
func placing(id raft.NodeID) raft.MemberChange {
	return raft.MemberChange{Kind: raft.AddLearner, ID: id, Promote: true}
}

// departure returns the goal that takes a node's vote in a group, or nil.
func (g *Group) departure(id raft.NodeID) *Goal {
	for i, goal := range g.Goals {
		if goal.ID == id && (goal.Kind == raft.RemoveMember || goal.Kind == raft.DemoteMember) {
			return &g.Goals[i]
		}
	}
	return nil
}

// move ignores a move that no longer fits its group. Assign.Basis does not cover the groups, because their reports
// would void every decision while hundreds of them move.
//
// It sets both goals even if the reported members fulfill them, because a leader may be making the opposite change.
func (s *State) move(m Move) {
	g := s.Placed(m.Group)
	if g == nil {
		return
	}
	switch planned := s.plannedVoters(g); {
	case !slices.Contains(planned, m.From):
		return
	case m.To == raft.None:
		if len(planned) <= int(g.Placement.Replicas) {
			return
		}
	case slices.Contains(planned, m.To), !s.mayHost(s.Node(m.To)), g.awaitsRelease(m.To):
		return
	default:
		s.setGoal(g, placing(m.To))
	}
	s.setGoal(g, raft.MemberChange{Kind: raft.RemoveMember, ID: m.From})
}

// moveToSuccessors turns the replacement of a node into a move, which the policy can redirect like any other.
func (s *State) moveToSuccessors(g *Group) {
	for _, m := range g.Members.Members {
		departure := g.departure(m.ID)
		if s.Node(m.ID).Stays() || (departure != nil && departure.Kind == raft.RemoveMember) {
			continue
		}
		by := s.Node(s.successor(m.ID))
		if departure == nil && roleIn(g.Members, m.ID) == Voter && by.Stays() {
			s.setGoal(g, placing(by.ID))
		}
		s.setGoal(g, raft.MemberChange{Kind: raft.RemoveMember, ID: m.ID})
	}
}
