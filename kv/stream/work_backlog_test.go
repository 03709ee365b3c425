package stream_test

import (
	"context"
	"math"
	"slices"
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

func TestDueJobsThatFillTheMemoryHoldUpOnlyTheirOwnKeys(t *testing.T) {
	embedded(t, func(f fixture) {
		var log jobLog
		var repaired atomic.Bool
		f.enqueue(-8500, 0, stream.After(time.Second)) // more than the memory and a further page hold
		f.enqueue(0, 2, stream.Key("a"), stream.After(2*time.Second))
		f.work(stream.WorkOptions{Concurrency: 256}, func(ctx context.Context, job intJob) error {
			if job.Value >= 0 {
				return log.handle(ctx, job)
			}
			if !repaired.Load() {
				time.Sleep(10 * time.Second)
			}
			return nil
		})
		time.Sleep(3 * time.Second)
		f.enqueue(2, 3, stream.Key("a"))
		f.enqueue(10, 11, stream.Key("free"))
		time.Sleep(time.Second)
		f.enqueue(3, 4, stream.Key("b"), stream.After(time.Second)) // The scheduler has read all tickets by now.
		time.Sleep(2 * time.Second)
		f.enqueue(4, 5, stream.Key("b"))
		f.enqueue(11, 12, stream.Key("also free"))
		time.Sleep(6 * time.Second)
		require.ElementsMatch(f, []int{10, 11}, log.all())

		repaired.Store(true)
		f.awaitDrained()
		require.Equal(f, []int{0, 1, 2}, slices.DeleteFunc(log.all(), func(n int) bool { return n > 2 }))
		require.Equal(f, []int{3, 4}, slices.DeleteFunc(log.all(), func(n int) bool { return n < 3 || n > 4 }))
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
