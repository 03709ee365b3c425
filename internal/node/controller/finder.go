package controller

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/node/admission"
	"github.com/ledgerkv/ledgerkv/node/model"
)

// GroupFinder returns parts of Loop.Cluster without listing the groups, so that requests may call it. Any goroutine.
type GroupFinder struct {
	node  *Controller
	index atomic.Pointer[groupIndex]
}

// groupSources identifies what a groupIndex is made from. The two files are immutable, and a change replaces them.
type groupSources struct {
	catalogVersion uint64
	clusterFile    *identity.File
	nodeFile       *admission.Identity
}

// groupIndex has the groups that a node knows. It is never modified.
type groupIndex struct {
	groupSources

	known      []model.HeldGroup
	byName     map[string][]model.HeldGroup
	heldByName map[string]model.HeldGroup
}

// indexOf returns the index for a state of the catalog, and for the node's current files.
func (f *GroupFinder) indexOf(s *catalog.State) *groupIndex {
	gate := f.node.identity
	sources := groupSources{catalogVersion: s.Version, clusterFile: gate.ClusterFile(), nodeFile: gate.NodeFile()}
	x := f.index.Load()
	if x != nil && x.groupSources == sources {
		return x
	}
	held := sources.nodeFile.Groups
	x = &groupIndex{groupSources: sources, known: knownGroups(s, sources.clusterFile, held)}
	x.byName = make(map[string][]model.HeldGroup, len(x.known))
	for _, g := range x.known {
		x.byName[g.Name] = append(x.byName[g.Name], g)
	}
	x.heldByName = make(map[string]model.HeldGroup, len(held))
	for _, g := range held {
		x.heldByName[g.Name] = g
	}
	f.index.Store(x)
	return x
}

// CatchUp waits until Loop.Cluster includes all changes that were committed before the call.
func (f *GroupFinder) CatchUp(ctx context.Context) error {
	if !f.node.GroupLoader.MayLackGroups() && !f.node.identity.HasCatalog() {
		return nil
	}
	_, err := f.node.Catalog.readGroups(ctx)
	return err
}

// AwaitDroppable waits as Loop.DropGroup does before it looks for the name.
func (f *GroupFinder) AwaitDroppable(ctx context.Context, name string) error {
	if !f.node.GroupLoader.MayLackGroups() && !f.node.identity.HasCatalog() {
		return nil
	}
	_, err := f.node.Catalog.readForDrop(ctx, name)
	return err
}

// Named returns those of Cluster.Groups that have a name.
func (f *GroupFinder) Named(name string) (found []model.ClusterGroup) {
	c := f.node.Catalog
	s := c.State()
	x := f.indexOf(s)
	for _, d := range x.byName[name] {
		if g, listed := c.clusterGroup(s, x.clusterFile, x.heldByName, d); listed {
			found = append(found, g)
		}
	}
	return found
}

// KnowsMembers reports whether any of Cluster.Groups has members.
func (f *GroupFinder) KnowsMembers() bool {
	c := f.node.Catalog
	s := c.State()
	x := f.indexOf(s)
	return slices.ContainsFunc(x.known, func(d model.HeldGroup) bool {
		g, listed := c.clusterGroup(s, x.clusterFile, x.heldByName, d)
		return listed && len(g.Members.Members) > 0
	})
}

// Nodes returns Cluster.Nodes.
func (f *GroupFinder) Nodes() []model.ClusterNode { return clusterNodes(f.node.Catalog.State()) }

// MayLackReplica returns false if each of Cluster.Groups that is Local has an open replica. It visits all groups,
// but is much cheaper than listing them.
func (f *GroupFinder) MayLackReplica() bool {
	n := f.node
	if slices.ContainsFunc(n.identity.HeldGroups(), func(g model.HeldGroup) bool { return n.Replica(g.ID) == nil }) {
		return true
	}
	s := n.Catalog.State()
	for i := range s.Groups {
		if g := &s.Groups[i]; g.CreatedAtRunTime() && n.Replica(g.ID) == nil && s.Places(g, n.ID()) {
			return true
		}
	}
	return false
}

// Waiting returns Cluster.Waiting.
func (f *GroupFinder) Waiting() error {
	return f.node.above.Waiting()
}
