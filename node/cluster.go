package node

import (
	"context"

	"github.com/ledgerkv/ledgerkv/raft"
)

// Admitted reports whether the node takes part in its groups. An initial member (see Options.Peers)
// with a new directory is admitted once all other initial members have accepted it.
func (n *Node) Admitted() bool { return n.inner().Admitted() }

// WaitAdmitted blocks until this node takes part in its groups (see [Node.Admitted]), the node is
// closed, or ctx is done.
func (n *Node) WaitAdmitted(ctx context.Context) error { return n.inner().WaitAdmitted(ctx) }

// StartJoin starts joining the cluster in the background. A node needs it to use Options.Seeds,
// and to rejoin. Call StartJoin after you have opened all groups. It does not
// block, and does nothing if the node does not need to join.
func (n *Node) StartJoin() { n.inner().StartJoin() }

// WaitJoined waits for this node to join its cluster: it blocks until [Node.Joining] returns nil.
// If ctx is done first, it returns an error that wraps both ctx's error and the error from Joining.
// WaitJoined returns ErrJoinRefused as soon as Joining returns that error, and ErrClosed if the
// node is closed. After a timeout or a refusal, the node keeps trying to join, unless the cluster
// has removed it.
func (n *Node) WaitJoined(ctx context.Context) error { return n.inner().WaitJoined(ctx) }

// Joining returns an error while a node with Options.Seeds or Options.Rejoin has yet to join its
// cluster. The error says what the node is waiting for or why it was refused. Joining does not
// block.
//
// With [Options.Voters], Joining also returns an error after each start, until the cluster can do without
// any one other node: the votes that have to move have moved, and a spare could take one.
func (n *Node) Joining() error { return n.inner().Joining() }

// Cluster returns what this node knows about its cluster, without asking other nodes.
func (n *Node) Cluster() Cluster { return n.inner().Cluster() }

// ClusterChanged returns a channel that is closed when the ID, nodes or groups of [Node.Cluster] may have
// changed. Call it before Cluster.
func (n *Node) ClusterChanged() <-chan struct{} { return n.inner().ClusterChanged() }

// ReadCluster is like [Node.Cluster], but its result includes all changes that were committed before the
// call. It fails with ErrNoCatalog if ctx is done before the catalog has a quorum.
func (n *Node) ReadCluster(ctx context.Context) (Cluster, error) { return n.inner().ReadCluster(ctx) }

// CreateGroup adds a group to the cluster's catalog, which chooses its ID. It blocks until a majority of the
// group's voters has opened the group. Each node's program opens the groups that [Node.Cluster] lists as
// Local; package kv does that for its stores and logs. The group has all its voters from the start.
//
// If a dropped group had the name, CreateGroup first waits until each of that group's nodes has confirmed the drop or
// was removed. It gives up when ctx ends, or after 10 minutes if ctx has no deadline, and names those nodes.
//
// After ErrUncertain the group may exist. After any other error, such as ErrGroupExists or ErrNoCatalog,
// nothing was done.
func (n *Node) CreateGroup(ctx context.Context, g NewGroup) (ClusterGroup, error) {
	return n.inner().CreateGroup(ctx, g)
}

// DropGroup removes a group and all its data from the cluster. It blocks until the group can commit no more
// writes. Its replicas then fail with ErrGroupDropped, and delete their logs after Options.KeepDropped. The
// name can be used again, but not the ID.
//
// After ErrUncertain, repeat the call. After any other error, such as ErrNoGroup or ErrNoCatalog, nothing
// was done.
func (n *Node) DropGroup(ctx context.Context, name string) error {
	return n.inner().DropGroup(ctx, name)
}

// ChangeMembers changes the members of the whole cluster, with one write to its catalog. It blocks until the
// groups have made the changes, as [Group.ChangeMembers] does. A new node is added to the groups that are on all
// nodes. A group with a fixed number of replicas moves from a removed voter to another one.
//
// The changes are first checked in this node's groups. After ErrUncertain, the cluster may have recorded
// the changes, and then completes them by itself; repeat the call to wait for that. After any other error
// nothing was done.
func (n *Node) ChangeMembers(ctx context.Context, changes []raft.MemberChange) error {
	return n.inner().ChangeMembers(ctx, changes)
}

// Timeline returns the Raft term in which the cluster began after its latest [Restore] or
// kv.Recover. It returns 0 if the cluster was never restored or recovered. A node that joins learns
// that term from its peers.
func (n *Node) Timeline() Term { return n.inner().Timeline() }

// Lineage returns the cluster's ID, followed by the IDs of up to 16 clusters that it was restored or
// recovered from, the latest first. It returns nil if the node has no cluster ID; see Cluster.ID.
func (n *Node) Lineage() []string { return n.inner().Lineage() }

// Rehearsal reports whether the cluster was restored or recovered as a rehearsal; see RestoreOptions.Rehearsal.
func (n *Node) Rehearsal() bool { return n.inner().Rehearsal() }
