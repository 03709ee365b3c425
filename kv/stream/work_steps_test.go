package stream_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// withStoreBehind runs a test on a store whose clock is behind, embedded and through a client. Virtual time can't
// step, but the store's clock can, and an estimate of it misses that just as it misses a suspend.
func withStoreBehind(t *testing.T, by time.Duration, test func(fixture, *clockError)) {
	for name, open := range map[string]func(*kvtest.Cluster) kv.DB{
		"embedded": func(c *kvtest.Cluster) kv.DB { return c.Store(0) },
		"remote":   func(c *kvtest.Cluster) kv.DB { return c.Client() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var wrong clockError
				wrong.set(-by)
				cluster := kvtest.NewWith(t, 1, kvtest.Options{Configure: wrong.configure})
				test(fixture{t, t.Context(), open(cluster)}, &wrong)
			})
		})
	}
}

// workWithPauses starts workers that put off job 0 by a snooze and job 1 by a retry. Their first run lasts for busy.
func (f fixture) workWithPauses(busy, pause time.Duration) {
	var snoozed bool
	opts := stream.WorkOptions{Concurrency: 4, Backoff: func(int) time.Duration { return pause }}
	f.work(opts, func(ctx context.Context, job intJob) error {
		switch {
		case job.Value == 0 && !snoozed:
			snoozed = true
			time.Sleep(busy)
			return stream.Snooze(pause)
		case job.Value == 1 && job.Attempt == 1:
			time.Sleep(busy)
			return errors.New("not yet")
		default:
			return commitJob(ctx, job)
		}
	})
	time.Sleep(2 * time.Second)
	f.enqueue(0, 2)
}

// requireNoWritesFor checks that the store's revision stands still.
func (f fixture) requireNoWritesFor(d time.Duration) {
	f.Helper()
	before, err := f.db.Range(f.ctx, kv.RangeOptions{Prefix: []byte("@"), CountOnly: true})
	require.NoError(f, err)
	time.Sleep(d)
	after, err := f.db.Range(f.ctx, kv.RangeOptions{Prefix: []byte("@"), CountOnly: true})
	require.NoError(f, err)
	require.Equal(f, before.Revision, after.Revision)
}

func TestWaitingJobsRunSoonAfterTheClockStepsPastThem(t *testing.T) {
	withStoreBehind(t, 8*time.Hour, func(f fixture, wrong *clockError) {
		f.workWithPauses(0, time.Hour)
		f.enqueue(2, 3, stream.After(time.Hour))
		f.enqueue(3, 4, stream.At(time.Now().Add(-7*time.Hour)))
		f.enqueue(4, 5, stream.At(time.Now().Add(time.Hour)))
		time.Sleep(90 * time.Second)
		wrong.set(-16 * time.Hour)
		time.Sleep(2 * time.Minute)
		require.Empty(f, f.bodies("out"), "neither the local clock alone nor a step back ends a wait")

		wrong.set(0)
		time.Sleep(2 * time.Minute)
		require.ElementsMatch(f, numbers(0, 4), f.bodies("out"))
		f.requireNoWritesFor(3 * time.Minute)
	})
}

func TestAPauseThatBeginsAfterAStepOfTheClockIsNotShortened(t *testing.T) {
	withStoreBehind(t, 8*time.Hour, func(f fixture, wrong *clockError) {
		f.workWithPauses(10*time.Second, 3*time.Minute)
		time.Sleep(5 * time.Second)
		wrong.set(0)
		time.Sleep(3 * time.Minute)
		require.Empty(f, f.bodies("out"))
		time.Sleep(10 * time.Second)
		require.ElementsMatch(f, numbers(0, 2), f.bodies("out"))
	})
}

func TestWorkersWriteNothingWhileNoJobLooksDue(t *testing.T) {
	withStoreBehind(t, 8*time.Hour, func(f fixture, _ *clockError) {
		f.work(stream.WorkOptions{SleepAfter: -1}, commitJob)
		time.Sleep(2 * time.Second)
		f.enqueue(0, 1, stream.After(9*time.Hour))
		time.Sleep(10 * time.Second)
		f.requireNoWritesFor(3 * time.Minute)
	})
}

func TestSleepingWorkersWriteNothingWhileNoJobLooksDue(t *testing.T) {
	withStoreBehind(t, 8*time.Hour, func(f fixture, _ *clockError) {
		f.work(stream.WorkOptions{}, commitJob)
		time.Sleep(2 * time.Second)
		f.enqueue(0, 1, stream.After(9*time.Hour))
		time.Sleep(70 * time.Second)
		f.requireNoWritesFor(3 * time.Minute)
	})
}
