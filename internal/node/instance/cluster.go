package instance

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/base/listen"
	"github.com/ledgerkv/ledgerkv/internal/node/controller"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// ClusterChanged returns a channel that is closed when the ID, nodes or groups of [Node.Cluster] may have changed.
func (n *Node) ClusterChanged() <-chan struct{} { return n.catalog.Changed() }

// Cluster returns what this node knows about its cluster, without asking other nodes.
func (n *Node) Cluster() model.Cluster { return n.catalog.Cluster() }

// ReadCluster is like [Node.Cluster], but its result includes all changes that were committed before the call.
func (n *Node) ReadCluster(ctx context.Context) (model.Cluster, error) {
	err := n.Finder.CatchUp(ctx)
	return n.Cluster(), err
}

// CreateGroup adds a group to the cluster, and blocks until a majority of its voters has opened it.
func (n *Node) CreateGroup(ctx context.Context, g model.NewGroup) (model.ClusterGroup, error) {
	return n.catalog.CreateGroup(ctx, g)
}

// DropGroup removes a group and all its data from the cluster, and blocks until it can commit no more writes.
func (n *Node) DropGroup(ctx context.Context, name string) error {
	return n.catalog.DropGroup(ctx, name)
}

// ChangeMembers changes the members of the whole cluster, and blocks until the groups have made the changes.
func (n *Node) ChangeMembers(ctx context.Context, changes []raft.MemberChange) error {
	return n.catalog.ChangeMembers(ctx, changes)
}

// RecoverGroup restarts one group that has lost its majority for good, from this node's replica, and returns its new
// ID. See [controller.Loop.RecoverGroup].
func (n *Node) RecoverGroup(ctx context.Context, opts controller.RecoverGroupOptions) (raft.GroupID, error) {
	return n.catalog.RecoverGroup(ctx, opts)
}

// Leave tells a cluster with Options.Voters that this node is about to stop, and blocks until spares have taken its
// votes. See [controller.Loop.Leave].
func (n *Node) Leave(ctx context.Context) error { return n.catalog.Leave(ctx) }

// Cloned returns an error while a peer refuses this process, because another one runs on a copy of its directory.
func (n *Node) Cloned() error { return n.identity.Cloned() }

// ClientOf returns the client address that a peer has announced (Options.Client). It returns "" if
// the peer has announced none, or has not connected since this process started. For this node, it returns ""
// unless Options.Client has a wildcard host, which it replaces with the host of the node's address as a member.
func (n *Node) ClientOf(peer raft.NodeID) string {
	if peer != n.ID() || listen.Reachability(n.Opts.Client) != listen.AllInterfaces {
		return n.Roster.Get(peer).Client
	}
	self := n.catalog.State().Node(peer)
	if self == nil {
		return ""
	}
	return listen.WithHostOf(n.Opts.Client, self.Address)
}

// ConfirmLeaving asks the leaders whether they can do without this node, and returns nil if [Node.Leave] would now
// return. It blocks.
func (n *Node) ConfirmLeaving(ctx context.Context) error {
	n.catalog.ConfirmMajorities(ctx)
	return n.catalog.DelaysStop()
}
