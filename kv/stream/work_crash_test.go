package stream_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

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
