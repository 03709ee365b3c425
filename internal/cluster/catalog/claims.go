package catalog

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/raft"
)

// This file lets a placed replica return to a node that it has left. With the old claim in place, the new replica
// would count as one that has lost its votes, and wait for all voters, including the dead one that it replaces.

// mayRelease reports whether a node can give up its claim on a running group.
func (s *State) mayRelease(g *Group, id raft.NodeID) bool {
	switch {
	case !s.Automatic(), !g.isPlaced(): // Only the policy moves a replica back, and only that of a placed group.
		return false
	case g.Term == 0: // There would be no VoteFloor, which makes the node's next replica safe.
		return false
	case g.hasGoal(id): // The goal may be that of a leader which is adding the node again.
		return false
	default:
		return g.Claim(id) != 0 && !s.Places(g, id)
	}
}

// awaitsRelease reports whether a node that is no member still has a claim on a placed group. It may have deleted its
// replica, and a goal would keep it from releasing the claim, so it must not be given a new replica yet.
func (g *Group) awaitsRelease(id raft.NodeID) bool {
	return g.Term != 0 && g.Claim(id) != 0 && roleIn(g.Members, id) == Removed
}

func (g *Group) release(id raft.NodeID) {
	g.Claims = slices.DeleteFunc(g.Claims, func(c Claim) bool { return c.Node == id })
	g.Reused = true
}

// VoteFloor returns the entry that a new replica must treat as one that it has acknowledged, or zero.
//
// The entry is committed, and follows the removal of every node that has released its claim. The new replica thus
// votes for no candidate, and follows no leader, whose configuration could count the earlier replica.
func (g *Group) VoteFloor() raft.EntryID {
	if !g.Reused {
		return raft.EntryID{}
	}
	return raft.EntryID{Index: g.At, Term: g.Term}
}
