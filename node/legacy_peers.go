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
func (n *Node) olderMember() NodeID {
	for _, p := range n.peers.table.Load().order {
		if n.knownNodes.get(p.id).older && n.hasMember(p.id) {
			return p.id
		}
	}
	return raft.None
}

// usesCatalog reports whether changes of the whole cluster go through the catalog.
func (n *Node) usesCatalog() bool {
	return !n.actsAsOlderRelease() && n.olderMember() == raft.None && (n.hasCatalog() || !n.hasOtherMembers()) &&
		!n.catalogIsOutdated()
}

// catalogIsOutdated reports whether the catalog has no leader, and the groups' members are no majority of its
// voters. That happens if an older release replaces them after a downgrade.
func (n *Node) catalogIsOutdated() bool {
	own := n.catalog.replica()
	if own == nil || own.roles.load().Leader != raft.None || n.clusterFile().HasManagedGroups() ||
		!slices.ContainsFunc(n.dataReplicas(), (*replica).runsAsMember) {
		return false
	}
	members := own.configuration.Load().Configuration
	if len(members.Members) == 0 {
		members = n.clusterFile().Catalog.Members
	}
	return !isMajority(members, n.isInDataGroup)
}

// changeEachGroup is Node.ChangeMembers without the catalog.
func (n *Node) changeEachGroup(ctx context.Context, changes []MemberChange) error {
	file := n.clusterFile()
	for _, g := range file.Groups {
		own := n.catalog.replica()
		if g.Placement != nil && g.Placement.Replicas > 0 && !g.Dropped && (own == nil || !own.hasLeft()) {
			return fmt.Errorf("%w, and group %q is not on all nodes; change the groups one by one", ErrNoCatalog, g.Name)
		}
	}
	groups := slices.DeleteFunc(n.Groups(), func(g *Group) bool { return g.r.life.dormant.Load() })
	_, err := ChangeMembers(ctx, groups, changes, nil)
	return err
}

// checkStranger guesses whether an unknown node without a cluster ID belongs to another cluster. It does if
// it was started to begin a new one, or if this node is a cluster of its own. identityMu is held.
func (n *Node) checkStranger(h transport.Hello) error {
	_, pinned := n.identity.pinned(h.Node)
	switch {
	case n.isMember(h.Node):
		return nil
	case h.Newcomer && !n.joined.Load():
		return fmt.Errorf("node %s is not a member of this cluster as %s knows it, "+
			"but was started as an initial member: "+
			"to add it to a running cluster, start it with Join (--join)", h.Node, n.ID())
	case pinned || n.knownNodes.isInvited(h.Node) || !n.isAlone():
		return nil
	case len(n.dataReplicas()) < len(n.identity.Groups):
		return fmt.Errorf("node %s is opening its groups, and can't tell yet whether %s is a member of one",
			n.ID(), h.Node)
	}
	return fmt.Errorf("node %s is a cluster of its own, which does not know %s; %s", n.ID(), h.Node, joinAdvice)
}

// startWithoutCatalog wakes the dormant replicas once an older member shows that the cluster has no catalog. Their
// groups begin with Options.Peers, as they do on that member.
func (c *catalogLoop) startWithoutCatalog() {
	n := c.node
	if n.hasCatalog() || len(n.clusterFile().Groups) == 0 || n.olderMember() == raft.None || n.Rollbacks() > 0 {
		return
	}
	n.identityMu.Lock()
	outdated := !n.joined.Load() && n.peersAreOutdated()
	n.identityMu.Unlock()
	for _, r := range n.dataReplicas() {
		switch {
		case outdated || !r.life.dormant.Load() || r.failed():
		case !n.joined.Load() && len(r.configuration.Load().Configuration.Members) == 0:
			c.setFirstMembers(r, n.opts.members())
		default:
			c.withFiles(func() error {
				err := n.updateCluster(func(f *identity.File) {
					f.Edit(r.definition(), func(g *identity.Group) { g.Claim = 0 })
				})
				r.life.dormant.Store(err != nil)
				return err
			})
		}
	}
}
