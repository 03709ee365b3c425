package node

import (
	"context"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file is for clusters whose catalog has not begun, or can't be used.

// usesCatalog reports whether changes of the whole cluster go through the catalog.
func (c *catalogLoop) usesCatalog() bool {
	n := c.node
	if !n.identity.hasCatalog() && n.hasOtherMembers() {
		return false // Only a node that is alone can start a catalog on demand.
	}
	return !c.catalogIsOutdated()
}

// catalogIsOutdated reports whether the catalog has no leader, and the groups' members are no majority of its
// voters. That happens if a release before 0.4 has replaced them after a downgrade.
func (c *catalogLoop) catalogIsOutdated() bool {
	n := c.node
	own := c.replica()
	if own == nil || own.roles.load().Leader != raft.None || n.identity.clusterFile().HasManagedGroups() ||
		!slices.ContainsFunc(n.dataReplicas(), (*replica).runsAsMember) {
		return false
	}
	members := own.configuration.Load().Configuration
	if len(members.Members) == 0 {
		members = n.identity.clusterFile().Catalog.Members
	}
	return !isMajority(members, c.isInDataGroup)
}

// changeEachGroup is Node.ChangeMembers without the catalog.
func (c *catalogLoop) changeEachGroup(ctx context.Context, changes []MemberChange) error {
	n := c.node
	file := n.identity.clusterFile()
	for _, g := range file.Groups {
		own := c.replica()
		onSomeNodes := g.Placement != nil && g.Placement.Replicas > 0 && !g.Dropped // This node may not have it.
		if onSomeNodes && (own == nil || !own.hasLeft()) {
			return fmt.Errorf("%w, and group %q is not on all nodes; change the groups one by one", ErrNoCatalog, g.Name)
		}
	}
	groups := slices.DeleteFunc(n.Groups(), func(g *Group) bool { return g.r.life.dormant.Load() })
	_, err := ChangeMembers(ctx, groups, changes, nil)
	return err
}

// checkStranger guesses whether an unknown node without a cluster ID belongs to another cluster. It does if
// it was started to begin a new one, or if this node is a cluster of its own. ni.mu is held.
func (ni *nodeIdentity) checkStranger(h transport.Hello) error {
	n := ni.node
	_, pinned := ni.stored.pinned(h.Node)
	switch {
	case ni.isMember(h.Node):
		return nil
	case h.Newcomer && !ni.joined():
		return fmt.Errorf("node %s is not a member of this cluster as %s knows it, "+
			"but was started as an initial member: "+
			"to add it to a running cluster, start it with Join (--join)", h.Node, n.ID())
	case pinned || n.knownNodes.isInvited(h.Node) || !ni.isAlone():
		return nil
	case len(n.dataReplicas()) < len(ni.stored.Groups):
		return fmt.Errorf("node %s is opening its groups, and can't tell yet whether %s is a member of one",
			n.ID(), h.Node)
	}
	return fmt.Errorf("node %s is a cluster of its own, which does not know %s; %s", n.ID(), h.Node, joinAdvice)
}
