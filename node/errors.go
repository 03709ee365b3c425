package node

import (
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/fault"
	"github.com/ledgerkv/ledgerkv/internal/fs"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Errors of a group, by what the caller may do.
var (
	// ErrBusy: a queue is full; nothing was done, try again later.
	ErrBusy = raft.ErrBusy
	// ErrUncertain: the entry may have been committed or may yet be; retry only what may be done
	// twice.
	ErrUncertain = fault.New(fault.Uncertain, "node: the outcome is unknown; the entry may have been committed or may yet be")
	// ErrClosed: the node or group is closed; nothing was done.
	ErrClosed = ledger.ErrClosed
	// ErrTooLarge: the body does not fit into an entry of this group; nothing was done.
	ErrTooLarge = errors.New("node: the body is larger than an entry of this group may be")
	// ErrDiskFull: the disk is full, or a write lacks something else for now, such as open files; the
	// error says what. Nothing was done. Reads go on, and writes work again once the cause has passed.
	ErrDiskFull = fault.New(fault.DiskFull, "node: the disk is full; nothing was written, free some space and try again")
	// ErrAlone: the node has no peers and no address, and opens no port; give it an address.
	ErrAlone = errors.New("node: alone, without a port for peers; give it a Listen address")
	// ErrStateLost: the state of this replica's machine could not be read when it was opened, and the
	// leader has not sent another snapshot yet; nothing was done, ask another replica.
	ErrStateLost = errors.New("node: this replica has lost the state of its machine and waits for a snapshot from the leader; ask another one")
	// ErrNoMajority: a membership change would leave the group without a reachable majority; nothing
	// was done. See Group.ChangeMembers.
	ErrNoMajority = raft.ErrNoMajority
	// ErrNotAdmitted: this directory is new and not every initial member has recognised it yet; try
	// again later.
	ErrNotAdmitted = errors.New("node: waiting for every initial member to recognise this new directory")
)

// shortageError is an ErrDiskFull that names what is short, which need not be disk space.
type shortageError struct{ cause string }

// Error names the cause and what to do.
func (e *shortageError) Error() string {
	return "node: " + e.cause + "; nothing was written, try again"
}

// Unwrap makes it an ErrDiskFull.
func (e *shortageError) Unwrap() error { return ErrDiskFull }

// noSpaceError is the error of a write that is refused for now.
func (r *replica) noSpaceError() error {
	if lack := r.ledger.Shortage(); lack != nil {
		return &shortageError{fs.Shortage(lack)}
	}
	return ErrDiskFull
}

// NotLeaderError names the leader, if one is known; nothing was done, ask there. errors.Is finds
// ErrNotLeader.
type NotLeaderError = raft.NotLeaderError

// ErrNotLeader: the request must go to the leader. See NotLeaderError.
var ErrNotLeader = raft.ErrNotLeader

// FailedError says that a replica has stopped because of Err: a failed flush, corruption, a broken
// machine. Nothing that was waiting was acknowledged.
type FailedError struct {
	Group string
	Err   error
}

// Error names the group and the cause.
func (e *FailedError) Error() string {
	return fmt.Sprintf("node: the replica of group %q has stopped: %v", e.Group, e.Err)
}

// Unwrap gives the cause.
func (e *FailedError) Unwrap() error { return e.Err }

// Is marks the error as permanent, so that mirrors and elections stop retrying.
func (e *FailedError) Is(target error) bool { return target == fault.ErrPermanent }

// uncertain is ErrUncertain with its reason.
func uncertain(reason error) error { return fmt.Errorf("%w: %w", ErrUncertain, fault.Reason(reason)) }

// ErrNotCommitted: the entry is not committed yet, as far as this replica knows.
var ErrNotCommitted = errors.New("node: the entry is not committed yet")

// ErrNotTransferred: leadership stayed where it was, or went elsewhere.
var ErrNotTransferred = errors.New("node: leadership was not transferred")
