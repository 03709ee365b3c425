package stream_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/stream"
)

func TestARetryWaitsOnlyBrieflyForABusyInstance(t *testing.T) {
	for name, test := range map[string]struct {
		backoff, within time.Duration
		retryNow        bool
	}{
		"by itself":               {time.Second, 11 * time.Second, false},
		"RetryNow in the wait":    {time.Second, time.Second, true},
		"RetryNow in the backoff": {time.Hour, time.Second, true},
	} {
		t.Run(name, func(t *testing.T) {
			embedded(t, func(f fixture) {
				opts := stream.WorkOptions{Concurrency: 1, StopTimeout: 1}
				opts.Backoff = func(int) time.Duration { return test.backoff }
				f.work(opts, untilCanceled)
				f.enqueue(0, 1)
				time.Sleep(2 * time.Second)
				f.work(opts, func(ctx context.Context, job intJob) error {
					if job.Attempt == 1 {
						return errBroken
					}
					return commitJob(ctx, job)
				})
				time.Sleep(time.Second)
				f.enqueue(1, 2)
				time.Sleep(2 * time.Second)
				require.Empty(f, f.bodies("out"))
				if test.retryNow {
					require.NoError(f, stream.RetryNow(f.ctx, f.db, "in", "c", 1))
				}
				time.Sleep(test.within)
				require.Equal(f, []string{"1"}, f.bodies("out"))
			})
		})
	}
}

func TestACanaryGetsItsJobsWithOneAttemptForEachInstance(t *testing.T) {
	embedded(t, func(f fixture) {
		opts := stream.WorkOptions{MaxAttempts: 4}
		for range 3 {
			f.work(opts, func(context.Context, intJob) error { return errBroken })
		}
		f.work(opts, func(ctx context.Context, job intJob) error {
			time.Sleep(5 * time.Second)
			return commitJob(ctx, job)
		})
		time.Sleep(time.Second)
		f.enqueue(0, 80)
		f.awaitDrained()
		require.ElementsMatch(f, numbers(0, 80), f.bodies("out"))
	})
}

func TestABacklogOfLastAttemptsWaitsOnlyOnce(t *testing.T) {
	embedded(t, func(f fixture) {
		const n = 9000 // More than the scheduler keeps in memory.
		opts := stream.WorkOptions{Concurrency: 1, StopTimeout: 1, MaxAttempts: 2}
		opts.Backoff = func(int) time.Duration { return time.Second }
		f.work(opts, untilCanceled)
		f.enqueue(0, 1)
		time.Sleep(2 * time.Second)
		opts.Concurrency = 256
		var done atomic.Int64
		f.work(opts, func(_ context.Context, job intJob) error {
			if job.Attempt == 1 {
				return errBroken
			}
			done.Add(1)
			return nil
		})
		for i := 1; i <= n; i += 500 {
			f.enqueue(i, i+500)
		}
		time.Sleep(45 * time.Second)
		require.EqualValues(f, n, done.Load())
	})
}
