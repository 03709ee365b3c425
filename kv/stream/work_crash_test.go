package stream_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// expel ends the membership of all instances, as the expiry of their leases does.
func (f fixture) expel() {
	_, err := f.db.DeletePrefix(f.ctx, []byte("@consumers/in@c/work/live/member/"))
	assert.NoError(f, err)
}

func TestWorkBlamesOnlyTheMessageThatCrashes(t *testing.T) {
	for _, attempts := range []int{1, 4} {
		embedded(t, func(f fixture) {
			f.enqueue(0, 6)
			f.work(stream.WorkOptions{MaxAttempts: attempts}, func(ctx context.Context, job intJob) error {
				if job.Value == 3 {
					f.expel()
				}
				time.Sleep(100 * time.Millisecond)
				return commitJob(ctx, job)
			})
			require.EqualValues(f, 1, f.await(caughtUp).Dead)
			require.Equal(f, max(2, attempts), f.deadJobs()[0].Attempts)
			require.ElementsMatch(f, []string{"0", "1", "2", "4", "5"}, f.bodies("out"))
		})
	}
}

func TestWorkIsNotBlamedForTheCrashesOfAnotherConsumer(t *testing.T) {
	embedded(t, func(f fixture) {
		f.enqueue(0, 1)
		opts := stream.WorkOptions{MaxAttempts: 3, Logger: quiet}
		f.work(opts, func(ctx context.Context, job intJob) error {
			time.Sleep(3 * time.Second)
			return commitJob(ctx, job)
		})
		crash := func(_ context.Context, _ intJob) error {
			time.Sleep(2500 * time.Millisecond)
			f.expel()
			_, err := f.db.DeletePrefix(f.ctx, []byte("@consumers/in@fatal/work/live/member/"))
			time.Sleep(500 * time.Millisecond)
			return err
		}
		opts.TTL = time.Minute
		f.background(func(ctx context.Context) error { return ints.Work(ctx, f.db, "fatal", opts, crash) })
		time.Sleep(30 * time.Second)
		require.Equal(f, numbers(0, 1), f.bodies("out"))
		require.EqualValues(f, 1, f.consumers("in")[1].Dead)
	})
}

func TestWorkDoesNotBlameTheNextSuspectForACrashAfterACommit(t *testing.T) {
	embedded(t, func(f fixture) {
		f.enqueue(0, 2)
		f.work(stream.WorkOptions{MaxAttempts: 2}, func(ctx context.Context, job intJob) (err error) {
			if job.Attempt > 1 {
				err = commitJob(ctx, job)
			}
			time.Sleep(time.Second)
			if job.Value == 0 {
				f.expel()
			}
			time.Sleep(time.Second)
			return err
		})
		require.Zero(f, f.await(caughtUp).Dead)
		require.Equal(f, numbers(0, 2), f.bodies("out"))
	})
}

// expelInstance is expel for one instance.
func (f fixture) expelInstance(name string) {
	members, err := f.db.Range(f.ctx, kv.RangeOptions{Prefix: []byte("@consumers/in@c/work/live/member/")})
	assert.NoError(f, err)
	for _, item := range members.Items {
		if string(item.Value) == name {
			_, err := f.db.Delete(f.ctx, item.Key)
			assert.NoError(f, err)
		}
	}
}

func TestAJobThatCrashesDoesNotMakeLongJobsRunOneByOne(t *testing.T) {
	for _, c := range []struct{ instances, attempts int }{{3, 1}, {3, 2}, {1, 3}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			embedded(t, func(f fixture) { crashAmongLongJobs(f, c.instances, c.attempts) })
		})
	}
}

func crashAmongLongJobs(f fixture, instances, attempts int) {
	const long = 4 * time.Minute
	var running, crashes atomic.Int64
	for i := range instances {
		name := fmt.Sprint(i)
		opts := stream.WorkOptions{
			Instance: name, MaxAttempts: attempts, Timeout: time.Hour, StopTimeout: 1, TTL: time.Minute,
		}
		f.work(opts, func(ctx context.Context, job intJob) error {
			if job.Value < 0 {
				time.Sleep(time.Second)
				crashes.Add(1)
				f.expelInstance(name)
				return untilCanceled(ctx, job)
			}
			running.Add(1)
			defer running.Add(-1)
			select {
			case <-time.After(long):
				return commitJob(ctx, job)
			case <-ctx.Done():
				return ctx.Err()
			}
		})
	}
	time.Sleep(time.Second)
	jobs := 8 * instances
	f.enqueue(0, jobs)
	f.enqueue(-1, 0)
	began := time.Now()
	var trace []string
	for len(f.bodies("out")) < jobs && time.Since(began) < 45*time.Minute {
		time.Sleep(time.Minute)
		trace = append(trace, fmt.Sprint(running.Load(), "/", len(f.bodies("out")), "/", crashes.Load()))
	}
	require.LessOrEqual(f, time.Since(began), 4*long, "running/finished/crashes by minute: %v", trace)
	require.EqualValues(f, 1, f.await(caughtUp).Dead)
}
