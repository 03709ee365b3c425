package model

import (
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/base/logging"
)

var (
	// ErrNotFound means that the key does not exist at the revision that was read.
	ErrNotFound = errors.New("kv: the key does not exist")
	// ErrCompacted means that a revision, log entry or stream message has been removed. See
	// RevisionError, CompactedError and OffsetError.
	ErrCompacted = errors.New("the revision has been compacted")
	// ErrFutureRevision means that the store has not reached the revision yet. See RevisionError.
	ErrFutureRevision = errors.New("the revision has not been reached yet")
	// ErrTooLarge means that a key, value, transaction or result exceeds a limit. See InvalidError.
	ErrTooLarge = errors.New("over the limit")
	// ErrDuplicateWrite means that a transaction would write the same key twice in one revision. A
	// range delete counts as a write of every key in its range. See InvalidError.
	ErrDuplicateWrite = errors.New("written twice in one transaction")
	// ErrUnsupported means that the request uses a feature that is not available. For example, a
	// node runs an older release, or the store's Raft log uses an older entry format
	// (docs/operations/upgrading.md). See InvalidError.
	ErrUnsupported = errors.New("not supported in this format")
	// ErrQuota means that the request would exceed a quota, or the limit on the number of streams
	// (1,048,576), or that a node has no memory for more data. See InvalidError.
	ErrQuota = errors.New("over the quota")
	// ErrAccessChanged means that users, roles, tokens or quotas have changed since the caller read
	// them. See InvalidError.
	ErrAccessChanged = errors.New("the access state was changed")
	// ErrBadCounter means that an Add found a value that is not a decimal int64, or that the sum
	// overflows. See InvalidError.
	ErrBadCounter = errors.New("the value is not a 64-bit integer, or the sum overflows")
	// ErrRestored means that the cluster has lost data that the caller has already seen. The
	// cluster was either restored from a backup, or recovered after losing a majority of its
	// voters. Discard what you have read, and start again. See InvalidError.
	ErrRestored = errors.New("the cluster was restored to an earlier state")
)

// InvalidError reports an invalid request. Nothing was done, and a retry normally fails too.
type InvalidError struct {
	// Field names the invalid part of the request, such as "key" or "then operation 3: key".
	Field string
	// Problem describes what is wrong with the part of the request that Field names.
	Problem string
	// Err is a sentinel error such as ErrTooLarge, or nil.
	Err error
}

// Error returns a message with Field and Problem. It shortens the long keys, names and values that they quote.
func (e *InvalidError) Error() string {
	kind := "invalid request: "
	if e.Err == ErrLeaseNotFound || e.Err == ErrSessionEnded { // The request itself was right.
		kind = ""
	}
	return fmt.Sprintf("kv: %s%s: %s; nothing was done", kind, logging.Shorten(e.Field), logging.Shorten(e.Problem))
}

// Unwrap returns Err.
func (e *InvalidError) Unwrap() error { return e.Err }

// within prepends place to the field of an *InvalidError.
func within(place string, err error) error {
	var invalid *InvalidError
	if !errors.As(err, &invalid) {
		return err
	}
	return &InvalidError{Field: place + ": " + invalid.Field, Problem: invalid.Problem, Err: invalid.Err}
}

// RevisionError reports that a revision cannot be read or compacted.
type RevisionError struct {
	// Asked is the revision in the request.
	Asked Revision
	// Bound is the nearest available revision. If Err is ErrCompacted, Bound is the oldest readable
	// revision. If Err is ErrFutureRevision, Bound is the newest revision.
	Bound Revision
	// Err is ErrCompacted or ErrFutureRevision.
	Err error
}

// Error returns a message with Asked and Bound.
func (e *RevisionError) Error() string {
	if errors.Is(e.Err, ErrCompacted) {
		return fmt.Sprintf("kv: revision %d: %v; the oldest one that can be read is %d", e.Asked, e.Err, e.Bound)
	}
	return fmt.Sprintf("kv: revision %d: %v; the newest one is %d", e.Asked, e.Err, e.Bound)
}

// Unwrap returns Err.
func (e *RevisionError) Unwrap() error { return e.Err }
