package stream_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

func untilCanceled(ctx context.Context, _ intJob) error {
	<-ctx.Done()
	return ctx.Err()
}

// requireFirstAttempts finishes the jobs on a new instance, and checks that none has used an attempt.
func (f fixture) requireFirstAttempts(jobs int) {
	f.work(stream.WorkOptions{}, func(ctx context.Context, job intJob) error {
		assert.Equal(f, 1, job.Attempt)
		return commitJob(ctx, job)
	})
	f.awaitDrained()
	require.Len(f, f.bodies("out"), jobs)
}

func TestStopTimeoutHandsBackRunningJobs(t *testing.T) {
	both(t, func(f fixture) {
		f.enqueue(0, 3)
		stop := f.work(stream.WorkOptions{StopTimeout: 3 * time.Second, MaxAttempts: 1}, untilCanceled)
		time.Sleep(time.Second)
		began := time.Now()
		stop()
		require.InDelta(f, 3, time.Since(began).Seconds(), 0.1)
		f.requireFirstAttempts(3)
	})
}

func TestCloseHandsBackJobsEvenIfHandlersIgnoreIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := kvtest.New(t, 3)
		f := fixture{t, t.Context(), cluster.Store(1)}
		f.enqueue(0, 2, stream.Key("a"))
		f.enqueue(2, 4)
		returned := make(chan error, 1)
		go func() {
			returned <- ints.Work(f.ctx, cluster.Store(0), "c", stream.WorkOptions{Logger: quiet},
				func(context.Context, intJob) error {
					<-f.ctx.Done()
					return nil
				})
		}()
		time.Sleep(time.Second)
		cluster.Stop(0)
		require.ErrorIs(t, <-returned, kv.ErrClosed)
		began := time.Now()
		f.requireFirstAttempts(4)
		require.Less(t, time.Since(began), time.Second)
	})
}

func TestAKillDuringAStopUsesNoAttempt(t *testing.T) {
	embedded(t, func(f fixture) {
		f.enqueue(0, 2, stream.Key("a"))
		f.enqueue(2, 4)
		ctx, stop := context.WithCancel(f.ctx)
		time.AfterFunc(time.Second, stop)
		time.AfterFunc(2*time.Second, f.expel)
		_ = ints.Work(ctx, f.db, "c", stream.WorkOptions{Timeout: 3 * time.Second, Logger: quiet}, untilCanceled)
		f.requireFirstAttempts(4)
	})
}

func TestAKeyWaitsForTheHandlerOfAnInstanceThatIsCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := kvtest.New(t, 3)
		f := fixture{t, t.Context(), cluster.Store(1)}
		f.enqueue(0, 1, stream.Key("a"))
		f.enqueue(1, 2)
		var running atomic.Int64
		fixture{t, f.ctx, cluster.Store(0)}.work(stream.WorkOptions{}, func(ctx context.Context, job intJob) error {
			running.Add(1)
			defer running.Add(-1)
			return untilCanceled(ctx, job)
		})
		time.Sleep(time.Second)
		cluster.SetLeader(1)
		f.work(stream.WorkOptions{}, func(ctx context.Context, job intJob) error {
			assert.True(t, job.Value == 1 || running.Load() == 0, "the key's job runs twice at a time")
			return commitJob(ctx, job)
		})
		cluster.Isolate(0)
		time.Sleep(6 * time.Second)
		require.Equal(t, []string{"1"}, f.bodies("out"), "a job without a key moves after the TTL")
		time.Sleep(5 * time.Second)
		require.Equal(t, []string{"1", "0"}, f.bodies("out"))
		cluster.Heal()
	})
}
