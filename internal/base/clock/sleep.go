package clock

import (
	"context"
	"time"
)

// Sleep waits for d on Go's clock. It returns ctx's error if ctx is done first, or is already done.
func Sleep(ctx context.Context, d time.Duration) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// UntilShared returns the wait of a task that runs once in every interval. Waking an idle process costs far more
// than a periodic check, so all such waits end together, when the time of day is a multiple of the interval.
// The result is more than half an interval, and at most one and a half.
func UntilShared(interval time.Duration) time.Duration {
	now := time.Now()
	return now.Add(interval + interval/2).Truncate(interval).Sub(now)
}

// Backoff describes pauses that double from First up to Max. Callers add their own jitter.
type Backoff struct{ First, Max time.Duration }

// After returns the pause that follows last, which is 0 before the first pause.
func (b Backoff) After(last time.Duration) time.Duration { return min(max(2*last, b.First), b.Max) }

// At returns the pause with the number n, counted from 0.
func (b Backoff) At(n int) time.Duration {
	if b.First > b.Max>>n {
		return b.Max
	}
	return b.First << n
}
