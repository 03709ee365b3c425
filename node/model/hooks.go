package model

import (
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

// SnapshotEvent says what happened to a snapshot. It is passed to the Image callback in [Hooks].
type SnapshotEvent uint8

const (
	// SnapshotMade means that the snapshot is durable on this node.
	SnapshotMade SnapshotEvent = iota
	// SnapshotSent means that a peer has received the whole snapshot.
	SnapshotSent
	// SnapshotInstalled means that a snapshot has replaced this replica's state. The snapshot came
	// from a leader, or was read from the replica's own disk during a repair.
	SnapshotInstalled
)

// RoleState is a replica's role in its group. A program that embeds the node can derive its own
// role from the RoleState. For example, a message broker can act as master while its replica is the
// leader.
type RoleState struct {
	// Seq increases with every change of the RoleState.
	Seq    uint64
	Role   raft.Role
	Term   raft.Term
	Leader raft.NodeID
	// Ready is true if the replica is the leader and has applied every entry of earlier leaders. See
	// Group.WaitReady.
	Ready bool
	// Err is the reason why the replica has stopped, or nil.
	Err error
}

// Hooks are optional callbacks for observing a node. They may be called concurrently, from any
// goroutine, and must not block. A hook that blocks is reported by the health checks and logged to
// Options.Logger. The Opening hook is not monitored in this way.
type Hooks struct {
	// RoleChanged is called when a replica's role, term, leader or readiness (RoleState.Ready)
	// changes, and when the replica fails.
	RoleChanged func(group raft.GroupID, name string, s RoleState)
	// Failed is called when a replica has stopped because of an error.
	Failed func(group raft.GroupID, name string, err error)
	// Damaged is called when the scrubber (see Options.ScrubBytesPerSecond) or a read of the log
	// finds damage in one of the replica's files. Each pass of the scrubber reports the damage
	// again.
	Damaged func(group raft.GroupID, name string, err error)
	// Repaired is called when damage in a replica's files has been repaired.
	Repaired func(group raft.GroupID, name string, kind RepairKind)
	// Flushed is called when a flush has made n batches of a group's writes durable. d is how long
	// the flush took.
	Flushed func(group raft.GroupID, n int, d time.Duration)
	// Connected is called when an outgoing connection to a peer is established; a node has several
	// connections to each peer. Disconnected is called when an outgoing or incoming connection
	// breaks.
	Connected    func(peer raft.NodeID)
	Disconnected func(peer raft.NodeID, err error)
	// Refused is called when this node refuses a connection, or another node refuses this node's
	// connection. peer is the ID that the other side claims, and may be empty. Refused nodes retry,
	// so the hook may be called often.
	Refused func(peer raft.NodeID, reason string)
	// Dropped is called when n messages to or from a peer are dropped, because of a missing or
	// broken connection or a full queue.
	Dropped func(peer raft.NodeID, n int)
	// Image is called when a snapshot has been created, sent or installed. index is the last entry
	// that the snapshot covers. In a log-only group (see GroupOptions.Factory), a snapshot holds no
	// application data, and only tells a replica where the log begins.
	Image func(group raft.GroupID, event SnapshotEvent, index raft.Index)
	// Opening is called when OpenGroup starts or makes progress. It runs on the goroutine that
	// called OpenGroup.
	Opening func(group raft.GroupID, name string, o Opening)
}

// Opening is the progress of a Node.OpenGroup call, as reported to Hooks.Opening.
type Opening struct {
	// Step describes the current step, such as "reading the log". It is empty at the start.
	Step string
	// Done is the number of bytes that this step has processed, out of Total. Both are 0 if
	// unknown.
	Done, Total uint64
}

// RepairKind tells Hooks.Repaired which part of a replica was repaired.
type RepairKind uint8

const (
	// RepairedLog means that the files of a log, or those that all logs share, are intact again.
	RepairedLog RepairKind = iota
	// RepairedSnapshot means that an intact snapshot has replaced the replica's damaged snapshots.
	RepairedSnapshot
	// RepairedEngine means that a state machine was rebuilt after its storage engine was found damaged.
	RepairedEngine
)

// String returns "log", "snapshot" or "engine".
func (k RepairKind) String() string {
	if k > RepairedEngine {
		return fmt.Sprintf("RepairKind(%d)", uint8(k))
	}
	return [...]string{"log", "snapshot", "engine"}[k]
}
