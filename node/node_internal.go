package node

import (
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/witness"
)

// internals are the parts of a node that LedgerKV's other packages use. They are set when the node opens.
type internals struct {
	harness
	// Finder answers questions about one group. Unlike Node.Cluster, it costs the same with any number of groups.
	Finder *groupFinder
	// Loader restores groups for a host.
	Loader *groupLoader
	// Witness answers the archive's side.
	Witness witness.Node
	// Passes lets the members of a cluster recognize each other without TLS.
	Passes *peerPasses
	// Succession replaces the node by an empty one in the same directory.
	Succession *succession
	// Auth returns what the node knows about authentication without asking a store. It does not block.
	Auth func() catalog.AuthView
}

// Internal is for LedgerKV's own packages. Its result may change in any release.
func (n *Node) Internal() *internals { return &n.internals }
