package cli

import (
	"context"
	"errors"
	"fmt"
)

// exitError is an error with an exit status of its own.
type exitError struct {
	status int
	// err is printed. It is nil if the verb has already reported the failure.
	err error
}

// Error implements error.
func (e *exitError) Error() string {
	if e.err == nil {
		return fmt.Sprintf("exit status %d", e.status)
	}
	return e.err.Error()
}

// Unwrap returns the underlying error.
func (e *exitError) Unwrap() error { return e.err }

// Exit attaches an exit status to err. If err is nil, the program exits with the status and prints
// nothing more.
func Exit(status int, err error) error { return &exitError{status, err} }

// Misuse returns a usage error, which has the exit status ExitMisuse.
func Misuse(format string, args ...any) error {
	return &exitError{ExitMisuse, fmt.Errorf(format, args...)}
}

// Interrupted reports whether ctx was canceled because the user interrupted the program.
func Interrupted(ctx context.Context) bool { return errors.Is(ctx.Err(), context.Canceled) }
