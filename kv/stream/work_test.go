package stream_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

type intJob = stream.Job[int]

var (
	ints      = stream.New[int]("in")
	errBroken = errors.New("broken")
)

// work starts an instance of the workers "c".
func (f fixture) work(opts stream.WorkOptions, handle func(context.Context, intJob) error) (stop func()) {
	opts.Logger = quiet
	return f.background(func(ctx context.Context) error { return ints.Work(ctx, f.db, "c", opts, handle) })
}

// enqueue appends the numbers in [from, to).
func (f fixture) enqueue(from, to int, opts ...stream.AppendOption) {
	f.Helper()
	for ; from < to; from += 5000 {
		require.NoError(f, kv.Update(f.ctx, f.db, func(tx *kv.Tx) error {
			for n := from; n < min(to, from+5000); n++ {
				ints.Append(tx, n, opts...)
			}
			return nil
		}))
	}
}

func (f fixture) deadJobs() (all []stream.DeadJob) {
	for dead, err := range stream.DeadLetters(f.ctx, f.db, "in", "c") {
		require.NoError(f, err)
		all = append(all, dead)
	}
	return all
}

func (f fixture) countKeys(dir string) int {
	r, err := f.db.Range(f.ctx, kv.RangeOptions{Prefix: []byte("@consumers/in@c/" + dir), CountOnly: true})
	require.NoError(f, err)
	return r.Count
}

// awaitDrained waits until every message is finished, and checks that none has left a key behind.
func (f fixture) awaitDrained() {
	f.Helper()
	f.await(func(c stream.ConsumerInfo) bool { return caughtUp(c) && c.Delayed+c.Dead == 0 })
	for _, dir := range []string{"body", "due", "lane", "dead", "live/ack", "live/trial"} {
		require.Zero(f, f.countKeys("work/"+dir), dir)
	}
}

// jobLog is a handler that records values.
type jobLog struct {
	mu     sync.Mutex
	values []int
}

func (l *jobLog) handle(_ context.Context, job intJob) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.values = append(l.values, job.Value)
	return nil
}

func (l *jobLog) all() []int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.values)
}

// commitJob is a handler that copies values to "out".
func commitJob(ctx context.Context, job intJob) error {
	return job.Commit(ctx, func(tx *kv.Tx) error {
		tx.Append("out", fmt.Append(nil, job.Value))
		return nil
	})
}

func TestWorkSpreadsEvenlyAndStopsCleanly(t *testing.T) {
	both(t, func(f fixture) {
		var counts [3]atomic.Int64
		var stops [3]func()
		f.enqueue(0, 600)
		for i := range counts {
			stops[i] = f.work(stream.WorkOptions{Concurrency: 5}, func(ctx context.Context, job intJob) error {
				time.Sleep(50 * time.Millisecond)
				assert.NoError(f, ctx.Err())
				assert.Equal(f, 1, job.Attempt)
				counts[i].Add(1)
				return nil
			})
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(time.Second)
		stops[0]()
		time.Sleep(time.Second)
		for i, want := range []int{100, 200, 200} {
			require.InDelta(f, want, counts[i].Load(), 10)
		}
		f.awaitDrained()
		require.EqualValues(f, 600, counts[0].Load()+counts[1].Load()+counts[2].Load())
	})
}

func TestWorkRetriesInKeyOrderAndKeepsDeadLetters(t *testing.T) {
	both(t, func(f fixture) {
		var log jobLog
		f.enqueue(0, 3, stream.Key("a"), stream.Header("h", "v"))
		opts := stream.WorkOptions{MaxAttempts: 3, Timeout: time.Second}
		stop := f.work(opts, func(ctx context.Context, job intJob) error {
			_ = log.handle(ctx, job)
			switch {
			case job.Value > 0:
				return nil
			case job.Attempt == 1:
				return errBroken
			case job.Attempt == 2:
				panic("broken")
			}
			<-ctx.Done()
			return ctx.Err()
		})
		c := f.await(func(c stream.ConsumerInfo) bool { return c.Retrying == 1 })
		require.True(f, c.Workers)
		require.EqualValues(f, 3, c.Offset)
		require.EqualValues(f, 3, c.Lag)
		f.enqueue(3, 4, stream.Key("a"))
		f.enqueue(9, 10, stream.Key("b"))
		f.publish("\xc1")
		f.enqueue(8, 9, stream.Header("@ledgerkv/delay", "soon"))
		require.EqualValues(f, 3, f.await(caughtUp).Dead)
		require.Equal(f, []int{0, 9, 0, 0, 1, 2, 3}, log.all())
		stop()

		original := f.messages("in")[0]
		original.Consumer = "c"
		f.expire()
		dead := f.deadJobs()
		require.Equal(f, original, dead[0].Message)
		require.Equal(f, 3, dead[0].Attempts)
		require.Contains(f, dead[0].Error, "timed out")
		require.Contains(f, dead[1].Error+dead[2].Error, "decoding offset 5")
		require.Contains(f, dead[1].Error+dead[2].Error, "soon")
		f.work(opts, commitJob)
		time.Sleep(time.Second)
		require.NoError(f, stream.Resend(f.ctx, f.db, "in", "c", dead[0].ID))
		require.ErrorIs(f, stream.Discard(f.ctx, f.db, "in", "c", dead[0].ID, dead[1].ID, dead[2].ID), kv.ErrNotFound)
		require.ErrorIs(f, stream.Resend(f.ctx, f.db, "in", "typo", 1), stream.ErrNoConsumer)
		f.awaitDrained()
		require.Equal(f, []string{"0"}, f.bodies("out"))
	})
}

func TestWorkPassesALongQueueBehindASlowKey(t *testing.T) { passSlowKey(t, 13_000) }

func passSlowKey(t *testing.T, n int) {
	embedded(t, func(f fixture) {
		f.enqueue(0, n, stream.Key("slow"))
		f.enqueue(-1, 0, stream.Key("other"))
		var log jobLog
		stop := f.work(stream.WorkOptions{}, func(ctx context.Context, job intJob) error {
			if job.Value >= 0 {
				time.Sleep(10 * time.Second)
			}
			return log.handle(ctx, job)
		})
		time.Sleep(25 * time.Second)
		require.ErrorIs(f, stream.DeleteConsumer(f.ctx, f.db, "in", "c"), stream.ErrConsumerRunning)
		stop()
		require.Equal(f, []int{-1, 0, 1, 2}, log.all())
		require.EqualValues(f, n-3, f.consumers("in")[0].Lag)
		require.Subset(f, scrape(f.T, f.db.(*kv.Store).Host()), gauges(1, uint64(n-3), 0, 0))
		require.NoError(f, stream.DeleteConsumer(f.ctx, f.db, "in", "c"))
		require.Zero(f, f.countKeys(""))
	})
}

func TestWorkDelaysOutliveRetentionAndTheWorker(t *testing.T) {
	both(t, func(f fixture) {
		began := time.Now()
		f.enqueue(1, 4, stream.Key("a"), stream.After(time.Minute))
		f.enqueue(4, 5, stream.At(began.Add(61*time.Second)))
		f.enqueue(0, 1, stream.Key("a"))
		stop := f.work(stream.WorkOptions{}, commitJob)
		require.EqualValues(f, 4, f.await(caughtUp).Delayed)
		stop()
		f.expire()
		f.work(stream.WorkOptions{}, commitJob)
		time.Sleep(time.Until(began.Add(time.Minute - time.Millisecond)))
		require.Equal(f, numbers(0, 1), f.bodies("out"))
		time.Sleep(2 * time.Second)
		require.Equal(f, numbers(0, 5), f.bodies("out"))
		f.awaitDrained()
	})
}

func TestWorkKeepsADelayedMessageBehindEarlierOnes(t *testing.T) {
	embedded(t, func(f fixture) {
		f.enqueue(0, 3, stream.Key("a"))
		f.enqueue(3, 4, stream.Key("a"), stream.After(500*time.Millisecond))
		f.work(stream.WorkOptions{}, func(ctx context.Context, job intJob) error {
			time.Sleep(time.Second)
			return commitJob(ctx, job)
		})
		f.awaitDrained()
		require.Equal(f, numbers(0, 4), f.bodies("out"))
	})
}

func TestWorkRunsAnOverdueMessageBeforeLaterOnes(t *testing.T) {
	for _, parked := range []bool{false, true} {
		embedded(t, func(f fixture) {
			var log jobLog
			f.enqueue(-600, 0, stream.After(time.Second)) // more than one round loads
			f.enqueue(0, 2, stream.Key("a"), stream.After(2*time.Second))
			if parked {
				stop := f.work(stream.WorkOptions{}, log.handle)
				f.await(caughtUp)
				stop()
			}
			time.Sleep(3 * time.Second)
			f.enqueue(2, 4, stream.Key("a"))
			f.work(stream.WorkOptions{}, log.handle)
			f.awaitDrained()
			require.Equal(f, []int{0, 1, 2, 3}, slices.DeleteFunc(log.all(), func(n int) bool { return n < 0 }))
		})
	}
}

// slowClockDB is a store whose clock is an hour behind the caller's.
type slowClockDB struct{ kv.DB }

func (db slowClockDB) ReadStream(ctx context.Context, name string, o kv.StreamReadOptions) (model.StreamPage, error) {
	page, err := db.DB.ReadStream(ctx, name, o)
	for i := range page.Messages {
		page.Messages[i].Time = page.Messages[i].Time.Add(-time.Hour)
	}
	return page, err
}

func TestWorkWithAFastClockIsNotEarly(t *testing.T) {
	embedded(t, func(f fixture) {
		f.db = slowClockDB{f.db}
		f.work(stream.WorkOptions{}, commitJob)
		time.Sleep(time.Second)
		f.enqueue(0, 1, stream.After(5*time.Second))
		time.Sleep(4900 * time.Millisecond)
		require.Empty(f, f.bodies("out"))
		time.Sleep(200 * time.Millisecond)
		require.Len(f, f.bodies("out"), 1)
	})
}

func TestWorkThatStartsWithAFastClockIsNotEarly(t *testing.T) {
	both(t, func(f fixture) {
		f.db = slowClockDB{f.db}
		f.enqueue(0, 1, stream.After(5*time.Second))
		time.Sleep(2 * time.Second)
		stop := f.work(stream.WorkOptions{}, commitJob)
		time.Sleep(time.Second)
		stop()
		f.work(stream.WorkOptions{}, commitJob)
		time.Sleep(1900 * time.Millisecond)
		require.Empty(f, f.bodies("out"))
		time.Sleep(200 * time.Millisecond)
		require.Len(f, f.bodies("out"), 1)
		list, err := f.db.Streams(f.ctx, model.StreamListOptions{Prefix: "@"})
		require.NoError(f, err)
		require.Empty(f, list.Streams)
	})
}

func TestWorkParksAMessageNearTheLimits(t *testing.T) {
	both(t, func(f fixture) {
		raw := stream.New[[]byte]("in")
		const entryBytes = 256<<10 - 64 // The limit of a test cluster.
		body := bytes.Repeat([]byte("1234567"), (entryBytes-kvlimit.MaxKeyBytes-200)/7)
		require.NoError(f, kv.Update(f.ctx, f.db, func(tx *kv.Tx) error {
			raw.Append(tx, body, stream.Key(strings.Repeat("k", kvlimit.MaxKeyBytes)))
			return nil
		}))
		f.background(func(ctx context.Context) error {
			return raw.Work(ctx, f.db, "c", stream.WorkOptions{MaxAttempts: 2, Logger: quiet},
				func(_ context.Context, job stream.Job[[]byte]) error {
					assert.True(f, bytes.Equal(body, job.Value))
					clear(job.Value)
					return errors.New(strings.Repeat("e", 5000))
				})
		})
		f.await(caughtUp)
		require.True(f, bytes.Equal(body, f.deadJobs()[0].Message.Body))
	})
}

func TestWorkCommitsOnce(t *testing.T) {
	type send = func() (kv.TxnResult, error)
	for name, first := range map[string]func(fixture, send) (kv.TxnResult, error){
		"a crash before the commit arrives": func(f fixture, commit send) (kv.TxnResult, error) {
			f.expel()
			time.Sleep(time.Second)
			return commit()
		},
		"a crash after the commit": func(f fixture, commit send) (kv.TxnResult, error) {
			defer f.expel()
			return commit()
		},
		"an uncertain commit arrives late": func(_ fixture, commit send) (kv.TxnResult, error) {
			time.AfterFunc(3*time.Second, func() { _, _ = commit() })
			return kv.TxnResult{}, kv.ErrUncertain
		},
		"a commit outlasts the timeout": func(_ fixture, commit send) (kv.TxnResult, error) {
			time.Sleep(9 * time.Second)
			return commit()
		},
		"the store fails": func(fixture, send) (kv.TxnResult, error) { return kv.TxnResult{}, errBroken },
	} {
		t.Run(name, func(t *testing.T) {
			embedded(t, func(f fixture) {
				var calls atomic.Int64
				f.enqueue(0, 1)
				f.hooked(func(_ context.Context, txn kv.Txn) (kv.TxnResult, error) {
					commit := func() (kv.TxnResult, error) { return f.db.Txn(f.ctx, txn) }
					if calls.Add(1) == 1 {
						return first(f, commit)
					}
					return commit()
				}).work(stream.WorkOptions{MaxAttempts: 1, Timeout: time.Second}, commitJob)
				time.Sleep(10 * time.Second)
				f.awaitDrained()
				require.Equal(f, []string{"0"}, f.bodies("out"))
			})
		})
	}
}

func TestWorkAbandonsAHungHandler(t *testing.T) {
	embedded(t, func(f fixture) {
		f.enqueue(0, 1)
		late := make(chan error)
		f.work(stream.WorkOptions{Concurrency: 1, Timeout: time.Second}, func(ctx context.Context, job intJob) error {
			if job.Attempt == 1 {
				time.Sleep(10 * time.Second)
				late <- commitJob(f.ctx, job)
				return nil
			}
			assert.NoError(f, commitJob(ctx, job))
			assert.ErrorContains(f, commitJob(ctx, job), "already")
			return errBroken
		})
		require.ErrorContains(f, <-late, "attempt is over")
		require.Equal(f, []string{"0"}, f.bodies("out"))
		f.awaitDrained()
	})
}

func TestWorkRetriesOnAnotherInstance(t *testing.T) {
	embedded(t, func(f fixture) {
		opts := stream.WorkOptions{MaxAttempts: 2, Concurrency: 2}
		f.work(opts, func(context.Context, intJob) error { return errBroken })
		f.work(opts, func(context.Context, intJob) error {
			time.Sleep(200 * time.Millisecond)
			return nil
		})
		time.Sleep(time.Second)
		f.enqueue(0, 50)
		require.Zero(f, f.await(caughtUp).Dead)
	})
}

func TestWorkStopsAtAGap(t *testing.T) {
	for _, deleted := range []bool{false, true} {
		for _, skip := range []bool{false, true} {
			embedded(t, func(f fixture) {
				f.enqueue(9, 10, stream.After(3*time.Second))
				f.enqueue(0, 2, stream.Key("a"))
				stop := f.work(stream.WorkOptions{}, func(context.Context, intJob) error {
					time.Sleep(time.Second)
					return nil
				})
				time.Sleep(500 * time.Millisecond)
				stop()
				f.enqueue(2, 3)
				first := uint64(4)
				require.NoError(f, f.db.Stream("in").Trim(f.ctx, first))
				if deleted {
					first = 0
					require.NoError(f, f.db.Stream("in").Delete(f.ctx))
				}
				f.enqueue(3, 4)
				f.work(stream.WorkOptions{SkipGaps: skip}, commitJob)
				time.Sleep(5 * time.Second)
				if c := f.consumers("in")[0]; !skip {
					require.Contains(f, c.Error, "reset the consumer")
					require.Equal(f, []string{"9"}, f.bodies("out"))
					require.NoError(f, stream.MoveConsumer(f.ctx, f.db, "in", "c", first))
				} else if !deleted {
					require.EqualValues(f, 2, c.Skipped)
				}
				f.awaitDrained()
				require.ElementsMatch(f, []string{"3", "9"}, f.bodies("out"))
			})
		}
	}
}

func TestWorkIsMovedWhileItRuns(t *testing.T) {
	both(t, func(f fixture) {
		f.enqueue(0, 3, stream.Key("a"))
		f.work(stream.WorkOptions{}, func(ctx context.Context, job intJob) error {
			time.Sleep(time.Second)
			return commitJob(ctx, job)
		})
		time.Sleep(1500 * time.Millisecond)
		require.ErrorIs(f, stream.MoveConsumer(f.ctx, f.db, "in", "typo", 0), stream.ErrNoConsumer)
		require.NoError(f, stream.MoveConsumer(f.ctx, f.db, "in", "c", 0))
		f.awaitDrained()
		require.Equal(f, []string{"0", "0", "1", "2"}, f.bodies("out"))
	})
}

func TestWorkTakesOverFromConsume(t *testing.T) {
	embedded(t, func(f fixture) {
		var log jobLog
		stop := f.start(stream.Options{}, forward)
		f.await(caughtUp)
		stopWork := f.work(stream.WorkOptions{}, log.handle)
		f.enqueue(0, 2)
		f.await(caughtUp)
		stop()
		f.enqueue(2, 3)
		f.awaitDrained()
		stopWork()
		f.enqueue(3, 4)
		err := stream.ConsumeWith(f.ctx, f.db, "in", "c", stream.Options{Logger: quiet}, forward)
		require.ErrorContains(f, err, "belongs to Work")
		require.Equal(f, []int{2}, log.all())
		require.Len(f, f.bodies("out"), 2)
		require.True(f, f.consumers("in")[0].Workers)
	})
}

func TestWorkGetsThroughAFullQuota(t *testing.T) {
	for _, quota := range []access.Quota{{MaxKeys: 60}, {MaxKeys: 61}, {MaxBytes: 11_000}} {
		embedded(t, func(f fixture) {
			quota.Prefix = []byte("@consumers/")
			_, err := f.db.(*kv.Store).ChangeAccess(f.ctx, 0, access.SetQuota(quota))
			require.NoError(f, err)
			f.work(stream.WorkOptions{}, commitJob)
			for n := range 40 {
				time.Sleep(10 * time.Millisecond)
				f.enqueue(n+1, n+2, stream.Key("a"), stream.After(3*time.Second))
			}
			require.Contains(f, f.await(failing).Error, "@consumers/")
			f.enqueue(0, 1)
			f.awaitDrained()
			require.Equal(f, numbers(0, 41), f.bodies("out"))
		})
	}
}

func TestWorkNeedsOnlyTheRightsOfAConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := kvtest.New(t, 1)
		f := fixture{t, t.Context(), cluster.Store(0)}
		role := access.Role{Name: "worker", Rules: []access.Rule{
			{Rights: access.Read, From: []byte("in"), To: []byte("in\x00")},
			{Rights: access.Read | access.Write, From: []byte("@consumers/in@c/"), To: []byte("@consumers/in@c0")},
			{Rights: access.Lease},
		}}
		_, err := cluster.Store(0).ChangeAccess(f.ctx, 0, access.SetRole(role),
			access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}),
			access.SetUser(access.User{Name: "ann", Roles: []string{role.Name}}),
			access.SetToken(access.Token{User: "ann", Hash: access.HashToken("secret")}))
		require.NoError(t, err)
		ann := fixture{t, f.ctx, cluster.ClientWith(client.Options{Token: "secret"})}
		f.enqueue(0, 2, stream.Key("a"), stream.After(time.Second))
		opts := stream.WorkOptions{MaxAttempts: 2, SleepAfter: time.Second}
		ann.work(opts, func(ctx context.Context, job intJob) error {
			return job.Commit(ctx, func(*kv.Tx) error { return []error{errBroken, nil}[job.Value] })
		})
		f.await(func(c stream.ConsumerInfo) bool { return c.Dead == 1 })
		require.NoError(t, stream.Discard(f.ctx, ann.db, "in", "c", ann.deadJobs()[0].ID))
		f.awaitDrained()
		f.awaitSleep()
		f.enqueue(1, 2)
		f.awaitDrained()
		require.ErrorIs(t, ints.Work(f.ctx, ann.db, "other", stream.WorkOptions{Logger: quiet}, commitJob), client.ErrDenied)
	})
}

// workCountingDB counts reads and transactions.
type workCountingDB struct {
	kv.DB
	calls atomic.Int64
}

func (db *workCountingDB) Txn(ctx context.Context, txn kv.Txn) (kv.TxnResult, error) {
	db.calls.Add(1)
	return db.DB.Txn(ctx, txn)
}

func (db *workCountingDB) Range(ctx context.Context, opts kv.RangeOptions) (kv.RangeResult, error) {
	db.calls.Add(1)
	return db.DB.Range(ctx, opts)
}

func (db *workCountingDB) ReadStream(ctx context.Context, name string, o kv.StreamReadOptions) (model.StreamPage, error) {
	db.calls.Add(1)
	return db.DB.ReadStream(ctx, name, o)
}

func TestWorkDoesNotPoll(t *testing.T) {
	embedded(t, func(f fixture) {
		db := &workCountingDB{DB: f.db}
		f.db = db
		f.enqueue(0, 1, stream.After(time.Hour))
		f.work(stream.WorkOptions{SleepAfter: -1}, commitJob)
		f.work(stream.WorkOptions{SleepAfter: -1}, commitJob)
		time.Sleep(time.Second)
		db.calls.Store(0)
		time.Sleep(2 * time.Minute)
		require.Zero(f, db.calls.Load())
	})
}

func TestWorkRefusesInvalidArguments(t *testing.T) {
	embedded(t, func(f fixture) {
		opts := stream.WorkOptions{Concurrency: math.MaxInt, Timeout: -1, MaxAttempts: -1, TTL: 1, Logger: quiet}
		err := ints.Work(f.ctx, f.db, "a/b", opts, nil)
		for _, field := range []string{"consumer", "Concurrency", "Timeout", "MaxAttempts", "ttl", "handle"} {
			require.ErrorContains(f, err, field)
		}
		require.ErrorContains(f, kv.Update(f.ctx, f.db, func(tx *kv.Tx) error {
			stream.New[chan int]("in").Append(tx, make(chan int))
			return nil
		}), "encoding")
	})
}
