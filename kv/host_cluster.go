package kv

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/serve/observe"
	"github.com/ledgerkv/ledgerkv/internal/store/clusterinfo"
	"github.com/ledgerkv/ledgerkv/internal/store/errcode"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// The types that describe a cluster and its groups; see package kv/model.
type (
	// NewGroup describes a group to create: its Name, whether it is a Log, its placement and its retention.
	NewGroup = model.NewGroup
	// GroupInfo describes a group, including its ID, Name, Voters and Learners.
	GroupInfo = model.GroupInfo
	// ClusterInfo is what a node knows about its cluster, including its ID, Nodes and Groups.
	ClusterInfo = model.ClusterInfo
)

var (
	// ErrGroupExists means that the cluster already has a group with this name. Nothing was done.
	ErrGroupExists = model.ErrGroupExists
	// ErrGroupDropped is the permanent error of a Store or Log whose group was dropped, or has moved to other
	// nodes. The handle does not continue with a new group of the same name.
	ErrGroupDropped = node.ErrGroupDropped
	// ErrNoCatalog means that the cluster's catalog has no quorum. Nothing was done.
	ErrNoCatalog = node.ErrNoCatalog
)

// Cluster returns the cluster's ID, nodes and groups, with all changes that were completed before the call. If
// the catalog has no quorum until ctx is done, it returns what this node knows, and ErrNoCatalog.
func (h *Host) Cluster(ctx context.Context) (ClusterInfo, error) {
	n, err := h.life.RunningNode()
	if err != nil {
		return ClusterInfo{}, err
	}
	_, err = n.ReadCluster(ctx)
	return clusterinfo.Of(n), err
}

// CreateGroup creates a store or a log on the running cluster. The hosts that get a replica open it by
// themselves, now and after each restart. CreateGroup blocks until a majority of them has done so. If this host
// is one of them, [Host.Store] or [Host.Log] then returns the group. [Host.DB] reaches a store from any host.
//
// The group gets the SegmentSize of the first group of its kind in HostOptions.Groups.
//
// If a dropped group had the name, CreateGroup first waits until that group's nodes have confirmed the drop or were
// removed. It gives up when ctx ends, or after 10 minutes if ctx has no deadline, and names those nodes.
//
// After ErrUncertain the group may exist. After any other error, such as ErrGroupExists, ErrNoCatalog or an
// *InvalidError, nothing was done.
func (h *Host) CreateGroup(ctx context.Context, g NewGroup) (GroupInfo, error) {
	n, err := h.life.RunningNode()
	if err = cmp.Or(g.Validate(), err); err != nil {
		return GroupInfo{}, err
	}
	var info GroupInfo
	err = h.recorder.administer(ctx, rpc.VerbCreateGroup, "", observe.DescribeGroup(g), func() error {
		if h.groups.WhyNeeded(g.Name) != "" {
			return fmt.Errorf("kv: %w: %q", ErrGroupExists, g.Name)
		}
		created, err := n.CreateGroup(ctx, h.definitionOf(g))
		if err != nil {
			return catalogError(g.Name, err)
		}
		if _, local := created.Members.Member(n.ID()); local {
			if err := h.awaitServing(ctx, created.HeldGroup); err != nil {
				return partlyDone("the group was created, but this node does not serve it yet", err)
			}
		}
		info = clusterinfo.Group(created)
		return nil
	})
	return info, err
}

func (h *Host) definitionOf(g NewGroup) node.NewGroup {
	d := node.NewGroup{Name: g.Name, Machine: !g.Log, Placement: clusterinfo.Placement(g)}
	for _, name := range g.Nodes {
		d.Nodes = append(d.Nodes, NodeID(name))
	}
	sameKind := func(o GroupOptions) bool { return o.Store == d.Machine && o.Factory == nil }
	if i := slices.IndexFunc(h.opts.Groups, sameKind); i >= 0 {
		d.SegmentSize = h.opts.Groups[i].SegmentSize
	}
	return d
}

// awaitServing waits until a new group is open here and has a leader.
func (h *Host) awaitServing(ctx context.Context, created node.HeldGroup) error {
	g, err := h.groups.AwaitOpen(ctx, created)
	if err != nil {
		return err
	}
	return groupReplica{Group: kvmachine.Group{Group: g}}.waitForReadLevel(ctx, Linearizable)
}

// DropGroup removes a group and all its data from the cluster. It blocks until the group can commit no more
// writes. Its Stores and Logs then fail with ErrGroupDropped, and its files are deleted after
// node.Options.KeepDropped. Roles lose the rules that name the group, so that they grant nothing in a later
// group of that name.
//
// DropGroup returns an *InvalidError for a group that this host needs: its first or lowest group, a Required one,
// the store with the users, and a group that a Frontend depends on. After ErrUncertain, repeat the call. After
// any other error, such as ErrNoGroup or ErrNoCatalog, nothing was done.
func (h *Host) DropGroup(ctx context.Context, name string) error {
	n, err := h.life.RunningNode()
	if err != nil {
		return err
	}
	return h.recorder.administer(ctx, rpc.VerbDropGroup, "", fmt.Sprintf("%.80q", name), func() error {
		return h.dropGroup(ctx, n, name)
	})
}

func (h *Host) dropGroup(ctx context.Context, n *instance.Node, name string) error {
	local := h.hosted(name)
	why := h.groups.WhyNeeded(name)
	if h.hasUsers(local) {
		why = "it holds the users"
	}
	if why != "" {
		return &InvalidError{Field: "group", Problem: fmt.Sprintf("%q can't be dropped, because %s", name, why)}
	}
	err := n.Finder.AwaitDroppable(ctx, name)
	c := n.Cluster()
	if err = cmp.Or(err, c.Unavailable); err != nil {
		return err
	}
	// The rights go first, so that no crash leaves the name free and the rights in place.
	revoked := false
	if slices.ContainsFunc(c.Groups, func(g node.ClusterGroup) bool { return g.Name == name }) {
		revoked, err = h.revokeRights(ctx, name)
	}
	if err == nil {
		err = catalogError(name, n.DropGroup(ctx, name))
	}
	if err != nil && revoked {
		return partlyDone("the rights on the group were revoked", err)
	}
	if err != nil || local.Group == nil {
		return err
	}
	err = h.groups.AwaitGone(ctx, name, local.ID)
	return partlyDone("the group was dropped, but this node still lists it", err)
}

// hasUsers reports whether g is a declared store with users. A port never takes them from another store.
func (h *Host) hasUsers(g HostedGroup) bool {
	return g.Store != nil && h.groups.Declares(g.ID) && kvmachine.AccessOf(bridge.Group(g.Group)).AuthEnabled()
}

// revokeRights removes the rules that name a group from all roles, and reports whether it has removed any.
func (h *Host) revokeRights(ctx context.Context, name string) (revoked bool, _ error) {
	for _, g := range h.Groups() {
		if g.Engine == "" || (h.groups.WhyNeeded(g.Name) == "" && !h.hasUsers(g)) {
			continue
		}
		if g.Store == nil {
			return revoked, fmt.Errorf("kv: store %q may hold the users, and is not open here: %w", g.Name, ErrNotReady)
		}
		changed, err := g.Store.removeRules(ctx, name)
		revoked = revoked || changed
		if err != nil {
			return revoked, err
		}
	}
	return revoked, nil
}

// removeRules changes one role at a time, as all of them may not fit into one entry.
func (s *Store) removeRules(ctx context.Context, group string) (changed bool, _ error) {
	namesGroup := func(r access.Rule) bool { return r.Group != "" && r.Group == group }
	for {
		state, err := s.Access(ctx)
		if err != nil {
			return changed, err
		}
		roles := state.Roles()
		i := slices.IndexFunc(roles, func(r access.Role) bool { return slices.ContainsFunc(r.Rules, namesGroup) })
		if i < 0 {
			return changed, nil
		}
		role := roles[i]
		role.Rules = slices.DeleteFunc(slices.Clone(role.Rules), namesGroup)
		_, err = s.ChangeAccess(ctx, state.Version, access.SetRole(role))
		if err != nil && !errors.Is(err, ErrAccessChanged) {
			return changed, err
		}
		changed = changed || err == nil
	}
}

// catalogError converts the catalog's refusals to the errors that this package shares with package client.
func catalogError(name string, err error) error {
	switch {
	case errcode.Of(err) != rpc.CodeFailed:
		return err
	case errors.Is(err, node.ErrGroupExists):
		return fmt.Errorf("kv: %w: %q", ErrGroupExists, name)
	case errors.Is(err, node.ErrNoGroup):
		return fmt.Errorf("kv: %w: %.80q", ErrNoGroup, name)
	}
	return &InvalidError{Field: "group", Problem: cmp.Or(errors.Unwrap(err), err).Error()}
}

// partlyDone returns ErrUncertain for a call that has failed after it changed something. err may be nil.
func partlyDone(done string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", fault.New(fault.Uncertain, "kv: "+done), fault.Reason(err))
}
