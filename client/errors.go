package client

import (
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/fault"
	"github.com/ledgerkv/ledgerkv/internal/wire/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// The errors of package kv/model, where they are described.
var (
	ErrNotFound       = model.ErrNotFound
	ErrCompacted      = model.ErrCompacted
	ErrFutureRevision = model.ErrFutureRevision
	ErrTooLarge       = model.ErrTooLarge
	ErrDuplicateWrite = model.ErrDuplicateWrite
	ErrUnsupported    = model.ErrUnsupported
	ErrLeaseNotFound  = model.ErrLeaseNotFound
	ErrLeaseExists    = model.ErrLeaseExists
	ErrSessionEnded   = model.ErrSessionEnded
	ErrQuota          = model.ErrQuota
	ErrAccessChanged  = model.ErrAccessChanged
	ErrBadCounter     = model.ErrBadCounter
)

// Errors by what the caller may do. Check for ErrUncertain first: it wraps the reason why the call
// ended, which may be another of these. Without ErrUncertain nothing was done.
var (
	// ErrUncertain: the write may have been carried out or may yet be. Read before you repeat it.
	ErrUncertain = fault.New(fault.Uncertain, "client: the outcome of the write is unknown; read before you repeat it")
	// ErrUnavailable: no node could serve the request in time. The last reason is wrapped with it.
	ErrUnavailable = errors.New("client: no node could serve the request; nothing was done")
	// ErrDiskFull: the leader's disk is full, or something else that a write needs is lacking there
	// for now, as the error says. Reads go on, and writes do again when that has passed.
	ErrDiskFull = fault.New(fault.DiskFull, "client: the disk of the node is full; nothing was written")
	// ErrCorrupt: what was asked for is damaged on a node's disk, and no other node could serve it. A
	// read asks them all before that.
	ErrCorrupt = errors.New("client: what was asked for is damaged on the disk of a node")
	// ErrNoGroup: the node that was asked has no group of this name.
	ErrNoGroup = model.ErrNoGroup
	// ErrNoEntry: the log does not reach to the index asked for yet.
	ErrNoEntry = model.ErrNoEntry
	// ErrDenied: the cluster has users, and this one may not do that, or has not said who it is; or
	// the nodes and this client don't accept each other's certificates. See Options.TLS and
	// Options.Token.
	ErrDenied = fault.Permanent("client: denied")
	// ErrWrongCluster: an endpoint belongs to another cluster than Options.Cluster. Correct the
	// endpoints, or the name.
	ErrWrongCluster = fault.Permanent("client: an endpoint belongs to another cluster")
	// ErrClosed: the client was closed.
	ErrClosed = fault.New(fault.Closed, "client: closed")
	// ErrFailed: the node could not do it, for a reason that has no name here; the message says which.
	ErrFailed = errors.New("client: the node failed to do it")
)

// uncertainError is an ErrUncertain for a call whose last attempt or step failed after an earlier
// one did something, or may have.
type uncertainError struct {
	earlier string
	last    error
}

// Error says what happened, without the last error's claim that nothing was done.
func (e *uncertainError) Error() string {
	return fmt.Sprintf("%v: %s, and then: %v", ErrUncertain, e.earlier, fault.Reason(e.last))
}

// Is finds ErrUncertain and the last error, except ErrUnavailable: that invites a blind retry.
func (e *uncertainError) Is(target error) bool {
	return errors.Is(ErrUncertain, target) || target != ErrUnavailable && errors.Is(e.last, target)
}

// As finds the last error.
func (e *uncertainError) As(target any) bool { return errors.As(e.last, target) }

// lackError is ErrDiskFull in the node's words: what is lacking may be something else than space.
type lackError struct{ answer *rpc.Error }

// Error says what is lacking.
func (e *lackError) Error() string {
	if e.answer.Message == "" {
		return ErrDiskFull.Error()
	}
	return "client: nothing was written, the node answered: " + e.answer.Message
}

// Unwrap gives the class and the answer.
func (e *lackError) Unwrap() []error { return []error{ErrDiskFull, e.answer} }

// reason gives a node's answer as the error that callers know. REQUIRES: the answer is final.
func reason(e *rpc.Error) error {
	switch e.Code {
	case rpc.CodeUncertain:
		return fmt.Errorf("%w: %w", ErrUncertain, fault.Reason(e))
	case rpc.CodeCompacted:
		return &CompactedError{FirstIndex: Index(e.First), FirstPosition: e.Position}
	case rpc.CodeRevisionCompacted, rpc.CodeFutureRevision:
		return &RevisionError{Asked: Revision(e.Asked), Bound: Revision(e.Bound), Err: e.Code.Cause()}
	case rpc.CodeNotFound:
		switch e.Field {
		case rpc.FieldGroup:
			return fmt.Errorf("%w: %w", ErrNoGroup, e)
		case rpc.FieldIndex:
			return fmt.Errorf("%w: %w", ErrNoEntry, e)
		case "", "key":
			return fmt.Errorf("%w: %w", ErrNotFound, e)
		} // Other fields name a lease, such as "then operation 3: lease".
	case rpc.CodeDenied:
		return fmt.Errorf("%w: %s", ErrDenied, e.Message)
	case rpc.CodeBadRequest:
		if e.Field == rpc.FieldMajority {
			return &InvalidError{Field: e.Field, Problem: e.Problem, Err: ErrNoMajority}
		}
		return &InvalidError{Field: e.Field, Problem: e.Problem}
	case rpc.CodeConfigurationChanged:
		return fmt.Errorf("%w: %w", ErrConfigurationChanged, e)
	case rpc.CodeDiskFull:
		return &lackError{e}
	case rpc.CodeCorrupt:
		return fmt.Errorf("%w: %w", ErrCorrupt, e)
	}
	if cause := e.Code.Cause(); cause != nil {
		return &InvalidError{Field: e.Field, Problem: e.Problem, Err: cause}
	}
	return fmt.Errorf("%w: %w", ErrFailed, e)
}
