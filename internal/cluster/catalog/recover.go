package catalog

import (
	"errors"
	"slices"

	"github.com/ledgerkv/ledgerkv/raft"
)

// Recover replaces a placed group that has lost its majority with a copy of one replica. The copy keeps the name and
// gets a new ID, so the old voters can't take part in it if they return.
type Recover struct {
	// Group is the old group's ID, and Since its Group.At.
	Group raft.GroupID
	Since raft.Index
	// ID is that of the copy, which is complete and durable on Node.
	ID   raft.GroupID
	Node raft.NodeID
	// Last is the last entry of the copy, in which Node is the only member.
	Last raft.EntryID
	// Unreachable are the nodes that should get no replica.
	Unreachable []raft.NodeID
	// Request tells a repeated command from another node's recovery that has chosen the same ID.
	Request uint64
}

// Alone returns the members of a group that is recovered on a node.
func (n *Node) Alone() raft.Configuration {
	m := n.member()
	m.Voter = true
	return raft.Configuration{Members: []raft.Member{m}}
}

// IsTaken reports whether a group has, or had, an ID.
func (s *State) IsTaken(id raft.GroupID) bool {
	_, found := s.find(id)
	return found || slices.Contains(s.Dropped, id)
}

func (s *State) recover(r *Recover) error {
	// Every replica has had to read this entry's format.
	s.extend()
	old, n := s.Placed(r.Group), s.Node(r.Node)
	switch done := s.Placed(r.ID); {
	case done != nil && done.Request == r.Request:
		return nil
	case old == nil || old.At != r.Since:
		return errors.New("the group has changed, or was dropped or recovered meanwhile")
	case s.IsTaken(r.ID):
		return errors.New("a group was created at the same moment; try again")
	case !n.Stays():
		return errors.New("this node is no member of the cluster")
	}
	g := Group{
		Definition: old.Definition, Placement: old.Placement, Request: r.Request, Active: true,
		Members: n.Alone(), At: r.Last.Index, Term: r.Last.Term, Claims: []Claim{{Node: r.Node, Number: 1}},
		// The log still has the old group's configurations, which name nodes that may get a new replica.
		Reused: true,
	}
	g.ID = r.ID
	// Without claims the old group counts as stopped, which frees its name and lets its nodes be forgotten.
	old.Dropped = true
	old.Goals = nil
	old.Claims = nil
	s.insert(g)
	s.LastID = max(s.LastID, r.ID)
	s.markUnreachable(r.Unreachable)
	return nil
}

func (s *State) markUnreachable(ids []raft.NodeID) {
	for i, n := range s.Nodes {
		s.Nodes[i].Unreachable = slices.Contains(ids, n.ID)
	}
}
