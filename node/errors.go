package node

import (
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// The errors of a group. docs/reference/errors.md says what to do about each.
var (
	// ErrBusy means that too many requests are in progress. Nothing was done; retry later.
	ErrBusy = raft.ErrBusy
	// ErrUncertain means that a write's log entry may have been committed, or may be committed later.
	// Retry only if the write is idempotent.
	ErrUncertain = fault.New(fault.Uncertain,
		"node: the outcome is unknown; the entry may have been committed or may yet be")
	// ErrClosed means that the node or group is closed, or that [Node.Drain] was called. Nothing was
	// done.
	ErrClosed = ledger.ErrClosed
	// ErrTooLarge means that the request is too large: for example, a body exceeds the group's
	// MaxBody, or a batch exceeds 16 MiB. Nothing was done.
	ErrTooLarge = errors.New("node: the body exceeds the maximum entry size of this group")
	// ErrDiskFull means that a write was refused for lack of disk space or another resource, such
	// as file descriptors. The error message names the resource. Nothing was done. Reads continue,
	// and writes resume once the resource is available.
	ErrDiskFull = fault.New(fault.DiskFull,
		"node: the disk is full; nothing was written, free some space and try again")
	// ErrAlone means that the node does not listen for connections from other nodes. Set
	// Options.Listen.
	ErrAlone = errors.New("node: this node has no peer port; give it a Listen address")
	// ErrStateLost means that the data of this replica's state machine is damaged or incomplete.
	// The replica rebuilds damaged data from its own files or from the leader's snapshot. The data
	// is incomplete while the replica fetches log entries that a newly installed snapshot refers to
	// (see statemachine.Retainer). During that fetch, the error also wraps ErrBehind. Nothing was
	// done; use another replica.
	ErrStateLost = errors.New(
		"node: this replica has lost the state of its machine and is rebuilding it; ask another one")
	// ErrNoMajority means that a membership change would leave the group without a reachable majority
	// of voters. Nothing was done. See Group.ChangeMembers.
	ErrNoMajority = raft.ErrNoMajority
	// ErrNotAdmitted means that this node has a new data directory, and the cluster has not
	// accepted the node yet. Meanwhile, the node takes part in no group (see [Node.Admitted]).
	// Retry later.
	ErrNotAdmitted = errors.New("node: waiting for every initial member to recognise this new directory")
)

// shortageError is an ErrDiskFull that names the exhausted resource, which need not be disk space.
type shortageError struct{ cause string }

// Error names the cause and what to do.
func (e *shortageError) Error() string {
	return "node: " + e.cause + "; nothing was written, try again"
}

// Unwrap makes it an ErrDiskFull.
func (e *shortageError) Unwrap() error { return ErrDiskFull }

// noSpaceError returns the error for a write that is refused for lack of space or another resource.
func (r *replica) noSpaceError() error {
	if lack := r.ledger.Shortage(); lack != nil {
		return &shortageError{fs.Shortage(lack)}
	}
	return ErrDiskFull
}

// NotLeaderError reports that the request needs the leader, and names the leader if it is known.
// Nothing was done. With errors.Is, a NotLeaderError matches ErrNotLeader.
type NotLeaderError = raft.NotLeaderError

// ErrNotLeader means that the request must go to the leader. See NotLeaderError.
var ErrNotLeader = raft.ErrNotLeader

// FailedError reports that a replica has stopped. Err is the cause, such as a failed flush,
// corruption or a state machine error.
type FailedError struct {
	Group string
	Err   error
}

// Error names the group whose replica has stopped, and says why it stopped.
func (e *FailedError) Error() string {
	return fmt.Sprintf("node: the replica of group %q has stopped: %v", e.Group, e.Err)
}

// Unwrap returns Err, the error that stopped the replica.
func (e *FailedError) Unwrap() error { return e.Err }

// Is makes errors.Is match LedgerKV's internal marker for permanent errors. Packages such as
// kv/mirror and kv/coord do not retry after a permanent error.
func (e *FailedError) Is(target error) bool { return target == fault.ErrPermanent }

// uncertain is ErrUncertain with its reason.
func uncertain(reason error) error { return fmt.Errorf("%w: %w", ErrUncertain, fault.Reason(reason)) }

// ErrNotCommitted means that the requested log entry is not committed yet, as far as this replica
// knows.
var ErrNotCommitted = errors.New("node: the entry is not committed yet")

// ErrNotTransferred means that [Group.Transfer] did not move the leadership, or that a node other
// than the requested one became the leader.
var ErrNotTransferred = errors.New("node: leadership was not transferred")
