package links

import (
	"github.com/ledgerkv/ledgerkv/internal/node/roster"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Events is what the links need from a node's replicas. Any goroutine may call its methods, and none may block.
type Events interface {
	// Members returns the nodes that the replicas exchange messages with, and the addresses that they know of.
	Members() roster.Addresses
	// IsMember reports whether a node is an initial member, or a member of a group here.
	IsMember(id raft.NodeID) bool
	// IsInCluster reports whether a node belongs to the cluster now.
	IsInCluster(id raft.NodeID) bool
	// LacksSpace reports whether a replica can take no writes for lack of space.
	LacksSpace() bool
	// Unreachable says that messages to a peer were lost.
	Unreachable(peer raft.NodeID)
	// Died says that a peer has been silent for a LeaderTimeout.
	Died(peer raft.NodeID)
	// CallsLost says that the calls which were sent to a peer may never be answered.
	CallsLost(peer raft.NodeID)
	// SnapshotFramesLost says that frames on a peer's snapshot connection could not be sent.
	SnapshotFramesLost(peer raft.NodeID)
	// SnapshotFramesSent says that the queue of a snapshot connection has become shorter.
	SnapshotFramesSent()
}

// Source is the replica from which a message comes.
type Source struct {
	Group       raft.GroupID
	Fingerprint uint16
	// Ledger has the entries that an append names.
	Ledger *ledger.Ledger
	Events SourceEvents
}

// SourceEvents is what a link needs from the sender of a message. Its methods are called on the link's loop.
type SourceEvents interface {
	// Failed reports whether the replica has stopped. It then sends nothing but a transfer of its leadership.
	Failed() bool
	// AppendLost says that an append to a peer, or a part of it, was not sent.
	AppendLost(peer raft.NodeID)
	// Unreadable says that the disk has lost an entry, at or below last, that a peer needs.
	Unreadable(peer raft.NodeID, damage *ledger.CorruptionError, last raft.Index)
	// AgesLost says that the ages could not be sent to a peer.
	AgesLost(peer raft.NodeID)
}
