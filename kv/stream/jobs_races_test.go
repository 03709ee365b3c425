package stream_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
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
	if len(txn.Success) > 0 && txn.Success[0].Txn != nil {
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
