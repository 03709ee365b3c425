package stream_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// requireOnly starts an instance, and checks that it is given exactly these jobs.
func (f fixture) requireOnly(want ...int) {
	var log jobLog
	f.work(stream.WorkOptions{}, log.handle)
	f.awaitDrained()
	require.ElementsMatch(f, want, log.all())
	require.Zero(f, f.countKeys("work/live/cancel/"))
}

func TestANewSchedulerReadsAllCancellationsBeforeItAssigns(t *testing.T) {
	embedded(t, func(f fixture) {
		f.enqueue(0, 601)
		stop := f.work(stream.WorkOptions{StopTimeout: 1}, untilCanceled)
		time.Sleep(time.Second)
		stop()
		var offsets []uint64
		for offset := range uint64(600) {
			offsets = append(offsets, offset)
		}
		require.NoError(f, stream.Cancel(f.ctx, f.db, "in", "c", offsets...))
		f.requireOnly(600)
	})
}

func TestCancelHoldsIfTheWorkersStoppedBeforeTheStreamExisted(t *testing.T) {
	embedded(t, func(f fixture) {
		stop := f.work(stream.WorkOptions{}, commitJob)
		time.Sleep(time.Second)
		stop()
		f.enqueue(0, 2)
		require.NoError(f, stream.Cancel(f.ctx, f.db, "in", "c", 0))
		f.requireOnly(1)
	})
}

// lateOrdersDB calls before ahead of each write of orders.
type lateOrdersDB struct {
	kv.DB
	before func()
}

func (db lateOrdersDB) Txn(ctx context.Context, txn kv.Txn) (kv.TxnResult, error) {
	if slices.ContainsFunc(txn.Success, func(op kv.Op) bool { return op.Txn != nil }) {
		db.before()
	}
	return db.DB.Txn(ctx, txn)
}

func TestCancelFollowsAJobThatMovesAsTheLastInstanceStops(t *testing.T) {
	embedded(t, func(f fixture) {
		f.enqueue(0, 2)
		stop := f.work(stream.WorkOptions{}, func(context.Context, intJob) error {
			time.Sleep(2 * time.Second)
			return errBroken
		})
		time.Sleep(time.Second)
		require.NoError(f, stream.Cancel(f.ctx, lateOrdersDB{f.db, sync.OnceFunc(stop)}, "in", "c", 0))
		f.requireOnly(1)
	})
}

func TestCancelRefusesAnOffsetThatACanceledJobFromBeforeAResetHas(t *testing.T) {
	embedded(t, func(f fixture) {
		f.stuck(new(atomic.Bool))
		require.NoError(f, stream.Cancel(f.ctx, f.db, "in", "c", 1))
		require.NoError(f, stream.Pause(f.ctx, f.db, "in", "c"))
		require.NoError(f, stream.ResetConsumer(f.ctx, f.db, "in", "c", 0))
		ctx, cancel := context.WithTimeout(f.ctx, time.Minute)
		defer cancel()
		require.ErrorContains(f, stream.Cancel(ctx, f.db, "in", "c", 1), "before a reset")
	})
}

func TestOrdersDoNotStartAKeyBesideTheHandlerOfAnInstanceThatIsCutOff(t *testing.T) {
	for name, c := range map[string]struct {
		order func(context.Context, kv.DB, string, string, ...uint64) error
		after time.Duration
		want  []string
	}{
		"cancel before the lease ends": {stream.Cancel, 0, []string{"1"}},
		"cancel afterwards":            {stream.Cancel, 6 * time.Second, []string{"1"}},
		"retry":                        {stream.RetryNow, 6 * time.Second, []string{"0", "1"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			cluster := kvtest.New(t, 3)
			cluster.SetLeader(1)
			f := fixture{t, t.Context(), cluster.Store(1)}
			f.enqueue(0, 2, stream.Key("a"))
			var running atomic.Bool
			cutOff := fixture{t, f.ctx, cluster.Store(0)}
			cutOff.work(stream.WorkOptions{StopTimeout: 1}, func(ctx context.Context, job intJob) error {
				running.Store(true)
				defer running.Store(false)
				return untilCanceled(ctx, job)
			})
			time.Sleep(time.Second)
			f.work(stream.WorkOptions{}, func(ctx context.Context, job intJob) error {
				assert.False(t, running.Load(), "%s: two jobs of a key run at a time", name)
				return commitJob(ctx, job)
			})
			cluster.Isolate(0)
			time.Sleep(c.after)
			require.NoError(t, c.order(f.ctx, f.db, "in", "c", 0), name)
			f.awaitDrained()
			require.Equal(t, c.want, f.bodies("out"), name)
			cluster.Heal()
		})
	}
}

func TestCancelGetsThroughAFullQuota(t *testing.T) {
	for _, quota := range []access.Quota{{MaxKeys: 60}, {MaxKeys: 61}, {MaxBytes: 11_000}} {
		for _, option := range []stream.AppendOption{stream.Key("a"), stream.After(time.Hour)} {
			embedded(t, func(f fixture) { cancelInAFullQuota(f, quota, option) })
		}
	}
}

func cancelInAFullQuota(f fixture, quota access.Quota, option stream.AppendOption) {
	quota.Prefix = []byte("@consumers/")
	_, err := f.db.(*kv.Store).ChangeAccess(f.ctx, 0, access.SetQuota(quota))
	require.NoError(f, err)
	f.work(stream.WorkOptions{Backoff: func(int) time.Duration { return time.Hour }},
		func(context.Context, intJob) error { return errBroken })
	var offsets []uint64
	for n := range 40 {
		time.Sleep(10 * time.Millisecond)
		f.enqueue(n, n+1, option)
		offsets = append(offsets, uint64(n))
	}
	f.await(failing)
	f.eventually(func() bool { // Each call cancels as many jobs as fit in the reserve.
		time.Sleep(time.Second)
		err = stream.Cancel(f.ctx, f.db, "in", "c", offsets...)
		return !errors.Is(err, kv.ErrQuota)
	}, func() any { return err })
	f.awaitDrained()
}

// blockKey enqueues 40 jobs with one key, and returns their offsets while the first is running. fillQuota waits until
// that job has failed and all are parked, and then calls limitKeys.
func (f fixture) blockKey() (offsets []uint64, fillQuota func(free uint64)) {
	f.enqueue(0, 40, stream.Key("a"))
	f.work(stream.WorkOptions{Backoff: func(int) time.Duration { return time.Hour }},
		func(context.Context, intJob) error {
			time.Sleep(2 * time.Second)
			return errBroken
		})
	time.Sleep(time.Second)
	for offset := range uint64(40) {
		offsets = append(offsets, offset)
	}
	return offsets, func(free uint64) {
		time.Sleep(2 * time.Second)
		f.limitKeys(free)
	}
}

// limitKeys sets a quota on the consumer that leaves a number of keys free.
func (f fixture) limitKeys(free uint64) {
	quota := access.Quota{Prefix: []byte("@consumers/"), MaxKeys: uint64(f.countKeys("")) + free}
	_, err := f.db.(*kv.Store).ChangeAccess(f.ctx, 0, access.SetQuota(quota))
	assert.NoError(f, err)
}

func TestCancelFollowsJobsThatMoveAsAQuotaFills(t *testing.T) {
	embedded(t, func(f fixture) {
		offsets, fillQuota := f.blockKey()
		db := lateOrdersDB{f.db, sync.OnceFunc(func() { fillQuota(0) })}
		if err := stream.Cancel(f.ctx, db, "in", "c", offsets...); err != nil {
			require.ErrorIs(f, err, kv.ErrQuota)
		}
		time.Sleep(10 * time.Second)
		require.ErrorIs(f, stream.Cancel(f.ctx, f.db, "in", "c", 0), kv.ErrNotFound, "the lowest offset was skipped")
	})
}

func TestTheFirstJobOfAKeyCanBeCanceledAfterThoseBehindIt(t *testing.T) {
	for free := range uint64(8) {
		embedded(t, func(f fixture) {
			offsets, fillQuota := f.blockKey()
			fillQuota(free)
			require.ErrorIs(f, stream.Cancel(f.ctx, f.db, "in", "c", offsets[1:]...), kv.ErrQuota)
			var err error
			f.eventually(func() bool {
				err = stream.Cancel(f.ctx, f.db, "in", "c", offsets...)
				return !errors.Is(err, kv.ErrQuota)
			}, func() any { return err })
			f.awaitDrained()
		})
	}
}

func TestOnlyTheFirstJobOfAKeyTakesTheLastSpaceInAQuota(t *testing.T) {
	for name, handler := range map[string]func(context.Context, intJob) error{
		"running": untilCanceled,
		"parked":  func(context.Context, intJob) error { return errBroken },
		"failed without space to park it": func(context.Context, intJob) error {
			time.Sleep(2 * time.Second)
			return errBroken
		},
	} {
		t.Run(name, func(t *testing.T) {
			embedded(t, func(f fixture) {
				f.enqueue(0, 40, stream.Key("a"))
				f.enqueue(40, 41, stream.Key("a"), stream.After(time.Hour))
				hour := func(int) time.Duration { return time.Hour }
				f.work(stream.WorkOptions{StopTimeout: 1, Timeout: time.Hour, Backoff: hour}, handler)
				time.Sleep(time.Second)
				f.limitKeys(0)
				time.Sleep(2 * time.Second)
				var err error
				for offset := uint64(1); err == nil; offset++ {
					err = stream.Cancel(f.ctx, f.db, "in", "c", offset)
				}
				require.ErrorIs(f, err, kv.ErrQuota)
				require.ErrorIs(f, stream.Cancel(f.ctx, f.db, "in", "c", 40), kv.ErrQuota)
				require.NoError(f, stream.Cancel(f.ctx, f.db, "in", "c", 0))
			})
		})
	}
}
