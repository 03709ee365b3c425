package controller

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/node/admission"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/raft"
)

// HasQuorum reports whether counts is true for a majority of the voters, in both halves of a joint configuration.
func HasQuorum(c raft.Configuration, counts func(raft.NodeID) bool) bool {
	outgoing := c.Outgoing()
	missing := len(slices.DeleteFunc(c.Outgoing(), counts))
	return admission.IsMajority(c, counts) && (!c.Joint || 2*missing < len(outgoing))
}

// HasRole reports whether a committed configuration gives this node a member's vote.
func HasRole(r *replica.Replica, self raft.NodeID, want raft.Member) bool {
	active, settled := r.SettledMembers()
	m, member := active.Configuration.Member(self)
	return settled && member && m.Voter == want.Voter
}

// LacksMajority reports whether most voters of a group are lost, apart from this node.
func (c *Loop) LacksMajority(g *catalog.Group, self raft.NodeID) bool {
	return !g.HasMajority(func(id raft.NodeID) bool { return id == self || c.node.Links.IsAlive(id) })
}
