package replica

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file has all that the runtime needs from the layer that decides about membership.

// Listener hears of the runtime's events. No method may block.
type Listener interface {
	// Changed says that a role, a configuration, the set of replicas or the free space may have changed.
	Changed()
	// RemovalChanged says that this node has left a group, or is back in it.
	RemovalChanged()
	// Tick is called for each tick.
	Tick(now uint64)
	// Frame passes on what a peer has sent with SendClusterFrame. An error ends the connection.
	Frame(from raft.NodeID, head []byte) error
	// CopyProgressed says how far a new replica has come.
	CopyProgressed(report CopyReport)
}

// Authority answers questions about the cluster. Only AwaitMembers may block.
type Authority interface {
	// Catalog returns the cluster catalog, or an empty one until this process has read it.
	Catalog() *catalog.State
	// Nodes returns the cluster's nodes, and LeavingNodes those that may be waiting for copies.
	Nodes() []raft.NodeID
	LeavingNodes() []raft.NodeID
	// Abstains reports whether a message must be neither sent nor received.
	Abstains(m *raft.Message) bool
	// DelaysVote reports whether a received message must wait for the catalog.
	DelaysVote(group raft.GroupID, m *raft.Message) bool
	// Explain adds to the error of a vain wait why the node forms no cluster.
	Explain(cause error) error
	// Starting is Group.Starting.
	Starting(r *Replica) error
	// AwaitMembers waits a short time for the catalog to record a replica's members.
	AwaitMembers(ctx context.Context, r *Replica)
}

// Records has the node file and the cluster file. Its methods may wait for the disk.
type Records interface {
	// HeldGroups returns the groups that the node file lists.
	HeldGroups() []model.HeldGroup
	// PrepareReplica comes before OpenLog. created says that it has recorded a new, dormant replica.
	PrepareReplica(g model.HeldGroup) (created bool, err error)
	// OpenLog opens a group's log, and lists it in the node file.
	OpenLog(o ledger.Options, g model.HeldGroup) (*ledger.Ledger, error)
	// SettleTimeline ties the node to the timeline that it has.
	SettleTimeline()
	// MayHavePeers reports whether a damaged log has other replicas.
	MayHavePeers(newest raft.ConfigurationEntry) bool
	// CheckNodeFile rereads the node file. It is a scrubber.Check.
	CheckNodeFile() (read int, err error)
	// RewriteNodeFile replaces a damaged node file by its content in memory.
	RewriteNodeFile() error
}

// Above is all that the runtime needs from the layers above.
type Above interface {
	Listener
	Authority
	Records
}
