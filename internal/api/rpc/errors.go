package rpc

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// Error is the wire form of a failed request's result.
type Error struct {
	Code Code
	// Message is human-readable.
	Message string
	// Leader and Address: CodeNotLeader. Either may be empty.
	Leader  string
	Address string
	// First and Position: CodeCompacted.
	First    uint64
	Position uint64
	// Asked and Bound: CodeRevisionCompacted, CodeFutureRevision, CodeOffsetRemoved.
	Asked uint64
	Bound uint64
	// Field and Problem: CodeBadRequest, CodeTooLarge, CodeNotFound, CodeDuplicateWrite,
	// CodeUnsupported.
	Field   string
	Problem string
}

// Error returns the code and the message.
func (e *Error) Error() string {
	text := e.Message
	if text == "" && e.Field != "" {
		text = e.Field + ": " + e.Problem
	}
	if text == "" {
		return "the node answered: " + e.Code.String()
	}
	return fmt.Sprintf("the node answered: %v: %s", e.Code, text)
}

// BadRequest returns an Error that describes what is wrong with a request.
func BadRequest(field, format string, args ...any) *Error {
	return &Error{Code: CodeBadRequest, Field: field, Problem: fmt.Sprintf(format, args...)}
}

// asError converts any error to one that can be sent.
func asError(err error) *Error {
	var e *Error
	switch {
	case errors.As(err, &e):
		return e
	case errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled):
		return &Error{Code: CodeTimeout, Message: err.Error()}
	}
	return &Error{Code: CodeFailed, Message: err.Error()}
}

var (
	// ErrClosed: the connection was closed by this side.
	ErrClosed = errors.New("rpc: the connection is closed")
	// ErrGoingAway: the node is about to close the connection and accepts no more requests on it;
	// connect to another node.
	ErrGoingAway = errors.New("rpc: the node is closing")
	// ErrMalformed: the data received is not the expected msgpack. The other side is faulty or hostile.
	ErrMalformed = errors.New("rpc: malformed message")
	// ErrSlowReader: the other side does not read its answers.
	ErrSlowReader = errors.New("rpc: the other side does not read its answers")
)

// RefusedError reports that the other side did not accept the connection.
type RefusedError struct {
	Address string
	// Cluster is the name of the cluster that the node belongs to.
	Cluster string
	Reason  string
	// NeedsTLS is true if the port requires TLS.
	NeedsTLS bool
}

// Error returns the reason.
func (e *RefusedError) Error() string {
	return fmt.Sprintf("rpc: %s refused the connection: %s", e.Address, e.Reason)
}

// CallError reports that a request got no answer.
type CallError struct {
	// Sent is true if the request may have reached the node, so that a write may have been executed.
	Sent bool
	// Err is the cause: the error of the connection, or of the caller's context.
	Err error
}

// Error describes whether the request was sent, and why there is no answer.
func (e *CallError) Error() string {
	if e.Sent {
		return "rpc: the request was sent, but no answer came: " + bare(e.Err)
	}
	return "rpc: the request was not sent: " + bare(e.Err)
}

// Unwrap returns the cause.
func (e *CallError) Unwrap() error { return e.Err }

// dialError is the error of a connection that could not be made.
type dialError struct {
	doing   string
	address string
	err     error
}

// Error describes the step that failed.
func (e *dialError) Error() string {
	return fmt.Sprintf("rpc: %s %s: %s", e.doing, e.address, bare(e.err))
}

// Unwrap returns the cause.
func (e *dialError) Unwrap() error { return e.err }

// bare is an error's text without the name of this package, which the outer error has already.
func bare(err error) string { return strings.TrimPrefix(err.Error(), "rpc: ") }
