package kv

import (
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// Reasons to refuse a request; see package kv/model.
var (
	// ErrNotFound means that the key does not exist at the revision that was read.
	ErrNotFound = model.ErrNotFound
	// ErrCompacted means that a revision, log entry or stream message has been removed.
	ErrCompacted = model.ErrCompacted
	// ErrFutureRevision means that the store has not reached the revision yet.
	ErrFutureRevision = model.ErrFutureRevision
	// ErrTooLarge means that a key, value, transaction or result exceeds a limit.
	ErrTooLarge = model.ErrTooLarge
	// ErrDuplicateWrite means that a transaction would write a key twice in one revision.
	ErrDuplicateWrite = model.ErrDuplicateWrite
	// ErrUnsupported means that the request needs a newer release or entry format.
	ErrUnsupported = model.ErrUnsupported
	// ErrLeaseNotFound means that the lease has expired, was revoked, or was never granted.
	ErrLeaseNotFound = model.ErrLeaseNotFound
	// ErrLeaseExists means that a lease with this ID already exists.
	ErrLeaseExists = model.ErrLeaseExists
	// ErrSessionEnded means that the session has ended, or that its key in a lock or election was deleted.
	ErrSessionEnded = model.ErrSessionEnded
	// ErrQuota means that the request would exceed a quota, the limit on streams, or a node's memory.
	ErrQuota = model.ErrQuota
	// ErrAccessChanged means that users, roles, tokens or quotas have changed since the caller read them.
	ErrAccessChanged = model.ErrAccessChanged
	// ErrBadCounter means that an Add found a value that is not a decimal int64, or that the sum overflows.
	ErrBadCounter = model.ErrBadCounter
)

// Errors of replication; see package node.
var (
	// ErrBusy means that too many requests are in progress. Nothing was done; retry later.
	ErrBusy = node.ErrBusy
	// ErrUncertain means that a write may have taken effect, or may do so later.
	ErrUncertain = node.ErrUncertain
	// ErrNotLeader means that the request must go to the leader. Nothing was done.
	ErrNotLeader = node.ErrNotLeader
	// ErrClosed means that the node or group is closed, or that the node is draining. Nothing was done.
	ErrClosed = node.ErrClosed
	// ErrDiskFull means that the node lacks disk space or another resource. Nothing was done.
	ErrDiskFull = node.ErrDiskFull
	// ErrNotAdmitted means that the other members have not accepted this node's new directory yet.
	ErrNotAdmitted = node.ErrNotAdmitted
	// ErrStateLost means that this replica has no usable state. Nothing was done; use another replica.
	ErrStateLost = node.ErrStateLost
	// ErrNotReady means that the replica is new and has yet to catch up, or has not replayed its log since its
	// restart. Nothing was done.
	ErrNotReady = node.ErrNotReady
	// ErrNoMajority means that a membership change would leave no reachable majority. Nothing was done.
	ErrNoMajority = node.ErrNoMajority
)

// Errors with details; see packages kv/model and node.
type (
	// InvalidError holds the Field of a refused request, its Problem, and a cause in Err.
	InvalidError = model.InvalidError
	// RevisionError holds the revision that was Asked, the Bound that it is beyond, and the cause in Err.
	RevisionError = model.RevisionError
	// NotLeaderError holds the Leader to which the request must go, if one is known.
	NotLeaderError = node.NotLeaderError
	// FailedError holds the Group whose replica has stopped, and the cause in Err.
	FailedError = node.FailedError
)
