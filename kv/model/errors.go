package model

import (
	"errors"
	"fmt"
)

var (
	// ErrNotFound: the key does not exist at that revision.
	ErrNotFound = errors.New("kv: the key does not exist")
	// ErrCompacted: the revision is below the compacted one. See RevisionError.
	ErrCompacted = errors.New("the revision has been compacted")
	// ErrFutureRevision: the store has not reached the revision yet. See RevisionError.
	ErrFutureRevision = errors.New("the revision has not been reached yet")
	// ErrTooLarge: a key, value, transaction or its result exceeds a limit. See InvalidError.
	ErrTooLarge = errors.New("over the limit")
	// ErrDuplicateWrite: a branch of a transaction writes a key twice. See InvalidError.
	ErrDuplicateWrite = errors.New("written twice in one transaction")
	// ErrUnsupported: the request uses a reserved feature of the format. See InvalidError.
	ErrUnsupported = errors.New("not supported in this format")
	// ErrQuota: the store has a quota for such keys. See InvalidError.
	ErrQuota = errors.New("over the quota")
	// ErrAccessChanged: the access state is not the one that the caller has seen. See InvalidError.
	ErrAccessChanged = errors.New("the access state was changed")
	// ErrBadCounter: the value of an Add's key is not an integer, or the sum overflows. See
	// InvalidError.
	ErrBadCounter = errors.New("the value is not a 64-bit integer, or the sum overflows")
	// ErrMalformed: a log entry has no command that this format knows. See InvalidError.
	ErrMalformed = errors.New("malformed")
)

// InvalidError refuses an invalid request: nothing was done, and a retry will fail, too. errors.Is
// finds the named reasons in it.
type InvalidError struct {
	// Field is the invalid part, for instance "key" or "then operation 3: key".
	Field string
	// Problem says what was expected and what was found.
	Problem string
	// Err is the named reason, or nil.
	Err error
}

// Error gives the field and the problem.
func (e *InvalidError) Error() string {
	return fmt.Sprintf("kv: invalid request: %s: %s; nothing was done", e.Field, e.Problem)
}

// Unwrap gives the named reason.
func (e *InvalidError) Unwrap() error { return e.Err }

// within prepends place to the field of an *InvalidError.
func within(place string, err error) error {
	var invalid *InvalidError
	if !errors.As(err, &invalid) {
		return err
	}
	return &InvalidError{Field: place + ": " + invalid.Field, Problem: invalid.Problem, Err: invalid.Err}
}

// RevisionError says that a revision can't be read or compacted. errors.Is finds ErrCompacted or
// ErrFutureRevision.
type RevisionError struct {
	// Asked is the revision in the request.
	Asked Revision
	// Bound is the lowest readable revision with ErrCompacted, the newest one with ErrFutureRevision.
	Bound Revision
	// Err is ErrCompacted or ErrFutureRevision.
	Err error
}

// Error gives both revisions.
func (e *RevisionError) Error() string {
	if errors.Is(e.Err, ErrCompacted) {
		return fmt.Sprintf("kv: revision %d: %v; the oldest one that can be read is %d", e.Asked, e.Err, e.Bound)
	}
	return fmt.Sprintf("kv: revision %d: %v; the newest one is %d", e.Asked, e.Err, e.Bound)
}

// Unwrap gives ErrCompacted or ErrFutureRevision.
func (e *RevisionError) Unwrap() error { return e.Err }
