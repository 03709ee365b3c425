package session

import (
	"context"
	"time"
)

type graceKey struct{}

// WithGrace returns a context for coord.NewSession. The session then outlasts its TTL by grace if it can't be renewed,
// and so survives a longer outage. Its lease may have expired meanwhile, so its locks no longer exclude others, and
// only fenced writes are safe. That is why package coord has no such option.
func WithGrace(ctx context.Context, grace time.Duration) context.Context {
	return context.WithValue(ctx, graceKey{}, grace)
}

// GraceOf returns what WithGrace has set, or 0.
func GraceOf(ctx context.Context) time.Duration {
	grace, _ := ctx.Value(graceKey{}).(time.Duration)
	return grace
}

type fencedKey struct{}

// Fenced returns a context for coord.NewSession, for a caller whose safety does not depend on the session ending
// before its lease. The session then counts its TTL from the answer to each renewal. So it survives on a slow store
// as long as one write fits into the TTL, whereas other sessions need two to fit.
func Fenced(ctx context.Context) context.Context { return context.WithValue(ctx, fencedKey{}, true) }

// IsFenced reports whether ctx comes from Fenced.
func IsFenced(ctx context.Context) bool { return ctx.Value(fencedKey{}) != nil }
