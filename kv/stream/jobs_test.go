package stream_test

import (
	"context"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// jobs describes the unfinished jobs by their offsets and states.
func (f fixture) jobs(states ...stream.JobState) (all []string) {
	for job, err := range stream.Jobs(f.ctx, f.db, "in", "c", states...) {
		require.NoError(f, err)
		all = append(all, fmt.Sprint(job.Message.Offset, " ", job.State))
	}
	return all
}

// stuck leaves a job in each state, with the value of its offset. The jobs 0 and 3 succeed once repaired is set.
func (f fixture) stuck(repaired *atomic.Bool) (stop func()) {
	f.enqueue(0, 3, stream.Key("retries"))
	f.enqueue(3, 6, stream.Key("hangs"))
	f.enqueue(6, 7, stream.After(30*time.Minute))
	opts := stream.WorkOptions{MaxAttempts: math.MaxInt, Timeout: time.Hour, StopTimeout: time.Second, Instance: "one",
		Backoff: func(int) time.Duration { return time.Hour }}
	stop = f.work(opts, func(ctx context.Context, job intJob) error {
		switch {
		case repaired.Load():
		case job.Value == 0:
			return errBroken
		case job.Value == 3:
			return untilCanceled(ctx, job)
		}
		return commitJob(ctx, job)
	})
	time.Sleep(time.Second)
	return stop
}

func TestJobsAreListedWhereverTheyAre(t *testing.T) {
	both(t, func(f fixture) {
		began := time.Now()
		stop := f.stuck(new(atomic.Bool))
		require.Equal(f, []string{"3 running", "6 delayed", "0 retrying", "1 waiting", "2 waiting", "4 waiting",
			"5 waiting"}, f.jobs())
		for job, err := range stream.Jobs(f.ctx, f.db, "in", "c", stream.JobRetrying, stream.JobRunning) {
			require.NoError(f, err)
			if job.State == stream.JobRunning {
				require.Equal(f, "one", job.Instance)
				continue
			}
			require.Equal(f, "retries", string(job.Message.Key))
			require.Equal(f, 1, job.Attempts)
			require.Equal(f, "broken", job.Error)
			require.WithinDuration(f, began.Add(time.Hour), job.Due, time.Second)
		}
		stop()
		f.enqueue(7, 8, stream.After(time.Hour))
		require.Equal(f, []string{"6 delayed", "7 delayed"}, f.jobs(stream.JobDelayed))
		require.ErrorContains(f, stream.RetryNow(f.ctx, f.db, "in", "c", 7), "have not reached")
		for _, err := range stream.Jobs(f.ctx, f.db, "in", "c", "dead") {
			require.ErrorContains(f, err, "expected running")
		}
	})
}

func TestCancelRemovesAJobInAnyState(t *testing.T) {
	for _, running := range []bool{true, false} {
		both(t, func(f fixture) {
			stop := f.stuck(new(atomic.Bool))
			if !running {
				stop()
				f.enqueue(7, 8)
				f.enqueue(8, 9, stream.After(time.Hour))
				require.NoError(f, stream.Cancel(f.ctx, f.db, "in", "c", 7, 8))
			}
			require.NoError(f, stream.Cancel(f.ctx, f.db, "in", "c", 1, 4, 6))
			require.NotContains(f, f.jobs(), "1 waiting")
			require.ErrorIs(f, stream.Cancel(f.ctx, f.db, "in", "c", 0, 3, 99), kv.ErrNotFound)
			if !running {
				f.work(stream.WorkOptions{}, commitJob)
			}
			f.awaitDrained()
			require.ElementsMatch(f, []string{"2", "5"}, f.bodies("out"))
			require.Zero(f, f.countKeys("work/live/cancel/"))
			require.ErrorIs(f, stream.Cancel(f.ctx, f.db, "in", "c", 2), kv.ErrNotFound)
		})
	}
}

func TestAKeyWaitsForACanceledHandlerThatIgnoresItsContext(t *testing.T) {
	embedded(t, func(f fixture) {
		var log jobLog
		f.enqueue(0, 2, stream.Key("a"))
		f.work(stream.WorkOptions{}, func(ctx context.Context, job intJob) error {
			time.Sleep(time.Duration(1-job.Value) * 30 * time.Second)
			return log.handle(ctx, job)
		})
		time.Sleep(time.Second)
		require.NoError(f, stream.Cancel(f.ctx, f.db, "in", "c", 0))
		f.awaitDrained()
		require.Equal(f, []int{0, 1}, log.all())
	})
}

func TestACanceledJobStaysCanceledWhenItIsParked(t *testing.T) {
	embedded(t, func(f fixture) {
		f.enqueue(0, 3, stream.Key("a"))
		stop := f.work(stream.WorkOptions{}, func(context.Context, intJob) error {
			time.Sleep(2 * time.Second)
			return errBroken
		})
		time.Sleep(time.Second)
		require.NoError(f, stream.Cancel(f.ctx, f.db, "in", "c", 1))
		stop()
		f.work(stream.WorkOptions{}, commitJob)
		f.awaitDrained()
		require.Equal(f, []string{"0", "2"}, f.bodies("out"))
	})
}

func TestCancelFollowsJobsThatKeepMoving(t *testing.T) {
	both(t, func(f fixture) {
		f.enqueue(0, 40, stream.Key("a"))
		f.enqueue(40, 80)
		backoff := func(int) time.Duration { return time.Millisecond }
		f.work(stream.WorkOptions{MaxAttempts: math.MaxInt, Backoff: backoff},
			func(context.Context, intJob) error { return errBroken })
		f.await(func(c stream.ConsumerInfo) bool { return c.Workers })
		for offset := uint64(0); offset < 80; offset += 4 {
			require.NoError(f, stream.Cancel(f.ctx, f.db, "in", "c", offset, offset+1, offset+2, offset+3))
		}
		f.awaitDrained()
		require.Zero(f, f.countKeys("work/live/cancel/"))
	})
}

func TestRetryNowEndsABackoffAndADelay(t *testing.T) {
	both(t, func(f fixture) {
		var repaired atomic.Bool
		f.stuck(&repaired)
		repaired.Store(true)
		require.NoError(f, stream.RetryNow(f.ctx, f.db, "in", "c", 0, 2, 3))
		time.Sleep(time.Second)
		require.ErrorIs(f, stream.RetryNow(f.ctx, f.db, "in", "c", 0, 6), kv.ErrNotFound)
		time.Sleep(time.Second)
		require.Equal(f, []string{"0", "1", "2", "6"}, f.bodies("out"))
		require.Zero(f, f.countKeys("work/live/hurry/"))
	})
}

func TestPauseOutlastsARestart(t *testing.T) {
	both(t, func(f fixture) {
		require.ErrorIs(f, stream.Pause(f.ctx, f.db, "in", "c"), stream.ErrNoConsumer)
		stop := f.work(stream.WorkOptions{}, commitJob)
		f.await(caughtUp)
		require.NoError(f, stream.Pause(f.ctx, f.db, "in", "c"))
		f.enqueue(0, 2, stream.Key("a"))
		time.Sleep(time.Second)
		stop()
		f.work(stream.WorkOptions{}, commitJob)
		time.Sleep(time.Second)
		require.Empty(f, f.bodies("out"))
		require.True(f, f.consumers("in")[0].Paused)
		require.NoError(f, stream.Resume(f.ctx, f.db, "in", "c"))
		f.awaitDrained()
		require.Equal(f, numbers(0, 2), f.bodies("out"))
		require.False(f, f.consumers("in")[0].Paused)
	})
}

func TestPauseIsRefusedForAConsumerOfConsume(t *testing.T) {
	embedded(t, func(f fixture) {
		require.NoError(f, stream.ResetConsumer(f.ctx, f.db, "in", "c", 0))
		require.ErrorContains(f, stream.Pause(f.ctx, f.db, "in", "c"), "belongs to Consume")
	})
}

func TestSnoozeKeepsTheOrderAndTheAttempts(t *testing.T) {
	both(t, func(f fixture) {
		f.enqueue(0, 2, stream.Key("a"))
		until := time.Now().Add(25 * time.Second)
		var calls atomic.Int64
		f.work(stream.WorkOptions{MaxAttempts: 1}, func(ctx context.Context, job intJob) error {
			calls.Add(1)
			assert.Equal(f, 1, job.Attempt)
			if time.Now().Before(until) {
				return fmt.Errorf("not yet: %w", stream.Snooze(10*time.Second))
			}
			return commitJob(ctx, job)
		})
		time.Sleep(time.Second)
		require.Equal(f, []string{"0 delayed", "1 waiting"}, f.jobs())
		f.awaitDrained()
		require.Equal(f, numbers(0, 2), f.bodies("out"))
		require.EqualValues(f, 5, calls.Load())
	})
}

func TestPermanentFailuresAreDeadAtOnceAndCanAllBeResent(t *testing.T) {
	embedded(t, func(f fixture) {
		f.enqueue(0, 300, stream.After(time.Millisecond))
		stop := f.work(stream.WorkOptions{}, func(_ context.Context, job intJob) error {
			assert.Empty(f, job.Message.Headers, "a copy would be delayed again")
			return fmt.Errorf("%w: no such address", stream.ErrPermanent)
		})
		f.await(func(c stream.ConsumerInfo) bool { return c.Dead == 300 })
		require.Equal(f, 1, f.deadJobs()[0].Attempts)
		resent, err := stream.ResendAll(f.ctx, f.db, "in", "c", nil)
		require.NoError(f, err)
		require.Equal(f, 300, resent, "those that die again are not resent again")
		f.await(func(c stream.ConsumerInfo) bool { return c.Dead == 300 })
		stop()
		_, err = stream.ResendAll(f.ctx, f.db, "in", "c", nil)
		require.NoError(f, err)
		f.requireFirstAttempts(300)
	})
}

func TestResendAllLeavesALetterThatDiesMeanwhile(t *testing.T) {
	embedded(t, func(f fixture) {
		const last = 299 // It is not on the first page.
		f.enqueue(0, last+1)
		f.work(stream.WorkOptions{}, func(context.Context, intJob) error { return stream.ErrPermanent })
		allDead := func(c stream.ConsumerInfo) bool { return c.Dead == last+1 }
		f.await(allDead)
		id := f.deadJobs()[last].ID
		dieAgain := sync.OnceFunc(func() {
			require.NoError(f, stream.Resend(f.ctx, f.db, "in", "c", id))
			f.await(allDead)
		})
		resent, err := stream.ResendAll(f.ctx, f.db, "in", "c", func(int) { dieAgain() })
		require.NoError(f, err)
		require.Equal(f, last, resent)
	})
}

func TestATestJobCommitsOnce(t *testing.T) {
	embedded(t, func(f fixture) {
		job := stream.NewTestJob(f.db, 7)
		require.ErrorIs(f, job.Commit(f.ctx, func(*kv.Tx) error { return errBroken }), errBroken)
		require.NoError(f, commitJob(f.ctx, job))
		require.ErrorContains(f, commitJob(f.ctx, job), "already")
		require.Equal(f, []string{"7"}, f.bodies("out"))
	})
}
