package once

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/outcome"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// These match the errors of the same name in packages kv and client.
var (
	ErrUncertain = fault.New(fault.Uncertain, "the outcome of the write is unknown")
	ErrClosed    = fault.New(fault.Closed, "the store or client is closed; nothing was done")
)

// ErrDenied is client.ErrDenied.
var ErrDenied = fault.Permanent("client: denied")

// The bounds of the pause between two attempts.
const (
	firstPause = 10 * time.Millisecond
	MaxPause   = time.Second
)

// Pause waits before another attempt, with exponential backoff. It fails with ctx's error.
func Pause(ctx context.Context, attempt int) error {
	return clock.Sleep(ctx, clock.Backoff{First: firstPause, Max: MaxPause}.At(attempt))
}

// Resolve sends a write of a session by calling do, and repeats that until the outcome is known. It
// fails with ErrUncertain if ctx or the session ends first, or if the store is closed, has failed or
// refuses the retry.
func Resolve[T any](ctx context.Context, w session.Write, do func(context.Context) (T, error)) (result T, err error) {
	marked := session.With(outcome.Resending(ctx), w)
	var uncertain error // of an earlier attempt, which may have been executed
	for attempt := 0; ; attempt++ {
		result, err = do(marked)
		switch {
		case err == nil:
			return result, nil
		case errors.Is(err, ErrUncertain) && errors.Is(err, fault.ErrWrapperPanicked):
			return result, err
		case errors.Is(err, ErrUncertain):
			uncertain = err
		case uncertain == nil:
			return result, err
		case RefusesEveryAttempt(err):
			return result, err
		case isInvalid(err), errors.Is(err, model.ErrSessionEnded), fault.IsPermanent(err):
			return result, fmt.Errorf("%w: %w", uncertain, fault.Reason(err))
		}
		if Pause(ctx, attempt) != nil {
			return result, fmt.Errorf("%w: %w", uncertain, fault.Reason(err))
		}
	}
}

// Repeat is Resolve for a write that needs no session, because a second one changes nothing. It makes only one
// attempt unless the caller waits for the outcome until a deadline.
func Repeat(ctx context.Context, do func(context.Context) error) error {
	if !outcome.Awaited(ctx) {
		return do(ctx)
	}
	_, err := Resolve(ctx, session.Write{}, func(ctx context.Context) (struct{}, error) { return struct{}{}, do(ctx) })
	return err
}

// RefusesEveryAttempt reports whether err shows that no attempt of a session's write takes effect.
// The store checks leases, quotas and counters after it has looked for an earlier attempt, and
// remembers the refusal. Its size limits are the same on all nodes. Other refusals, such as that of an
// entry format, come before the write is proposed, and say nothing about other attempts.
func RefusesEveryAttempt(err error) bool {
	if exceedsNodeLimit(err) {
		return false
	}
	return errors.Is(err, model.ErrLeaseNotFound) || errors.Is(err, model.ErrQuota) ||
		errors.Is(err, model.ErrTooLarge) || errors.Is(err, model.ErrBadCounter)
}

// MemoryField is the Field of the ErrQuota with which a node that lacks memory refuses to propose a write.
const MemoryField = "memory"

// exceedsNodeLimit reports whether an error is about a node's memory, or about a request or an answer as a
// whole. Those limits depend on a node's memory budget, and the size of an answer on the current values.
func exceedsNodeLimit(err error) bool {
	invalid, ok := errors.AsType[*model.InvalidError](err)
	return ok && (invalid.Field == "request" || invalid.Field == "answer" || invalid.Field == MemoryField)
}

func isInvalid(err error) bool {
	_, invalid := errors.AsType[*model.InvalidError](err)
	return invalid
}

// GrantFailed returns the error of a write that was not sent because a lease could not be
// granted. It never matches ErrUncertain: at worst an empty lease exists, which expires.
func GrantFailed(what string, err error) error { return &grantError{what, err} }

type grantError struct {
	what  string
	cause error
}

// Error reports that the write did not happen, and why.
func (e *grantError) Error() string {
	return fmt.Sprintf("the write was not sent, because granting %s failed: %v", e.what, e.cause)
}

// Is matches everything in the cause except ErrUncertain.
func (e *grantError) Is(target error) bool {
	return !errors.Is(ErrUncertain, target) && errors.Is(e.cause, target)
}

// As searches the cause.
func (e *grantError) As(target any) bool { return errors.As(e.cause, target) }

// RetryUncertain retries an idempotent operation until its outcome is known. An error that follows an
// uncertain attempt is uncertain, too.
func RetryUncertain(ctx context.Context, do func() error) error {
	var earlier error
	for attempt := 0; ; attempt++ {
		err := do()
		uncertain := errors.Is(err, ErrUncertain)
		if err != nil && !uncertain && earlier != nil {
			return fmt.Errorf("%w; the next attempt failed: %w", earlier, fault.Reason(err))
		}
		if !uncertain || errors.Is(err, fault.ErrWrapperPanicked) || Pause(ctx, attempt) != nil {
			return err
		}
		earlier = err
	}
}

// ErrCleanupTimeout is the cause of a Cleanup context that has run out of time. Its user must not wait any longer.
var ErrCleanupTimeout = fmt.Errorf("cleaning up: %w", context.DeadlineExceeded)

// Cleanup returns a context for releasing something within timeout, even if ctx has ended.
func Cleanup(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(context.WithoutCancel(ctx), timeout, ErrCleanupTimeout)
}
