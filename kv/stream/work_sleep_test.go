package stream_test

import (
	"context"
	"errors"
	"iter"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// drowsy are the options of an instance that soon sleeps.
var drowsy = stream.WorkOptions{SleepAfter: time.Second, Logger: quiet}

// awaitSleep waits until all instances have started and fallen asleep, with nothing that would raise an alert.
func (f fixture) awaitSleep() {
	f.Helper()
	f.await(func(c stream.ConsumerInfo) bool { return c.Instances == 0 && c.Error == "" })
	time.Sleep(100 * time.Millisecond)
}

// requireOut checks that exactly these jobs have committed after the time that a start takes.
func (f fixture) requireOut(want ...string) {
	f.Helper()
	time.Sleep(200 * time.Millisecond)
	require.Equal(f, want, f.bodies("out"))
}

// requireNoEntries checks that a store's log gets no new entry, once the implicit sessions have closed.
func requireNoEntries(t *testing.T, store *kv.Store) {
	t.Helper()
	applied := func() any {
		page, err := store.ReadStream(t.Context(), "in", kv.StreamReadOptions{})
		require.NoError(t, err)
		return page.Applied
	}
	time.Sleep(90 * time.Second)
	before := applied()
	time.Sleep(3 * time.Minute)
	require.Equal(t, before, applied())
}

func TestSleepingWorkersWriteNothingUntilAJobArrives(t *testing.T) {
	for name, open := range map[string]func(*kvtest.Cluster) kv.DB{
		"store":     func(c *kvtest.Cluster) kv.DB { return c.Store(0) },
		"client":    func(c *kvtest.Cluster) kv.DB { return c.Client() },
		"Host.DB":   func(c *kvtest.Cluster) kv.DB { return c.Host(0).DB("kv") },
		"Client.DB": func(c *kvtest.Cluster) kv.DB { return c.Client().DB("kv") },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := kvtest.New(t, 1)
				f := fixture{t, t.Context(), open(cluster)}
				f.work(drowsy, commitJob)
				f.work(drowsy, commitJob)
				f.awaitSleep() // The stream does not exist yet.
				f.enqueue(0, 1)
				f.requireOut("0")
				requireNoEntries(t, cluster.Store(0))
				f.enqueue(1, 3, stream.Key("k"))
				f.requireOut("0", "1", "2")
			})
		})
	}
}

func TestAnInstanceSleepsOnlyAfterItsLastJob(t *testing.T) {
	embedded(t, func(f fixture) {
		f.work(stream.WorkOptions{SleepAfter: 10 * time.Second}, commitJob)
		time.Sleep(8 * time.Second)
		f.enqueue(0, 1)
		time.Sleep(9 * time.Second)
		require.Equal(f, 1, f.consumers("in")[0].Instances)
		time.Sleep(2 * time.Second)
		require.Zero(f, f.consumers("in")[0].Instances)
	})
}

func TestAnInstanceSleepsAfterAMinuteUnlessItIsToldNeverTo(t *testing.T) {
	embedded(t, func(f fixture) {
		f.work(stream.WorkOptions{}, commitJob)
		f.work(stream.WorkOptions{SleepAfter: -1}, commitJob) // as one of release 0.11 with its defaults
		time.Sleep(59 * time.Second)
		require.Equal(f, 2, f.consumers("in")[0].Instances)
		time.Sleep(2 * time.Second)
		require.Equal(f, 1, f.consumers("in")[0].Instances)
		time.Sleep(5 * time.Minute)
		require.Equal(f, 1, f.consumers("in")[0].Instances)
		f.enqueue(0, 3, stream.Key("k"))
		f.requireOut("0", "1", "2")
	})
}

func TestSleepingWorkersRunDelaysRetriesSnoozesAndTicksInTime(t *testing.T) {
	both(t, func(f fixture) {
		opts := drowsy
		opts.Backoff = func(int) time.Duration { return 20 * time.Second }
		var calls atomic.Int64
		f.work(opts, func(ctx context.Context, job intJob) error {
			switch calls.Add(1) {
			case 2:
				return errBroken
			case 4:
				return stream.Snooze(20 * time.Second)
			}
			return commitJob(ctx, job)
		})
		f.awaitSleep()
		for n, delay := range []time.Duration{20 * time.Second, 0, 0} {
			f.enqueue(n, n+1, stream.After(delay))
			time.Sleep(10 * time.Second)
			require.Zero(f, f.consumers("in")[0].Instances)
			f.requireOneRunsIn(10 * time.Second)
		}
		f.background(func(ctx context.Context) error {
			return ints.Periodic(ctx, f.db, "tick", stream.Every(time.Minute), func(time.Time) int { return 3 })
		})
		f.awaitSleep()
		f.requireOneRunsIn(time.Until(time.Now().Truncate(time.Minute).Add(time.Minute)))
	})
}

func TestSleepingWorkersObeyAnOperator(t *testing.T) {
	both(t, func(f fixture) {
		var repaired atomic.Bool
		f.work(drowsy, func(ctx context.Context, job intJob) error {
			if job.Value == 2 && !repaired.Load() {
				return stream.ErrPermanent
			}
			return commitJob(ctx, job)
		})
		f.enqueue(0, 2, stream.After(time.Hour))
		f.enqueue(2, 3)
		f.awaitSleep()
		require.NoError(f, stream.RetryNow(f.ctx, f.db, "in", "c", 0))
		f.requireOut("0")

		f.awaitSleep()
		require.NoError(f, stream.Cancel(f.ctx, f.db, "in", "c", 1))
		f.await(func(c stream.ConsumerInfo) bool { return c.Delayed == 0 })

		f.awaitSleep()
		repaired.Store(true)
		require.NoError(f, stream.Resend(f.ctx, f.db, "in", "c", f.deadJobs()[0].ID))
		f.requireOut("0", "2")

		f.awaitSleep()
		require.NoError(f, stream.MoveConsumer(f.ctx, f.db, "in", "c", 2))
		f.requireOut("0", "2", "2")

		f.awaitSleep()
		require.NoError(f, stream.Pause(f.ctx, f.db, "in", "c"))
		f.enqueue(3, 4)
		time.Sleep(time.Minute)
		f.requireOut("0", "2", "2")
		require.NoError(f, stream.Resume(f.ctx, f.db, "in", "c"))
		f.requireOut("0", "2", "2", "3")
	})
}

func TestACanceledJobThatWaitsForItsKeyKeepsNoInstanceAwake(t *testing.T) {
	embedded(t, func(f fixture) {
		f.enqueue(0, 2, stream.Key("k"))
		f.work(drowsy, func(context.Context, intJob) error { return stream.Snooze(time.Hour) })
		f.awaitSleep()
		require.NoError(f, stream.Cancel(f.ctx, f.db, "in", "c", 1))
		f.await(func(c stream.ConsumerInfo) bool { return c.Instances == 1 })
		f.awaitSleep()
		require.Equal(f, []string{"0 delayed"}, f.jobs())
	})
}

func TestSleepingWorkersFollowAStreamThatIsReplaced(t *testing.T) {
	both(t, func(f fixture) {
		opts := drowsy
		opts.SkipGaps = true
		f.enqueue(0, 1)
		f.work(opts, commitJob)
		f.awaitSleep()
		f.expire()
		require.Zero(f, f.consumers("in")[0].Instances)
		_, err := f.db.Txn(f.ctx, kv.Do(model.DeleteStream("in")))
		require.NoError(f, err)
		f.enqueue(1, 2) // The new stream ends at the consumer's offset.
		f.requireOut("0", "1")
		f.awaitSleep()
	})
}

func TestASleepingInstanceEndsWithItsConsumerOrItsStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := kvtest.New(t, 1)
		f := fixture{t, t.Context(), cluster.Store(0)}
		ended := make(chan error)
		work := func() { ended <- ints.Work(f.ctx, f.db, "c", drowsy, commitJob) }
		f.enqueue(0, 1)
		go work()
		f.awaitSleep()
		require.NoError(t, stream.DeleteConsumer(f.ctx, f.db, "in", "c"))
		require.ErrorIs(t, <-ended, stream.ErrNoConsumer)
		require.Empty(t, f.consumers("in"))

		go work()
		f.awaitSleep()
		cluster.Stop(0)
		require.ErrorIs(t, <-ended, kv.ErrClosed)
	})
}

func TestASleepingInstanceTakesOverFromOneThatCrashes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := kvtest.New(t, 3)
		f := fixture{t, t.Context(), cluster.Store(1)}
		doomed := cluster.Store(2)
		f.work(drowsy, commitJob)
		f.awaitSleep()
		go func() { _ = ints.Work(f.ctx, doomed, "c", stream.WorkOptions{Logger: quiet}, untilCanceled) }()
		f.await(func(c stream.ConsumerInfo) bool { return c.Instances == 1 })
		cluster.Isolate(1) // It must not get the job first.
		fixture{t, f.ctx, doomed}.enqueue(0, 1)
		time.Sleep(time.Second)
		cluster.Heal()
		time.Sleep(20 * time.Second)
		require.Equal(t, []string{"0 running"}, f.jobs())
		cluster.Crash(2)
		time.Sleep(10 * time.Second)
		f.requireOut("0")
	})
}

func TestASleepingInstanceFindsWhatItMissedWhileCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := kvtest.New(t, 3)
		f := fixture{t, t.Context(), cluster.Store(1)}
		fixture{t, f.ctx, cluster.Store(0)}.work(drowsy, commitJob)
		f.awaitSleep()
		cluster.Isolate(0) // It was the leader.
		time.Sleep(20 * time.Second)
		f.enqueue(0, 1)
		time.Sleep(20 * time.Second)
		cluster.Heal()
		time.Sleep(3 * time.Second)
		f.requireOut("0")
	})
}

func TestTheSharedLeaseLastsUntilItsLastInstanceSleeps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := kvtest.New(t, 1).Store(0)
		f := fixture{t, t.Context(), store}
		f.enqueue(0, 1)
		f.work(drowsy, commitJob)
		other := stream.New[int]("other")
		require.NoError(t, kv.Update(f.ctx, f.db, func(tx *kv.Tx) error {
			other.Append(tx, 1)
			return nil
		}))
		f.background(func(ctx context.Context) error {
			return other.Work(ctx, f.db, "c", drowsy, func(ctx context.Context, job intJob) error {
				time.Sleep(30 * time.Second)
				job.Value = job.Attempt
				return commitJob(ctx, job)
			})
		})
		time.Sleep(30 * time.Second)
		f.requireOut("0", "1")
		requireNoEntries(t, store)
	})
}

// deafDB can't watch all keys of a consumer, as a sleeping instance does.
type deafDB struct{ kv.DB }

func (db deafDB) Watch(ctx context.Context, opts kv.WatchOptions) iter.Seq2[kv.WatchBatch, error] {
	if string(opts.Prefix) != "@consumers/in@c/" {
		return db.DB.Watch(ctx, opts)
	}
	return func(yield func(kv.WatchBatch, error) bool) { yield(kv.WatchBatch{}, errors.New("no watch")) }
}

func TestASleepingInstanceThatCannotWaitWritesNothingAndFindsJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := kvtest.New(t, 1).Store(0)
		db := &workCountingDB{DB: deafDB{store}}
		f := fixture{t, t.Context(), store}
		f.enqueue(0, 1)
		fixture{t, f.ctx, db}.work(stream.WorkOptions{SleepAfter: time.Nanosecond}, commitJob)
		began := time.Now()
		requireNoEntries(t, store)
		require.Less(t, db.calls.Load(), int64(10*time.Since(began)/time.Second))
		f.enqueue(1, 2)
		time.Sleep(time.Second)
		f.requireOut("0", "1")
	})
}

// lateLullDB calls a function once, after the last read with which an instance has found a lull.
type lateLullDB struct {
	kv.DB
	after func()
	done  atomic.Bool
}

func (db *lateLullDB) Range(ctx context.Context, opts kv.RangeOptions) (kv.RangeResult, error) {
	page, err := db.DB.Range(ctx, opts)
	from, _ := opts.Bounds()
	if string(from) == "@consumers/in@c/work/live/cancel/" && !db.done.Swap(true) {
		db.after()
	}
	return page, err
}

func TestAJobThatArrivesAsAnInstanceFallsAsleepHoldsUpNoOther(t *testing.T) {
	embedded(t, func(f fixture) {
		db := &lateLullDB{DB: f.db, after: func() {
			f.enqueue(0, 1)
			time.Sleep(100 * time.Millisecond)
		}}
		db.done.Store(true) // The scheduler reads the same keys when it starts.
		fixture{f.T, f.ctx, db}.work(drowsy, func(ctx context.Context, job intJob) error {
			if job.Value == 0 {
				time.Sleep(10 * time.Second)
			}
			return commitJob(ctx, job)
		})
		time.Sleep(drowsy.SleepAfter / 2)
		db.done.Store(false)
		time.Sleep(drowsy.SleepAfter)
		f.enqueue(1, 2)
		f.requireOut("1")
		time.Sleep(10 * time.Second)
		f.requireOut("1", "0")
	})
}

func TestAnOutageAsAnInstanceFallsAsleepHoldsUpNoJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := kvtest.New(t, 3)
		f := fixture{t, t.Context(), cluster.Store(0)}
		opts := drowsy
		opts.TTL = time.Minute
		db := &lateLullDB{DB: f.db, after: func() { cluster.Isolate(0) }}
		db.done.Store(true) // The scheduler reads the same keys when it starts.
		fixture{t, f.ctx, db}.work(opts, commitJob)
		time.Sleep(opts.SleepAfter / 2)
		db.done.Store(false)
		time.Sleep(10 * time.Second)
		require.True(t, db.done.Load())
		cluster.Heal()
		time.Sleep(5 * time.Second)
		f.enqueue(0, 1)
		f.requireOut("0")
	})
}

func TestARetryAfterASleepPrefersAnInstanceThatItHasNotTried(t *testing.T) {
	embedded(t, func(f fixture) {
		const jobs, backoff = 20, 10 * time.Second
		opts := drowsy
		opts.MaxAttempts = 3
		opts.Backoff = func(int) time.Duration { return backoff }
		for range 2 {
			f.work(opts, func(context.Context, intJob) error { return errBroken })
		}
		f.work(opts, commitJob)
		for n := range jobs {
			f.awaitSleep()
			f.enqueue(n, n+1)
			time.Sleep(3 * backoff)
		}
		f.requireOut(numbers(0, jobs)...)
	})
}

func TestASleepingInstanceEndsWithAConsumerThatIsDeletedInSteps(t *testing.T) {
	embedded(t, func(f fixture) {
		ended := make(chan error)
		f.enqueue(0, 600, stream.After(time.Hour))
		go func() { ended <- ints.Work(f.ctx, f.db, "c", drowsy, commitJob) }()
		f.awaitSleep()
		require.NoError(f, stream.DeleteConsumer(f.ctx, slowRangeDB{f.db}, "in", "c"))
		require.ErrorIs(f, <-ended, stream.ErrNoConsumer)
	})
}

// slowRangeDB leaves time between the steps of a deletion.
type slowRangeDB struct{ kv.DB }

func (db slowRangeDB) Range(ctx context.Context, opts kv.RangeOptions) (kv.RangeResult, error) {
	time.Sleep(100 * time.Millisecond)
	return db.DB.Range(ctx, opts)
}
