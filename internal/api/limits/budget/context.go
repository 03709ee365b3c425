package budget

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/base/outcome"
)

// Key is the context key whose value is the request's *Hold. Every context that a port passes to a
// store has it, which is how the store tells a port's calls from those of the embedding program.
type Key = outcome.PortKey

// Lookup returns the hold in ctx, which may be nil, and whether ctx is a port's.
func Lookup(ctx context.Context) (h *Hold, fromPort bool) {
	h, fromPort = ctx.Value(Key{}).(*Hold)
	return h, fromPort
}

// From returns the hold in ctx, or nil.
func From(ctx context.Context) *Hold {
	h, _ := Lookup(ctx)
	return h
}

// Unlimited returns a port's context with a nil hold, for work that no request is charged for.
func Unlimited(ctx context.Context) context.Context {
	return context.WithValue(ctx, Key{}, (*Hold)(nil))
}

// Without returns a context that is no longer a port's, for a callback into the embedding program.
func Without(ctx context.Context) context.Context { return context.WithValue(ctx, Key{}, nil) }
