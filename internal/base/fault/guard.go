package fault

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
)

var errUncertain = New(Uncertain, "the outcome of the write is unknown")

// Guard calls do with a context that is canceled once check returns an error. check is called at
// each interval, from another goroutine, so a call that ends sooner costs only a timer.
//
// Guard returns the error of do. If do fails after that cancellation, it returns the error of check
// instead, marked as Uncertain if the error of do was.
func Guard(ctx context.Context, interval time.Duration, check func() error, do func(context.Context) error) error {
	guarded, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer time.AfterFunc(interval, func() {
		for guarded.Err() == nil {
			if reason := check(); reason != nil {
				cancel(reason)
			}
			_ = clock.Sleep(guarded, interval)
		}
	}).Stop()
	return runGuarded(ctx, guarded, do)
}

// runGuarded calls do with guarded, a child of ctx, and returns the error of Guard.
func runGuarded(ctx, guarded context.Context, do func(context.Context) error) error {
	err := do(guarded)
	switch reason := context.Cause(guarded); {
	case err == nil || reason == nil || ctx.Err() != nil:
		return err
	case errors.Is(err, errUncertain):
		return fmt.Errorf("%w: %w", errUncertain, Reason(reason))
	default:
		return reason
	}
}
