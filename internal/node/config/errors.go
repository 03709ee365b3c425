package config

import (
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// The errors of a node and its groups. Package node exports and documents them, and docs/reference/errors.md says what
// to do about each.
var (
	// ErrBusy means that too many requests are in progress.
	ErrBusy = raft.ErrBusy
	// ErrUncertain means that a write's log entry may have been committed, or may be committed later.
	ErrUncertain = fault.New(fault.Uncertain,
		"node: the outcome is unknown; the entry may have been committed or may yet be")
	// ErrClosed means that the node or group is closed or drained.
	ErrClosed = ledger.ErrClosed
	// ErrTooLarge means that a body or a batch exceeds its limit.
	ErrTooLarge = errors.New("node: the body exceeds the maximum entry size of this group")
	// ErrDiskFull means that a write was refused for lack of disk space or of another resource.
	ErrDiskFull = fault.New(fault.DiskFull,
		"node: the disk is full; nothing was written, free some space and try again")
	// ErrAlone means that the node does not listen for connections from other nodes.
	ErrAlone = errors.New("node: this node has no peer port; give it a Listen address")
	// ErrStateLost means that the data of this replica's state machine is damaged or incomplete.
	ErrStateLost = errors.New(
		"node: this replica has lost the state of its machine and is rebuilding it; ask another one")
	// ErrNoMajority means that a membership change would leave the group without a reachable majority of voters.
	ErrNoMajority = raft.ErrNoMajority
	// ErrNotAdmitted means that this node has a new directory, which the cluster has not accepted yet.
	ErrNotAdmitted = errors.New("node: waiting for every initial member to recognise this new directory")
	// ErrNotLeader means that the request must go to the leader.
	ErrNotLeader = raft.ErrNotLeader
	// ErrNotCommitted means that the requested log entry is not committed yet, as far as this replica knows.
	ErrNotCommitted = errors.New("node: the entry is not committed yet")
	// ErrNotTransferred means that the leadership did not move to the requested node.
	ErrNotTransferred = errors.New("node: leadership was not transferred")
	// ErrGroupDropped means that a group was dropped, or that it is no longer placed on this node.
	ErrGroupDropped = errors.New("node: the group was dropped, or has moved to other nodes")
	// ErrOtherCluster means that a directory or a node belongs to another cluster than expected.
	ErrOtherCluster = datadir.ErrOtherCluster
	// ErrSuperseded means that the cluster was recovered without this node, which has stopped.
	ErrSuperseded = errors.New("node: the cluster was recovered without this node")
	// ErrJoinRefused means that the cluster refuses to let this node join, and that waiting does not help.
	ErrJoinRefused = errors.New("node: the cluster refuses this node")
)

// Uncertain is ErrUncertain with its reason.
func Uncertain(reason error) error { return fmt.Errorf("%w: %w", ErrUncertain, fault.Reason(reason)) }

// RollbackManual ends a message about a directory that was reset to an older copy.
const RollbackManual = `see docs/operations/recovery.md, "A node was reset to an older copy"`

// NoQuorumManual ends an error that a missing majority may have caused, if it can't tell for how long.
const NoQuorumManual = "if that lasts, see no_quorum in docs/operations/troubleshooting.md"

// LostMajorityAdvice ends an error that a missing majority may have caused. It is a last resort; see
// fault.WithoutLastResort.
const LostMajorityAdvice = "if the majority is lost for good, a surviving voter or spare can recover it: " +
	`see docs/operations/recovery.md, "The majority is lost"`
