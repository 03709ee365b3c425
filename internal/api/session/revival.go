package session

import "context"

// LastSequence is above the sequence of any write of a session.
const LastSequence = 1 << 62

type revivalKey struct{}

// WithRevival returns a context for granting a lease that may once have been a session. Its results are
// lost, so the grant acknowledges all writes below LastSequence. That needs entry format 8.
func WithRevival(ctx context.Context) context.Context {
	return context.WithValue(ctx, revivalKey{}, true)
}

// IsRevival reports whether ctx comes from WithRevival.
func IsRevival(ctx context.Context) bool { return ctx.Value(revivalKey{}) != nil }
