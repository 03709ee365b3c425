package kvtest_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const burstLatency = 20 * time.Millisecond

// putBurst concurrently puts more keys than a session admits, and returns the errors.
func putBurst(ctx context.Context, s *kv.Store) (failures []error) {
	results := make([]error, kvlimit.MaxSessionWrites+100)
	var writers sync.WaitGroup
	for i := range results {
		writers.Go(func() { _, results[i] = s.Put(ctx, fmt.Append(nil, "burst/", i), nil) })
	}
	writers.Wait()
	for _, err := range results {
		if err != nil {
			failures = append(failures, err)
		}
	}
	return failures
}

func TestAForwardedWriteDoesNotWaitForAFullSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := kvtest.NewWith(t, 3, kvtest.Options{Latency: burstLatency}).Store(1)
		ctx := within(t, time.Minute)
		require.NoError(t, errorOf(s.Put(ctx, []byte("opens the session"), nil)))
		began := time.Now()
		require.Empty(t, putBurst(ctx, s))
		require.Less(t, time.Since(began), 8*burstLatency, "the time of two commits")
	})
}

func TestABurstThatLosesItsLeaderAppliesNoWriteTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 3, kvtest.Options{Latency: burstLatency})
		s, ctx := c.Store(1), within(t, time.Minute)
		require.NoError(t, errorOf(s.Put(ctx, []byte("opens the session"), nil)))
		done := make(chan []error)
		go func() { done <- putBurst(ctx, s) }()
		time.Sleep(burstLatency * 5 / 2) // The followers have entries, and none is committed.
		c.Crash(0)
		failures := <-done
		require.LessOrEqual(t, len(failures), 100, "the writes in the session are resent")
		for _, err := range failures {
			require.ErrorIs(t, err, kv.ErrUncertain)
		}
		written, err := s.Range(t.Context(), model.RangeOptions{From: []byte("burst/"), To: []byte("burst0")})
		require.NoError(t, err)
		require.GreaterOrEqual(t, len(written.Items), kvlimit.MaxSessionWrites)
		for _, item := range written.Items {
			require.EqualValues(t, 1, item.Version, "%s", item.Key)
		}
	})
}
