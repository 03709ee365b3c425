package catalog

import (
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/raft"
)

// This file says how placed groups delay a node's stop and its readiness (docs/internals/adr/0018). A group without
// a majority delays neither, because waiting can't help it.

// HasMajority reports whether runs is true for most of a group's reported voters.
func (g *Group) HasMajority(runs func(raft.NodeID) bool) bool { return hasMajority(g.Members, runs) }

func hasMajority(c raft.Configuration, runs func(raft.NodeID) bool) bool {
	voters := c.Voters()
	all := len(voters)
	return 2*len(slices.DeleteFunc(voters, runs)) < all
}

// takers returns the running nodes that can be given a placed replica.
func (s *State) takers(v View) (nodes []*Node) {
	for n := range s.staying {
		if s.mayHost(n) && !n.Leaving && v.Reaches(n.ID) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// movesDelayStop is the part of DelaysStop that concerns placed groups.
func (s *State) movesDelayStop(v View) string {
	takers := s.takers(v)
	for g := range s.placed {
		votes := g.Members.IsVoter(v.Self)
		if (!votes && !g.hasGoal(v.Self)) || !g.HasMajority(v.Reaches) {
			continue
		}
		planned := s.plannedVoters(g)
		hasTaker := slices.ContainsFunc(takers, func(n *Node) bool { return !g.Members.IsVoter(n.ID) })
		staysHere := slices.Contains(planned, v.Self) && s.awaitsRestart(g, s.Node(v.Self), v.Reaches)
		switch {
		case !votes && g.departure(v.Self) != nil:
			// Its leader may not have seen yet that the move to this node is cancelled.
			return fmt.Sprintf("waiting for group %q to confirm that this node has no vote", g.Name)
		case !votes:
			// The move is redirected to a running node, or else cancelled.
			takesOver := func(id raft.NodeID) bool {
				return g.Members.IsVoter(id) || slices.Contains(takers, s.Node(id))
			}
			if slices.Contains(planned, v.Self) && slices.ContainsFunc(s.hosts(planned), takesOver) {
				return fmt.Sprintf("waiting for the move of group %q to this node to be cancelled", g.Name)
			}
		// A node that keeps its replica waits too, because the other moves need the old majority.
		case hasTaker && !staysHere, len(g.Members.Voters()) > len(planned):
			return fmt.Sprintf("waiting for group %q to be copied to another node", g.Name)
		}
	}
	return ""
}

// movesDelayReadiness is the part of DelaysReadiness that concerns placed groups.
func (s *State) movesDelayReadiness(v View) string {
	takers := s.takers(v)
	// A node that is out of reach may be back in a moment, so only the catalog's verdict gives a group up.
	mayRun := func(id raft.NodeID) bool { return v.Reaches(id) || (s.Node(id).Stays() && !s.Node(id).Absent) }
	for g := range s.placed {
		// This node has only just started, so it may not be able yet.
		mayTake := func(n *Node) bool { return (n.Able || n.ID == v.Self) && !g.Members.IsVoter(n.ID) }
		repairable := slices.ContainsFunc(takers, mayTake)
		if !repairable || !g.HasMajority(mayRun) {
			continue
		}
		voters := g.Members.Voters()
		if len(voters) < int(g.Placement.Replicas) {
			return fmt.Sprintf("waiting for group %q, which has %d of %d replicas", g.Name, len(voters), g.Placement.Replicas)
		}
		for _, id := range voters {
			if n := s.Node(id); !n.Stays() || n.isAway() || !v.Reaches(id) {
				return fmt.Sprintf("waiting for %s to answer, or for its replica of group %q to be rebuilt", id, g.Name)
			}
		}
	}
	return ""
}
