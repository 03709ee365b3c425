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
	_, waits := Deadline(ctx)
	return waits
}

type electionKey struct{}

// AfterElection returns a context for an append that is not forwarded, but still waits until there is a leader.
func AfterElection(ctx context.Context) context.Context {
	return context.WithValue(ctx, electionKey{}, true)
}

// AwaitsElection reports whether ctx comes from AfterElection.
func AwaitsElection(ctx context.Context) bool { return ctx.Value(electionKey{}) != nil }

type patientKey struct{}

// Patient returns a context for calls that outwait any outage. A write without a deadline behaves as if it had a
// distant one, and a stream's read does not fail because its replica is behind.
func Patient(ctx context.Context) context.Context { return context.WithValue(ctx, patientKey{}, true) }

// IsPatient reports whether ctx comes from Patient.
func IsPatient(ctx context.Context) bool { return ctx.Value(patientKey{}) != nil }

// Deadline returns the deadline of a write with ctx, and whether its caller waits for the outcome until then.
func Deadline(ctx context.Context) (at time.Time, waits bool) {
	at, ok := ctx.Deadline()
	if !ok && IsPatient(ctx) {
		at, ok = time.Now().AddDate(1, 0, 0), true
	}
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
	at, waits := Deadline(ctx)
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
