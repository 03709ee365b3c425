package kv

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/serve/observe"
	"github.com/ledgerkv/ledgerkv/internal/store/clusterinfo"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// The types of a group's membership; see package raft.
type (
	// Configuration holds a group's Members, and whether it is Joint: between two sets of voters.
	Configuration = raft.Configuration
	// ConfigurationEntry holds a Configuration and the ID of the log entry that carries it.
	ConfigurationEntry = raft.ConfigurationEntry
	// Member describes a replica, including its node's ID and Address, and whether it is a Voter.
	Member = raft.Member
	// MemberChange holds the Kind of a change, the member's ID, and arguments such as Address and Priority.
	MemberChange = raft.MemberChange
	// EntryID identifies a log entry by its Index and Term.
	EntryID = raft.EntryID
)

// The kinds of membership changes; see [raft.ChangeKind].
const (
	// AddLearner adds a member that does not vote.
	AddLearner = raft.AddLearner
	// AddVoter adds a voter or promotes a learner, without waiting for it to catch up.
	AddVoter = raft.AddVoter
	// RemoveMember removes a voter or a learner.
	RemoveMember = raft.RemoveMember
	// PromoteMember makes a learner a voter, without waiting for it to catch up.
	PromoteMember = raft.PromoteMember
	// DemoteMember makes a voter a learner.
	DemoteMember = raft.DemoteMember
	// SetAddress changes a member's peer address.
	SetAddress = raft.SetAddress
	// SetPriority changes how much a member is preferred as leader.
	SetPriority = raft.SetPriority
)

// Members returns a copy of the store's Raft configuration (its list of members), as this replica
// knows it.
func (s *Store) Members() ConfigurationEntry { return s.group.Members() }

// ChangeMembers applies membership changes, and blocks until they are committed. Each Raft group
// applies the changes atomically. If s was returned by [Open], the call changes every group of the
// node, as Host.ChangeMembers does. Otherwise it changes only the store's own group. The result is
// the new configuration (list of members) of the store's own group.
//
// The argument seen keeps concurrent administrators from overwriting each other's changes. Pass the
// ID field of a result of [Store.Members]. The store's members are then changed only if that
// configuration is still active. Pass nil to skip this check.
//
// With Options.LeaderOnly, ChangeMembers fails with *NotLeaderError if another node leads the
// store.
func (s *Store) ChangeMembers(ctx context.Context, changes []MemberChange, seen *EntryID) (ConfigurationEntry, error) {
	role := s.group.Role()
	if r, ok := s.replica.(groupReplica); ok && r.leaderOnly && role.Role != raft.Leader && role.Leader != "" {
		return ConfigurationEntry{}, &NotLeaderError{Leader: role.Leader}
	}
	if s.ownsHost {
		return s.host.changeMembers(ctx, changes, seen) // the store is its first group
	}
	if err := checkAddresses(s.host, s.group, changes); err != nil {
		return ConfigurationEntry{}, err
	}
	var entry ConfigurationEntry
	what := observe.DescribeMembers(changes)
	err := s.recorder.administer(ctx, rpc.VerbChange, s.group.Name(), what, func() (err error) {
		entry, err = s.group.ChangeMembers(ctx, changes, seen)
		return err
	})
	return entry, err
}

// ChangeMembers applies the changes to the whole cluster, and blocks until they are committed
// or ctx is done. You can call it on any member. It waits for each group to have a leader and to
// finish earlier changes. Changes that are already in effect are skipped, so you can repeat a call.
// Start a new node with Options.Join before you add it. It gets a replica of the groups that are on all nodes.
// A group with a fixed number of replicas moves from a removed node to another one.
//
// ChangeMembers checks the changes against all groups before it changes any group. If the set of
// voters changes, a majority of the resulting voters must respond and be able to store entries.
// Otherwise the call fails with ErrNoMajority. MemberChange.Force lifts this requirement. After
// ErrUncertain some groups may have changed; repeat the call to change the rest. After any other
// error nothing was done; see [node.Node.ChangeMembers].
func (h *Host) ChangeMembers(ctx context.Context, changes []MemberChange) error {
	_, err := h.changeMembers(ctx, changes, nil)
	return err
}

func (h *Host) changeMembers(ctx context.Context, changes []MemberChange, seen *EntryID) (ConfigurationEntry, error) {
	var groups []*replica.Group
	for _, g := range h.Groups() {
		if !h.groups.Declares(g.ID) {
			continue
		}
		if g.Group == nil {
			return ConfigurationEntry{}, fmt.Errorf("kv: group %q is not open on this node; nothing was done, "+
				"change the members on another node: %w", g.Name, cmp.Or(g.Err, node.ErrNotReady))
		}
		if err := checkAddresses(h, bridge.Group(g.Group), changes); err != nil {
			return ConfigurationEntry{}, err
		}
		groups = append(groups, bridge.Group(g.Group))
	}
	var entry ConfigurationEntry
	err := h.recorder.administer(ctx, rpc.VerbChange, "", observe.DescribeMembers(changes), func() (err error) {
		if seen != nil {
			entry, err = changeMembersIfSeen(ctx, h.runningNode(), groups, changes, seen)
		} else if err = h.Node().ChangeMembers(ctx, changes); err == nil && len(groups) > 0 {
			entry = latestMembers(ctx, groups[0])
		}
		return err
	})
	return entry, err
}

// checkAddresses refuses to move a member of a group to another port of the cluster. h may be nil.
func checkAddresses(h storeHost, g *replica.Group, changes []MemberChange) error {
	var members []model.Member
	for _, m := range g.Members().Configuration.Members {
		member := model.Member{ID: string(m.ID), Peer: m.Address}
		if h != nil {
			member.Client = h.clientAddress(m.ID)
		}
		members = append(members, member)
	}
	return clusterinfo.CheckAddresses(members, changes)
}

// clientAddress implements storeHost.
func (h *Host) clientAddress(id NodeID) string {
	if id == h.Node().ID() {
		return h.opts.Node.Client
	}
	return h.runningNode().ClientOf(id)
}

// changeMembersIfSeen begins with the declared groups, because only the first one's leader can check seen. The
// catalog learns of those changes from the groups, and is asked only for the sake of the other groups.
func changeMembersIfSeen(
	ctx context.Context, n *instance.Node, declared []*replica.Group, changes []MemberChange, seen *EntryID,
) (ConfigurationEntry, error) {
	entry, err := replica.ChangeMembers(ctx, declared, changes, seen)
	created := func(g node.ClusterGroup) bool { return g.Placement != nil }
	if err != nil || !slices.ContainsFunc(n.Cluster().Groups, created) {
		return entry, err
	}
	return entry, partlyDone("only the groups in the settings have changed so far", n.ChangeMembers(ctx, changes))
}

// latestMembers returns a group's members, after giving the replica a moment to catch up with the leader.
func latestMembers(ctx context.Context, g *replica.Group) ConfigurationEntry {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_, _ = g.Read(ctx) // It fails on a node that was removed.
	return g.Members()
}

// ErrJoinRefused means that the cluster has refused to let this node join; see [Host.WaitJoined].
// For example, joining is not permitted, the node's ID is taken, or the node was removed.
var ErrJoinRefused = node.ErrJoinRefused

// WaitJoined blocks until this node has joined its cluster:
//
//   - With Options.Voters, the node has caught up, and is a voter or a spare. It is then safe to stop
//     the next node of a rollout. "Health checks" in docs/operations/monitoring.md lists the conditions.
//   - Without Voters, a node that joins through Options.Seeds votes in every group that is on all nodes.
//   - A node that started with Options.Rejoin and an empty directory has rejoined, or has formed a new
//     cluster with the other initial members.
//   - Any other node counts as joined.
//
// WaitJoined then waits for the replicas that are catching up, as after a restore, until they can serve. It
// does not wait for an election, so a program may call it before it opens the cluster's next node.
//
// An error from WaitJoined wraps ErrJoinRefused, ErrClosed or ctx's error. After an error the node
// keeps trying to join, unless it was removed from the cluster. Call WaitJoined after Open.
func (h *Host) WaitJoined(ctx context.Context) error {
	if h.Node() == nil {
		return errors.New("kv: Host.WaitJoined was called before Host.Open")
	}
	return h.runner.WaitJoined(ctx)
}
