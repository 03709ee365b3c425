package node

import (
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Aliases of package raft's types, so that users of this package need not import it.
type (
	// Index numbers the entries of a group's log, starting at 1.
	Index = raft.Index
	// Term numbers a group's Raft elections, starting at 1.
	Term = raft.Term
	// Position is a byte offset in a group's log.
	Position = raft.Position
	// NodeID identifies a node within its cluster.
	NodeID = raft.NodeID
	// GroupID identifies a group within its cluster. 0 is not a valid ID.
	GroupID = raft.GroupID
	// Monotonic is a reading of a [Clock]'s monotonic time, in nanoseconds.
	Monotonic = raft.Monotonic
)

// Aliases of the types of package [model], which documents their fields.
type (
	// Ack selects which nodes must flush an entry before it is acknowledged.
	Ack = model.Ack
	// Proposed describes an entry that was appended successfully.
	Proposed = model.Proposed
	// RoleState is a replica's role in its group.
	RoleState = model.RoleState
	// Peer is an initial member of the cluster.
	Peer = model.Peer
	// PeerState is the state of this node's connection to another node.
	PeerState = model.PeerState
	// Clock is a node's source of time.
	Clock = model.Clock
	// Hooks are optional callbacks for observing a node.
	Hooks = model.Hooks
	// UUID identifies a data directory.
	UUID = model.UUID
	// HeldGroup describes a group in a data directory.
	HeldGroup = model.HeldGroup
	// Placement is the part of a group's definition that [Node.CreateGroup] adds.
	Placement = model.Placement
	// NewGroup describes the group that [Node.CreateGroup] creates.
	NewGroup = model.NewGroup
	// Cluster is what a node knows about its cluster.
	Cluster = model.Cluster
	// ClusterNode is a member of a cluster.
	ClusterNode = model.ClusterNode
	// ClusterGroup is a group of a cluster.
	ClusterGroup = model.ClusterGroup
	// RestoreOptions are the settings of Restore.
	RestoreOptions = model.RestoreOptions
	// ReplicaData is the content of a replica that [Restore] builds.
	ReplicaData = model.ReplicaData
	// RecoveredGroup describes a group's last recovered entry, and the data that the group may have lost.
	RecoveredGroup = model.RecoveredGroup
)

// The levels of acknowledgement.
const (
	// AckQuorum waits until a quorum has flushed the entry and the entry is committed.
	AckQuorum = model.AckQuorum
	// AckLeader waits only until the leader has flushed the entry, while replication continues in the
	// background. If the leader changes before the entry is committed, the entry may be lost without
	// notice. Readers see the entry only once it is committed.
	AckLeader = model.AckLeader
	// AckAll waits until all of the group's current voters have flushed the entry; learners do not
	// count. Once the entry is committed, the leader can stop waiting for the remaining voters. For
	// example, it stops waiting if it steps down, or if a voter lags for Options.ElectionTimeout.
	// The append then still succeeds, with Proposed.Ack set to AckQuorum.
	AckAll = model.AckAll
)

// ProtocolVersion is the lowest version of the node-to-node protocol that this release supports.
// It is that of the previous release. Nodes can only connect if they have a version in common.
const ProtocolVersion = transport.ProtocolVersion
