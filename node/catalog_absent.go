package node

import (
	"context"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file is for clusters with a member that runs a release without the cluster's ID and catalog.

// olderMember returns a member that ran such a release when it last connected, or None.
func (c *catalogLoop) olderMember() NodeID {
	n := c.node
	for _, p := range n.peers.table.Load().order {
		if n.knownNodes.get(p.id).older && n.hasMember(p.id) {
			return p.id
		}
	}
	return raft.None
}

// usesCatalog reports whether changes of the whole cluster go through the catalog.
func (c *catalogLoop) usesCatalog() bool {
	n := c.node
	switch {
	case n.actsAsOlderRelease() || c.olderMember() != raft.None:
		return false // An older release would not follow the catalog.
	case !n.identity.hasCatalog() && n.hasOtherMembers():
		return false // Only a node that is alone can start a catalog on demand.
	}
	return !c.catalogIsOutdated()
}

// catalogIsOutdated reports whether the catalog has no leader, and the groups' members are no majority of its
// voters. That happens if an older release replaces them after a downgrade.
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

// hasOutdatedPeers reports whether this is an initial member whose Options.Peers must not start a group.
func (ni *nodeIdentity) hasOutdatedPeers() bool {
	ni.mu.Lock()
	defer ni.mu.Unlock()
	return !ni.joined() && ni.peersAreOutdated()
}

// startWithoutCatalog wakes the dormant replicas once an older member shows that the cluster has no catalog. Their
// groups begin with Options.Peers, as they do on that member.
func (c *catalogLoop) startWithoutCatalog() {
	n := c.node
	if n.identity.hasCatalog() || len(n.identity.clusterFile().Groups) == 0 ||
		c.olderMember() == raft.None || n.Rollbacks() > 0 {
		return
	}
	outdated := n.identity.hasOutdatedPeers()
	for _, r := range n.dataReplicas() {
		switch {
		case outdated || !r.life.dormant.Load() || r.failed():
		case !n.identity.joined() && len(r.configuration.Load().Configuration.Members) == 0:
			c.setFirstMembers(r, n.opts.members())
		default:
			c.withFiles(func() error {
				err := n.identity.updateCluster(func(f *identity.File) {
					f.Edit(r.definition(), func(g *identity.Group) { g.Claim = 0 })
				})
				r.life.dormant.Store(err != nil)
				return err
			})
		}
	}
}
