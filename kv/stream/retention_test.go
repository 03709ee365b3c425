package stream_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

func (f fixture) requireFirstSoon(first uint64) {
	f.Helper()
	time.Sleep(5 * time.Second)
	info, err := f.db.Stream("in").Info(f.ctx)
	require.NoError(f, err)
	require.Equal(f, first, info.First)
}

func TestRemoveConsumedFollowsTheSlowestConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := kvtest.NewWith(t, 3, kvtest.Options{Engine: kv.Pebble})
		cluster.SetLeader(0)
		f := fixture{t, t.Context(), cluster.Store(1)}
		require.NoError(t, f.db.Stream("in").SetRetention(f.ctx, kv.Retention{RemoveConsumed: true}))
		f.publish(numbers(0, 9)...)
		f.requireFirstSoon(0)
		require.NoError(t, stream.ResetConsumer(f.ctx, f.db, "in", "slow", 3))
		f.requireFirstSoon(3)
		stop := f.start(stream.Options{}, forward)
		f.requireFirstSoon(3)
		stop()

		cluster.Stop(2)
		cluster.Restart(2)
		require.NoError(t, stream.DeleteConsumer(f.ctx, f.db, "in", "slow"))
		cluster.SetLeader(2)
		f.requireFirstSoon(9)
	})
}

// trimmingDB trims the first message before each transaction.
type trimmingDB struct{ *kv.Store }

func (db trimmingDB) Txn(ctx context.Context, txn kv.Txn) (kv.TxnResult, error) {
	if err := db.Stream("in").Trim(context.Background(), 1); err != nil {
		return kv.TxnResult{}, err
	}
	return db.Store.Txn(ctx, txn)
}

func TestAResetThatRetentionOvertakesFails(t *testing.T) {
	embedded(t, func(f fixture) {
		f.publish("a", "b")
		err := stream.ResetConsumer(f.ctx, trimmingDB{f.db.(*kv.Store)}, "in", "c", 0)
		require.ErrorIs(f, err, kv.ErrCompacted)
		require.ErrorContains(f, err, "move it again")
	})
}

func TestWorkersKeepAndReportWhatTheyHaveSetAside(t *testing.T) {
	embedded(t, func(f fixture) {
		jobs := stream.New[string]("in")
		require.NoError(f, f.db.Stream("in").SetRetention(f.ctx, kv.Retention{RemoveConsumed: true}))
		require.NoError(f, kv.Update(f.ctx, f.db, func(tx *kv.Tx) error {
			jobs.Append(tx, "late", stream.After(15*time.Second))
			for _, job := range []string{"bad", "bad", "slow", "good"} {
				jobs.Append(tx, job)
			}
			return nil
		}))
		var handled atomic.Int32
		opts := stream.WorkOptions{MaxAttempts: 2, Backoff: func(int) time.Duration { return 7 * time.Second }}
		defer f.background(func(ctx context.Context) error {
			return jobs.Work(ctx, f.db, "c", opts, func(_ context.Context, job stream.Job[string]) error {
				switch job.Value {
				case "bad":
					return errors.New("no")
				case "slow":
					time.Sleep(6 * time.Second)
				}
				handled.Add(1)
				return nil
			})
		})()
		f.requireFirstSoon(3)
		f.requireMessageGauges("c", `lag"} 3`, `retrying"} 2`, `delayed"} 1`, `dead"} 0`)
		f.requireFirstSoon(5)
		time.Sleep(10 * time.Second)
		require.EqualValues(f, 3, handled.Load())
		f.requireMessageGauges("c", `lag"} 0`, `retrying"} 0`, `delayed"} 0`, `dead"} 2`)
	})
}

func TestADelayedMessageWaitsForWorkersUnderAnyRetention(t *testing.T) {
	for _, r := range []kv.Retention{{}, {KeepFor: time.Second}, {KeepBytes: 1}} {
		synctest.Test(t, func(t *testing.T) {
			cluster := kvtest.NewWith(t, 1, kvtest.Options{Engine: kv.Pebble})
			f := fixture{t, t.Context(), cluster.Client()}
			began := time.Now()
			f.enqueue(1, 2, stream.After(30*time.Second))
			f.enqueue(0, 1)
			require.NoError(t, f.db.Stream("in").SetRetention(f.ctx, r))
			cluster.Stop(0)
			cluster.Restart(0)
			f.requireFirstSoon(0)
			if r.KeepBytes > 0 {
				require.HTTPBodyContains(t, cluster.Store(0).Host().Handler().ServeHTTP, "GET", "/metrics", nil,
					`ledgerkv_streams_held{group="kv"} 1`)
			}
			f.work(stream.WorkOptions{}, commitJob)
			time.Sleep(time.Until(began.Add(29 * time.Second)))
			require.Equal(t, numbers(0, 1), f.bodies("out"))
			info, err := f.db.Stream("in").Info(f.ctx)
			require.NoError(t, err)
			require.Equal(t, r != kv.Retention{}, info.First > 0)
			f.awaitDrained()
			require.Equal(t, numbers(0, 2), f.bodies("out"))
		})
	}
}

func TestDeadLettersOfDelayedMessagesExpire(t *testing.T) {
	embedded(t, func(f fixture) {
		require.NoError(f, kv.Update(f.ctx, f.db, func(tx *kv.Tx) error {
			stream.New[int]("in").Append(tx, 1, stream.After(time.Second), stream.At(time.Now()), stream.Header("a", "b"))
			return nil
		}))
		opts := stream.Options{MaxAttempts: 1, OnFailure: stream.DeadLetter("dead"), IgnoreDelays: true}
		f.start(opts, failOn(f.bodies("in")[0]))
		f.await(caughtUp)
		require.Contains(f, f.messages("dead")[0].Headers, kv.Header{Name: "a", Value: "b"})
		dead := f.db.Stream("dead")
		require.NoError(f, dead.SetRetention(f.ctx, kv.Retention{KeepFor: time.Second}))
		time.Sleep(time.Minute)
		info, err := dead.Info(f.ctx)
		require.NoError(f, err)
		require.EqualValues(f, 1, info.First)
	})
}
