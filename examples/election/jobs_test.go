package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// mortal is the store as a worker's process reaches it: not any more once that is killed.
type mortal struct {
	coord.Store
	dead atomic.Bool
}

var errDead = errors.New("the process was killed")

func (m *mortal) KeepAlive(ctx context.Context, id model.LeaseID) error {
	if m.dead.Load() {
		return errDead
	}
	return m.Store.KeepAlive(ctx, id)
}

func (m *mortal) Txn(ctx context.Context, txn model.Txn) (model.TxnResult, error) {
	if m.dead.Load() {
		return model.TxnResult{}, errDead
	}
	return m.Store.Txn(ctx, txn)
}

// TestWorkersThatDie: workers are killed in turn, without a word to the store, and each job is done
// once.
func TestWorkersThatDie(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	store := kvtest.New(t, 1).Store(0)
	producer, err := coord.NewSession(ctx, store, coord.SessionOptions{})
	require.NoError(t, err)
	const number = 20
	require.NoError(t, addJobs(ctx, producer, number))

	working, stop := context.WithCancel(ctx)
	var workers sync.WaitGroup
	for i := range 3 {
		workers.Go(func() {
			for life := 1; working.Err() == nil; life++ {
				process := &mortal{Store: store}
				session, err := coord.NewSession(working, process, coord.SessionOptions{TTL: time.Second})
				if err != nil {
					return
				}
				done := 0
				_ = work(working, session, fmt.Sprintf("%d.%d", i, life), func(job string) string {
					done++
					process.dead.Store(done == 7) // in the middle of a job
					return job
				})
			}
		})
	}
	var results []kv.Item
	require.Eventually(t, func() bool {
		r, err := store.Range(ctx, kv.RangeOptions{Prefix: []byte(done)})
		require.NoError(t, err)
		results = r.Items
		return len(results) == number
	}, time.Minute, 10*time.Millisecond)
	stop()
	workers.Wait()
	for i, r := range results {
		require.Contains(t, string(r.Value), fmt.Sprintf("job %d, by", i+1), "in order, and none left out")
		require.EqualValues(t, 1, r.Version, "none is done twice")
	}
	left, err := store.Range(ctx, kv.RangeOptions{From: []byte(jobs + "0"), To: []byte(jobs + "a")})
	require.NoError(t, err)
	require.Empty(t, left.Items)
}
