package stream_test

import (
	"context"
	"math"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/stream"
)

func TestABacklogIsCopiedOnlyToReachAnotherKey(t *testing.T) {
	embedded(t, func(f fixture) {
		f.enqueue(0, 10_000, stream.Key("slow"))
		var log jobLog
		f.work(stream.WorkOptions{StopTimeout: 1}, func(ctx context.Context, job intJob) error {
			if job.Value >= 0 {
				return untilCanceled(ctx, job)
			}
			return log.handle(ctx, job)
		})
		time.Sleep(time.Second)
		require.Zero(f, f.countKeys("work/body/"))
		f.enqueue(-1, 0, stream.Key("other"))
		time.Sleep(time.Second)
		require.Equal(f, []int{-1}, log.all())
	})
}

func TestRetriesThatWaitForABusyInstanceHoldUpNoOtherJob(t *testing.T) {
	embedded(t, func(f fixture) {
		opts := stream.WorkOptions{Concurrency: 1, Timeout: time.Hour, StopTimeout: 1, MaxAttempts: math.MaxInt}
		f.work(opts, untilCanceled)
		f.enqueue(0, 5000)
		time.Sleep(time.Second)
		opts.Concurrency = 64
		f.work(opts, func(ctx context.Context, job intJob) error {
			if job.Value >= 0 {
				return errBroken
			}
			return commitJob(ctx, job)
		})
		time.Sleep(5 * time.Second)
		f.enqueue(-1, 0, stream.Key("other"), stream.After(time.Second))
		time.Sleep(2 * time.Second)
		require.Equal(f, []string{"-1"}, f.bodies("out"))
	})
}

func TestJobsThatCrashesHaveInterruptedRunInParallel(t *testing.T) {
	embedded(t, func(f fixture) {
		var running atomic.Int64
		for range 3 {
			f.work(stream.WorkOptions{StopTimeout: 1}, func(ctx context.Context, job intJob) error {
				running.Add(1)
				defer running.Add(-1)
				return untilCanceled(ctx, job)
			})
		}
		time.Sleep(time.Second)
		f.enqueue(0, 24)
		time.Sleep(time.Second)
		for _, want := range []int64{24, 24, 12} {
			// Without the pause, the first instance to rejoin could get more than its third of the jobs.
			require.NoError(f, stream.Pause(f.ctx, f.db, "in", "c"))
			f.expel()
			time.Sleep(time.Second)
			require.NoError(f, stream.Resume(f.ctx, f.db, "in", "c"))
			time.Sleep(time.Second)
			require.Equal(f, want, running.Load())
		}
		f.enqueue(24, 60)
		time.Sleep(time.Second)
		require.EqualValues(f, 48, running.Load())
	})
}
