package throttle

import "context"

type (
	refusedKey  struct{}
	progressKey struct{}
)

// Refused reports that a server has asked for fewer requests, and that the call will try again.
func Refused(ctx context.Context) { signal(ctx, refusedKey{}) }

// Progress reports that a call which takes many requests has completed one.
func Progress(ctx context.Context) { signal(ctx, progressKey{}) }

// OnRefused returns a context for which Refused calls f.
func OnRefused(ctx context.Context, f func()) context.Context {
	return context.WithValue(ctx, refusedKey{}, f)
}

// OnProgress returns a context for which Progress calls f.
func OnProgress(ctx context.Context, f func()) context.Context {
	return context.WithValue(ctx, progressKey{}, f)
}

func signal(ctx context.Context, key any) {
	if f, ok := ctx.Value(key).(func()); ok {
		f()
	}
}
