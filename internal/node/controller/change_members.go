package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/node/admission"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file changes the members of the whole cluster through the catalog.

// ChangeMembers changes the members of the whole cluster, and blocks until the groups have made the changes. Without
// a catalog that it can write to, it changes the groups one by one.
func (c *Loop) ChangeMembers(ctx context.Context, changes []raft.MemberChange) error {
	if !c.UsesCatalog() || (c.Replica() != nil && c.Replica().HasLeft()) {
		return c.changeEachGroup(ctx, changes)
	}
	var command catalog.Command
	err := c.writeCatalog(ctx, func(s *catalog.State) (_ catalog.Command, err error) {
		if command.Change == nil {
			if err = c.checkChanges(ctx, s, changes); err == nil {
				command, err = c.changeCommand(s, changes)
			}
		}
		return command, err
	})
	if errors.Is(err, config.ErrDiskFull) { // A dead node can be removed from full groups, too.
		return c.changeEachGroup(ctx, changes)
	}
	if err != nil {
		return err
	}
	err = c.awaitCatalog(ctx, func(s *catalog.State) error {
		return c.unfinished(s, command.Change.Changes)
	})
	if err == nil {
		c.AwaitCatalogMembers(ctx, c.node.DataReplicas())
	}
	return err
}

// StartChangeMembers starts to write changes to a state of the catalog, and does not block. It checks them in no group.
func (c *Loop) StartChangeMembers(s *catalog.State, changes []raft.MemberChange) (*request.Pending, error) {
	return c.submitCommand(c.changeCommand(s, changes))
}

// checkChanges returns the error with which a group on this node would refuse the changes, and learns the
// directories of new nodes.
func (c *Loop) checkChanges(ctx context.Context, s *catalog.State, changes []raft.MemberChange) error {
	n := c.node
	for _, r := range n.DataReplicas() {
		if g := s.Group(r.Definition()); g != nil && g.Active && !g.Dropped && g.Everywhere() {
			if err := r.Group().CheckMemberChanges(ctx, changes); err != nil {
				return fmt.Errorf("group %q: %w", r.Name(), err)
			}
		}
	}
	for _, change := range changes {
		adds := change.Kind == raft.AddLearner || change.Kind == raft.AddVoter
		needsHello := change.Directory == [16]byte{} && change.Address != "" // The node's hello names its directory.
		if adds && needsHello && s.Node(s.Resolve(change.ID)) == nil {
			if _, err := n.Invite(ctx, change.ID, change.Address); err != nil {
				return err
			}
		}
	}
	return nil
}

// changeCommand resolves the names in changes, and completes new nodes from their hellos. It returns the command, and
// the error with which s would refuse it.
func (c *Loop) changeCommand(s *catalog.State, changes []raft.MemberChange) (catalog.Command, error) {
	resolved := replica.ResolveNames(s.Resolve, changes)
	var leaving []raft.NodeID
	for i, change := range resolved {
		if change.Kind == raft.RemoveMember || change.Kind == raft.DemoteMember {
			leaving = append(leaving, change.ID)
		}
		known := c.node.Roster.Get(change.ID)
		if (change.Kind == raft.AddLearner || change.Kind == raft.AddVoter) && s.Node(change.ID) == nil {
			resolved[i].Directory = cmp.Or(change.Directory, known.Directory)
			resolved[i].Address = cmp.Or(change.Address, known.Address)
		}
	}
	change := &catalog.Change{Changes: resolved, Unreachable: s.Avoided(c.proposer(), leaving)}
	return catalog.Command{Change: change}, s.CheckChange(resolved)
}

// unfinished returns an error that names a group which has yet to make the changes. A declared group that
// is not open here may be open nowhere, and is not waited for.
func (c *Loop) unfinished(s *catalog.State, changes []raft.MemberChange) error {
	for i := range s.Groups {
		g := &s.Groups[i]
		if (g.CreatedAtRunTime() || c.node.Replica(g.ID) != nil) && !s.Fulfills(g, changes) && !c.Replica().HasLeft() {
			return fmt.Errorf("the change is recorded, and group %q has yet to make it", g.Name)
		}
	}
	return nil
}

// AwaitCatalogMembers waits a short time for the catalog to agree with the replicas, and to adjust its own
// voters. The caller may stop a removed node next.
func (c *Loop) AwaitCatalogMembers(ctx context.Context, replicas []*replica.Replica) {
	ctx, cancel := context.WithTimeout(ctx, 2*(config.QueryTimeouts*c.node.Opts.ElectionTimeout+c.node.DiskAllowance()))
	defer cancel()
	never := func(raft.NodeID) bool { return false }
	_ = c.awaitCatalog(ctx, func(s *catalog.State) error {
		own := c.Replica()
		if !c.UsesCatalog() || own == nil || own.Failed() || own.HasLeft() {
			return nil
		}
		active, settled := own.SettledMembers()
		if own.NoSpace() || (own.IsMember() && !admission.IsMajority(active.Configuration, c.node.Links.IsConnected)) {
			return nil
		}
		for _, step := range s.PlanOwn(active.Configuration, catalog.Peers{CaughtUp: never, Lost: never}) {
			settled = settled && step[0].Kind != raft.DemoteMember
		}
		if !settled || slices.ContainsFunc(replicas, func(r *replica.Replica) bool { return c.differsFrom(r, s) }) {
			return ErrNoCatalog
		}
		return nil
	})
}

// differsFrom reports whether the catalog and the replica have different members for a running group.
func (c *Loop) differsFrom(r *replica.Replica, s *catalog.State) bool {
	g := s.Group(r.Definition())
	if g == nil || r.Failed() {
		return len(s.Groups) == 0
	}
	if _, member := g.Members.Member(c.node.ID()); !r.IsMember() {
		return member && r.HasLeft()
	}
	return g.Active && !g.Dropped && !g.Members.Equal(r.Members().Configuration)
}
