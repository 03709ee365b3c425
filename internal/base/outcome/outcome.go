package outcome

import (
	"context"
	"sync/atomic"
	"time"
)

// PortKey is the context key that has a value in every request of a port.
type PortKey struct{}

type resendingKey struct{}

// Resending returns a context for writes that the caller sends again if their outcome is unknown.
func Resending(ctx context.Context) context.Context {
	if !Awaited(ctx) {
		return ctx
	}
	return context.WithValue(ctx, resendingKey{}, true)
}

// Awaited reports whether the caller that has ctx waits for the outcome of a write until its deadline.
func Awaited(ctx context.Context) bool {
	_, waits := deadline(ctx)
	return waits
}

type electionKey struct{}

// AfterElection returns a context for an append that is not forwarded, but still waits until there is a leader.
func AfterElection(ctx context.Context) context.Context {
	return context.WithValue(ctx, electionKey{}, true)
}

// AwaitsElection reports whether ctx comes from AfterElection.
func AwaitsElection(ctx context.Context) bool { return ctx.Value(electionKey{}) != nil }

func deadline(ctx context.Context) (at time.Time, waits bool) {
	at, ok := ctx.Deadline()
	return at, ok && ctx.Value(PortKey{}) == nil && ctx.Value(resendingKey{}) == nil
}

// Wait says whether a write's caller wants to outwait an outage. The zero value and nil say no. Any goroutine may
// use it.
type Wait struct {
	// until is in Unix milliseconds, which can hold any deadline.
	until atomic.Int64
}

// Begin records the choice of the caller that has ctx.
func (w *Wait) Begin(ctx context.Context) {
	at, waits := deadline(ctx)
	if !waits {
		w.End()
		return
	}
	w.until.Store(at.UnixMilli())
}

// End records that the caller has stopped waiting.
func (w *Wait) End() { w.until.Store(0) }

// Continues reports whether the caller waits until a deadline that has not passed.
func (w *Wait) Continues() bool { return w != nil && time.Now().UnixMilli() <= w.until.Load() }
