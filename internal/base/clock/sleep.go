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
