package catalog

import (
	"cmp"
	"slices"

	"github.com/ledgerkv/ledgerkv/raft"
)

// This file plans how a group follows the roles that the policy has assigned.

// moveVotes returns the joint change that brings a group's voters closer to the nodes' roles. waits reports whether
// a learner can't be promoted yet.
//
// It takes only the votes that the group has in excess. So the group keeps its number of voters if a new voter
// never catches up, or if the policy has changed its mind halfway.
func (s *State) moveVotes(c raft.Configuration, peers Peers, waits func(raft.NodeID) bool) (step Step) {
	var outgoing []raft.NodeID
	for _, m := range c.Members {
		n := s.Node(m.ID)
		votes := n.Stays() && n.Role == Voter
		switch {
		case m.Voter && !votes:
			outgoing = append(outgoing, m.ID)
		case m.Voter, !votes:
		case n.Leaving: // It may stop without waiting for a vote that it does not have yet.
		case !waits(m.ID) && peers.CaughtUp(m.ID):
			step = append(step, raft.MemberChange{Kind: raft.PromoteMember, ID: m.ID})
		}
	}
	excess := min(len(outgoing), len(c.Voters())+len(step)-len(s.Voters()))
	if excess <= 0 {
		return step
	}
	// Those that are down go first, as the group's next majority needs the others.
	down := func(id raft.NodeID) int { return oneIf(peers.Lost(id)) }
	slices.SortStableFunc(outgoing, func(a, b raft.NodeID) int { return cmp.Compare(down(b), down(a)) })
	for _, id := range outgoing[:excess] {
		step = append(step, raft.MemberChange{Kind: raft.DemoteMember, ID: id})
	}
	return step
}

// planVotes is moveVotes for a group on all nodes.
func (s *State) planVotes(g *Group, peers Peers) Step {
	// A node with a predecessor gets its vote from the replacement.
	step := s.moveVotes(g.Members, peers, func(id raft.NodeID) bool { return len(s.predecessors(g.Members, id)) > 0 })
	for i, change := range step {
		step[i].Force = slices.ContainsFunc(g.Goals, func(x Goal) bool { return x.ID == change.ID && x.Force })
	}
	return step
}

// planOwnAutomatically is PlanOwn with automatic membership.
func (s *State) planOwnAutomatically(c raft.Configuration, peers Peers) (steps []Step) {
	votes := s.moveVotes(c, peers, func(id raft.NodeID) bool { return !s.mayReplace(s.predecessors(c, id), peers) })
	var learners Step
	for n := range s.staying {
		if _, member := c.Member(n.ID); !member {
			steps = append(steps, Step{{Kind: raft.AddLearner, ID: n.ID, Address: n.Address, Directory: n.Directory}})
		}
	}
	for _, m := range c.Members {
		// The record of a forgotten node may be gone.
		unused := max(s.role(m.ID), s.highestRole(m.ID)) == Removed && !s.delaysDrop(m.ID)
		if n := s.Node(m.ID); unused && !m.Voter {
			learners = append(learners, raft.MemberChange{Kind: raft.RemoveMember, ID: m.ID})
		} else if n != nil && n.Address != m.Address {
			learners = append(learners, raft.MemberChange{Kind: raft.SetAddress, ID: m.ID, Address: n.Address})
		}
	}
	steps = append([]Step{votes, learners}, steps...)
	return slices.DeleteFunc(steps, func(step Step) bool { return len(step) == 0 })
}
