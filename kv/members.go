package kv

import (
	"context"

	"github.com/ledgerkv/ledgerkv/node"
)

// The types of a group's membership; see package raft.
type (
	Configuration      = node.Configuration
	ConfigurationEntry = node.ConfigurationEntry
	Member             = node.Member
	MemberChange       = node.MemberChange
	EntryID            = node.EntryID
)

// The kinds of changes; see raft.ChangeKind.
const (
	AddLearner    = node.AddLearner
	AddVoter      = node.AddVoter
	RemoveMember  = node.RemoveMember
	PromoteMember = node.PromoteMember
	DemoteMember  = node.DemoteMember
	SetAddress    = node.SetAddress
	SetPriority   = node.SetPriority
)

// Members returns a copy of the group's configuration as this replica knows it.
func (s *Store) Members() ConfigurationEntry { return s.group.Members() }

// ChangeMembers applies all changes in one step and blocks until they are committed and in force. A
// change that is in force already is skipped, so that a call may be repeated. If seen is set, the
// entry of a configuration that Members returned, the call fails unless that one is still in force:
// so concurrent administrators notice each other. A node that is added has to be running, opened
// with Options.Join.
//
// A change of the voters fails with ErrNoMajority unless a majority of the new voters answers and
// can store entries. MemberChange.Force overrides that.
//
// Only the leader does it. Errors: as a write's, and those of node.Group.ChangeMembers and
// node.Node.Invite.
func (s *Store) ChangeMembers(ctx context.Context, changes []MemberChange, seen *EntryID) (ConfigurationEntry, error) {
	if s.host != nil {
		if err := Invite(ctx, s.host.Node(), s.group, changes); err != nil {
			return ConfigurationEntry{}, err
		}
	}
	return s.group.ChangeMembers(ctx, changes, seen)
}

// Invite contacts the nodes that changes would add and learns their identity, as ChangeMembers
// needs it. Errors: those of node.Node.Invite; *NotLeaderError if this replica doesn't lead.
func Invite(ctx context.Context, n *node.Node, group *node.Group, changes []MemberChange) error {
	if role := group.Role(); role.Leader != n.ID() {
		return &NotLeaderError{Leader: role.Leader}
	}
	members := group.Members().Configuration
	for _, c := range changes {
		if c.Kind != AddLearner && c.Kind != AddVoter {
			continue
		}
		if _, member := members.Member(c.ID); member {
			continue
		}
		if _, err := n.Invite(ctx, c.ID, c.Address); err != nil {
			return err
		}
	}
	return nil
}
