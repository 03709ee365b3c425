package caller

import (
	"context"
)

// CheckAll checks the targets concurrently, so that an unreachable one does not use up the time of
// the others. It returns the first error, which cancels the other checks.
func CheckAll[T any](ctx context.Context, targets []T, check func(context.Context, T) error) (first error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan error, len(targets))
	for _, target := range targets {
		go func() { results <- check(ctx, target) }()
	}
	for range targets {
		if err := <-results; err != nil && first == nil {
			first = err
			cancel()
		}
	}
	return first
}
