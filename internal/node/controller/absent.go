package controller

import (
	"context"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/node/admission"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file is for clusters whose catalog has not begun, or can't be used.

// UsesCatalog reports whether changes of the whole cluster go through the catalog.
func (c *Loop) UsesCatalog() bool {
	n := c.node
	if !n.identity.HasCatalog() && n.identity.HasOtherMembers() {
		return false // Only a node that is alone can start a catalog on demand.
	}
	return !c.catalogIsOutdated()
}

// catalogIsOutdated reports whether the catalog has no leader, and the groups' members are no majority of its
// voters. That happens if a release before 0.4 has replaced them after a downgrade.
func (c *Loop) catalogIsOutdated() bool {
	n := c.node
	own := c.Replica()
	if own == nil || own.Role().Leader != raft.None || n.identity.ClusterFile().HasManagedGroups() ||
		!slices.ContainsFunc(n.DataReplicas(), admission.RunsAsMember) {
		return false
	}
	members := own.Members().Configuration
	if len(members.Members) == 0 {
		members = n.identity.ClusterFile().Catalog.Members
	}
	return !admission.IsMajority(members, c.node.identity.IsInDataGroup)
}

// changeEachGroup is ChangeMembers without the catalog.
func (c *Loop) changeEachGroup(ctx context.Context, changes []raft.MemberChange) error {
	n := c.node
	file := n.identity.ClusterFile()
	for _, g := range file.Groups {
		own := c.Replica()
		onSomeNodes := g.Placement != nil && g.Placement.Replicas > 0 && !g.Dropped // This node may not have it.
		if onSomeNodes && (own == nil || !own.HasLeft()) {
			return fmt.Errorf("%w, and group %q is not on all nodes; change the groups one by one",
				ErrNoCatalog, g.Name)
		}
	}
	var groups []*replica.Group
	for _, r := range n.DataReplicas() {
		if !r.IsDormant() {
			groups = append(groups, r.Group())
		}
	}
	_, err := replica.ChangeMembers(ctx, groups, changes, nil)
	return err
}
