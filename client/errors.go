package client

import (
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/api/keylog"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Aliases of the errors in package kv/model, which documents them.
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
	ErrNoStream       = model.ErrNoStream
	ErrStreamDeleted  = model.ErrStreamDeleted
	ErrRestored       = model.ErrRestored
)

// The client's errors; see docs/reference/errors.md. Check for ErrUncertain first, because an error can match
// both ErrUncertain and another of these errors. If an error does not match ErrUncertain, the
// request had no effect.
var (
	// ErrUncertain means that the write may have been committed, or may be committed later. Before
	// you retry, read the data to find out whether the write took effect.
	ErrUncertain = fault.New(fault.Uncertain, "client: the outcome of the write is unknown; read before you repeat it")
	// ErrUnavailable means that no node served the request, usually because Options.RetryTimeout
	// ran out. If the call's context ends first, the error matches the context's error instead of
	// ErrUnavailable.
	ErrUnavailable = errors.New("client: no node could serve the request; nothing was done")
	// ErrDiskFull means that a write was refused for lack of disk space or of another resource,
	// such as file descriptors. The shortage is on the leader, or on so many other voters that no
	// quorum can store the write. Reads continue, and writes resume once the resource is available.
	ErrDiskFull = fault.New(fault.DiskFull, "client: the disk of the node is full; nothing was written")
	// ErrCorrupt means that the requested data is damaged on one node's disk, and that no other
	// node could serve it.
	ErrCorrupt = errors.New("client: the requested data is damaged on the disk of a node")
	// ErrNoGroup means that there is no group with the requested name, or that it was dropped.
	ErrNoGroup = model.ErrNoGroup
	// ErrNoEntry means that the log has not reached the requested index yet.
	ErrNoEntry = model.ErrNoEntry
	// ErrDenied means that authentication failed, that the user lacks a right, or that a
	// certificate was rejected. See Options.TLS and Options.Token.
	ErrDenied = once.ErrDenied
	// ErrWrongCluster means that an endpoint belongs to a cluster other than Options.Cluster, that
	// a new client's endpoints are of two unrelated clusters, or that only other clusters than the client's
	// respond; see Options.ClusterID.
	ErrWrongCluster = fault.Permanent("client: an endpoint belongs to another cluster")
	// ErrClosed means that the client was closed.
	ErrClosed = fault.New(fault.Closed, "client: closed")
	// ErrFailed is any other failure on the node. The message gives the reason.
	ErrFailed = errors.New("client: the request failed on the node")
)

// uncertainError is an ErrUncertain for a call whose last attempt or step failed after an earlier
// one did something, or may have.
type uncertainError struct {
	earlier string
	last    error
}

// Error returns the message, without the last error's claim that nothing was done.
func (e *uncertainError) Error() string {
	return fmt.Sprintf("%v: %s, and then: %v", ErrUncertain, e.earlier, fault.Reason(e.last))
}

// Is matches ErrUncertain and the last error, but not ErrUnavailable, which invites a blind retry.
func (e *uncertainError) Is(target error) bool {
	return errors.Is(ErrUncertain, target) || (target != ErrUnavailable && errors.Is(e.last, target))
}

// As searches the last error.
func (e *uncertainError) As(target any) bool { return errors.As(e.last, target) }

// resourceError is ErrDiskFull with the node's message, because the exhausted resource may not be disk
// space.
type resourceError struct{ answer *rpc.Error }

// Error names the exhausted resource.
func (e *resourceError) Error() string {
	if e.answer.Message == "" {
		return ErrDiskFull.Error()
	}
	return "client: nothing was written, the node answered: " + e.answer.Message
}

// Unwrap returns ErrDiskFull and the node's error.
func (e *resourceError) Unwrap() []error { return []error{ErrDiskFull, e.answer} }

// refusal is a sentinel error with the node's message, which names the stream or group.
type refusal struct {
	message string
	cause   error
}

// Error returns the node's message.
func (e *refusal) Error() string { return e.message }

// Unwrap returns the sentinel error.
func (e *refusal) Unwrap() error { return e.cause }

// publicError converts a node's error to this package's public error. REQUIRES: the error is final.
func publicError(e *rpc.Error) error {
	switch e.Code {
	case rpc.CodeUncertain:
		return fmt.Errorf("%w: %w", ErrUncertain, fault.Reason(e))
	case rpc.CodeCompacted:
		return &CompactedError{FirstIndex: model.Index(e.First), FirstPosition: e.Position}
	case rpc.CodeRevisionCompacted, rpc.CodeFutureRevision:
		return &RevisionError{Asked: model.Revision(e.Asked), Bound: model.Revision(e.Bound), Err: e.Code.Cause()}
	case rpc.CodeOffsetRemoved:
		return &OffsetError{Stream: e.Field, Asked: e.Asked, First: e.Bound}
	case rpc.CodeNoStream, rpc.CodeStreamDeleted:
		return &refusal{e.Message, e.Code.Cause()}
	case rpc.CodeNotFound:
		switch e.Field {
		case rpc.FieldGroup:
			return fmt.Errorf("%w: %w", ErrNoGroup, e)
		case rpc.FieldGroupName:
			return &refusal{e.Message, ErrNoGroup}
		case rpc.FieldIndex:
			return fmt.Errorf("%w: %w", ErrNoEntry, e)
		case "", "key":
			return fmt.Errorf("%w: %w", ErrNotFound, e)
		} // Other fields name a lease, such as "then operation 3: lease".
	case rpc.CodeDenied:
		return keylog.Errorf("%w: %s", ErrDenied, e.Message)
	case rpc.CodeBadRequest:
		if e.Field == rpc.FieldGroupName {
			return &refusal{e.Message, ErrGroupExists}
		}
		if e.Field == rpc.FieldMajority {
			return &InvalidError{Field: e.Field, Problem: e.Problem, Err: ErrNoMajority}
		}
		return &InvalidError{Field: e.Field, Problem: e.Problem}
	case rpc.CodeConfigurationChanged:
		return fmt.Errorf("%w: %w", ErrConfigurationChanged, e)
	case rpc.CodeDiskFull:
		if e.Field == once.MemoryField {
			return &InvalidError{Field: e.Field, Problem: e.Problem, Err: ErrQuota}
		}
		return &resourceError{e}
	case rpc.CodeCorrupt:
		return fmt.Errorf("%w: %w", ErrCorrupt, e)
	}
	if cause := e.Code.Cause(); cause != nil {
		return &InvalidError{Field: e.Field, Problem: e.Problem, Err: cause}
	}
	return fmt.Errorf("%w: %w", ErrFailed, e)
}
