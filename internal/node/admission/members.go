package admission

import (
	"errors"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// HasMember reports whether the active configuration of any group has a node with an ID or name.
func (gate *Gate) HasMember(id raft.NodeID) bool {
	return slices.ContainsFunc(gate.node.Replicas(), func(r *replica.Replica) bool {
		_, member := r.Members().Configuration.Find(id)
		return member
	})
}

// HasOtherMembers reports whether the node has, or waits for, a group with other members.
func (gate *Gate) HasOtherMembers() bool {
	return slices.ContainsFunc(gate.node.DataReplicas(), func(r *replica.Replica) bool {
		c := r.Members().Configuration
		return gate.node.HasOthers(c) || (len(c.Members) == 0 && gate.node.Self.Joined())
	})
}

// IsVoter reports whether a node votes in the active configuration of any open group, including the catalog.
func (gate *Gate) IsVoter(id raft.NodeID) bool {
	return slices.ContainsFunc(gate.node.Replicas(), func(r *replica.Replica) bool {
		return r.Members().Configuration.IsVoter(id)
	})
}

// IsInDataGroup reports whether a node is a member of any open group other than the catalog.
func (gate *Gate) IsInDataGroup(id raft.NodeID) bool {
	return slices.ContainsFunc(gate.node.DataReplicas(), func(r *replica.Replica) bool {
		_, member := r.Members().Configuration.Member(id)
		return member
	})
}

// RunsAsMember reports whether a replica is a member of its group, and has stored an entry.
func RunsAsMember(r *replica.Replica) bool { return r.IsMember() && r.Synced() > 0 }

// IsMajority reports whether counts is true for most voters.
func IsMajority(c raft.Configuration, counts func(raft.NodeID) bool) bool {
	return 2*len(slices.DeleteFunc(c.Voters(), counts)) < len(c.Voters())
}

// isAlone reports whether this node is the only voter of each of its open groups, so that their
// membership cannot have changed without it. An unknown node then belongs to another cluster, even
// if that has the same name, and could overwrite this node's entries and state. mu is held.
func (gate *Gate) isAlone() bool {
	n := gate.node
	for _, g := range gate.stored.Groups {
		// A damaged log may not list the current members, and its repair may need a leader that it
		// doesn't name.
		if n.Replica(g.ID) == nil && errors.As(n.Repairing(g.ID), new(*ledger.CorruptionError)) {
			return false
		}
	}
	replicas := slices.DeleteFunc(slices.Clone(n.Replicas()), func(r *replica.Replica) bool { return r.IsDormant() })
	if len(replicas) == 0 {
		return len(gate.stored.Groups) > 0 || (!gate.Joined() && len(n.Opts.Peers) == 1)
	}
	return !slices.ContainsFunc(replicas, func(r *replica.Replica) bool {
		members := r.Members().Configuration.Members
		return len(members) == 0 ||
			slices.ContainsFunc(members, func(m raft.Member) bool {
				return (m.Voter || m.WasVoter) != (m.ID == n.ID())
			})
	})
}
