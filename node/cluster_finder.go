package node

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
)

// groupFinder returns parts of Node.Cluster without listing the groups, so that requests may call it. Any goroutine.
type groupFinder struct {
	node  *Node
	index atomic.Pointer[groupIndex]
}

// groupSources identifies what a groupIndex is made from. The two files are immutable, and a change replaces them.
type groupSources struct {
	catalogVersion uint64
	clusterFile    *identity.File
	nodeFile       *Identity
}

// groupIndex has the groups that a node knows. It is never modified.
type groupIndex struct {
	groupSources

	known      []HeldGroup
	byName     map[string][]HeldGroup
	heldByName map[string]HeldGroup
}

// indexOf returns the index for a state of the catalog, and for the node's current files.
func (f *groupFinder) indexOf(s *catalog.State) *groupIndex {
	ni := &f.node.identity
	sources := groupSources{catalogVersion: s.Version, clusterFile: ni.clusterFile(), nodeFile: ni.nodeFile()}
	x := f.index.Load()
	if x != nil && x.groupSources == sources {
		return x
	}
	held := sources.nodeFile.Groups
	x = &groupIndex{groupSources: sources, known: knownGroups(s, sources.clusterFile, held)}
	x.byName = make(map[string][]HeldGroup, len(x.known))
	for _, g := range x.known {
		x.byName[g.Name] = append(x.byName[g.Name], g)
	}
	x.heldByName = make(map[string]HeldGroup, len(held))
	for _, g := range held {
		x.heldByName[g.Name] = g
	}
	f.index.Store(x)
	return x
}

// CatchUp waits as Node.ReadCluster does.
func (f *groupFinder) CatchUp(ctx context.Context) error {
	if !f.node.groupLoader.MayLackGroups() && !f.node.identity.hasCatalog() {
		return nil
	}
	_, err := f.node.catalog.readGroups(ctx)
	return err
}

// AwaitDroppable waits as Node.DropGroup does before it looks for the name.
func (f *groupFinder) AwaitDroppable(ctx context.Context, name string) error {
	if !f.node.groupLoader.MayLackGroups() && !f.node.identity.hasCatalog() {
		return nil
	}
	_, err := f.node.catalog.readForDrop(ctx, name)
	return err
}

// Named returns those of Cluster.Groups that have a name.
func (f *groupFinder) Named(name string) (found []ClusterGroup) {
	c := f.node.catalog
	s := c.state()
	x := f.indexOf(s)
	for _, d := range x.byName[name] {
		if g, listed := c.clusterGroup(s, x.clusterFile, x.heldByName, d); listed {
			found = append(found, g)
		}
	}
	return found
}

// KnowsMembers reports whether any of Cluster.Groups has members.
func (f *groupFinder) KnowsMembers() bool {
	c := f.node.catalog
	s := c.state()
	x := f.indexOf(s)
	return slices.ContainsFunc(x.known, func(d HeldGroup) bool {
		g, listed := c.clusterGroup(s, x.clusterFile, x.heldByName, d)
		return listed && len(g.Members.Members) > 0
	})
}

// Nodes returns Cluster.Nodes.
func (f *groupFinder) Nodes() []ClusterNode { return clusterNodes(f.node.catalog.state()) }

// MayLackReplica returns false if each of Cluster.Groups that is Local has an open replica. It visits all groups,
// but is much cheaper than listing them.
func (f *groupFinder) MayLackReplica() bool {
	n := f.node
	if slices.ContainsFunc(n.identity.heldGroups(), func(g HeldGroup) bool { return n.replica(g.ID) == nil }) {
		return true
	}
	s := n.catalog.state()
	for i := range s.Groups {
		if g := &s.Groups[i]; g.CreatedAtRunTime() && n.replica(g.ID) == nil && s.Places(g, n.ID()) {
			return true
		}
	}
	return false
}

// Waiting returns Cluster.Waiting.
func (f *groupFinder) Waiting() error {
	n := f.node
	if status := n.join.status.Load(); status != nil && (!n.identity.admitted() || n.Joining() != nil) {
		return *status
	}
	return nil
}
