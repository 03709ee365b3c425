package load

import (
	"context"
	"time"
)

// Clock is a run's source of time. It is safe for concurrent use.
type Clock interface {
	// Now returns the monotonic time since an arbitrary origin.
	Now() time.Duration
	// Wait blocks until Now is at or past a time, or ctx is done.
	Wait(ctx context.Context, until time.Duration)
}

// SystemClock returns the machine's clock, with its origin at the time of the call.
func SystemClock() Clock { return systemClock{began: time.Now()} }

type systemClock struct{ began time.Time }

func (c systemClock) Now() time.Duration { return time.Since(c.began) }

func (c systemClock) Wait(ctx context.Context, until time.Duration) {
	left := until - c.Now()
	if left <= 0 {
		return
	}
	t := time.NewTimer(left)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}
