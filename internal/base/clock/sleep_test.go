package clock_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
)

func TestSleepEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		require.NoError(t, clock.Sleep(ctx, time.Second))
		require.Equal(t, time.Second, time.Since(start))
		require.ErrorIs(t, clock.Sleep(ctx, time.Hour), context.DeadlineExceeded)
		require.Equal(t, time.Minute, time.Since(start))
		require.ErrorIs(t, clock.Sleep(ctx, 0), context.DeadlineExceeded)
	})
}

func TestPeriodicTasksWakeTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ms = time.Millisecond
		start := time.Now()
		for _, c := range []struct{ begins, ends time.Duration }{
			{0, 1000 * ms}, {1 * ms, 1000 * ms}, {499 * ms, 1000 * ms},
			{999 * ms, 2000 * ms}, // A timer that fires just before the second must not fire again at once.
		} {
			time.Sleep(c.begins - time.Since(start))
			require.Equal(t, c.ends, c.begins+clock.UntilShared(time.Second))
		}
	})
}

func TestBackoffDoublesUpToItsLimit(t *testing.T) {
	b := clock.Backoff{First: 3, Max: 25}
	var last time.Duration
	for n, want := range []time.Duration{3, 6, 12, 24, 25, 25} {
		last = b.After(last)
		require.Equal(t, want, last)
		require.Equal(t, want, b.At(n))
	}
	require.Equal(t, b.Max, b.At(1000))
}
