package coord_test

import (
	"context"
	"iter"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// brokenStore is a wrapper that panics in one method for a number of calls. Only an "applied Txn" reaches the store.
type brokenStore struct {
	coord.Store
	method string
	left   atomic.Int64
}

func (s *brokenStore) called(method string) {
	if method == s.method && s.left.Add(-1) >= 0 {
		panic("broken")
	}
}

func (s *brokenStore) Txn(ctx context.Context, txn model.Txn) (model.TxnResult, error) {
	s.called("Txn")
	defer s.called("applied Txn")
	return s.Store.Txn(ctx, txn)
}

func (s *brokenStore) KeepAlive(ctx context.Context, id model.LeaseID) error {
	s.called("KeepAlive")
	return s.Store.KeepAlive(ctx, id)
}

func (s *brokenStore) Watch(ctx context.Context, opts model.WatchOptions) iter.Seq2[model.WatchBatch, error] {
	s.called("Watch")
	return s.Store.Watch(ctx, opts)
}

const always = 1 << 30

func TestAPanicInARenewalEndsTheSession(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		store := &brokenStore{Store: f.store, method: "KeepAlive"}
		s := f.sessionOn(store)
		store.left.Store(always)
		<-s.Done()
		require.ErrorIs(t, s.Err(), coord.ErrLost)
		require.ErrorContains(t, s.Err(), "panic: broken")
		require.EqualValues(t, always-1, store.left.Load())
	})
}

func TestAPanicInAWriteIsUncertainAndLeavesNoLock(t *testing.T) {
	for _, panics := range []int64{1, always} {
		for _, method := range []string{"applied Txn", "Txn"} {
			withStore(t, func(t *testing.T, f *fixture) {
				store := &brokenStore{Store: f.store, method: method}
				s := f.sessionOn(store)
				m := coord.NewMutex(s, "m")
				var err error
				if method == "Txn" {
					_, err = m.Lock(f.ctx)
					require.NoError(t, err)
					store.left.Store(panics)
					err = m.Unlock(f.ctx)
				} else {
					store.left.Store(panics)
					_, err = m.Lock(f.ctx)
				}
				require.ErrorIs(t, err, errUncertain)
				require.ErrorContains(t, err, "panic: broken")
				f.locked("m")
				require.Equal(t, panics == always, s.Err() != nil, "only a lasting panic ends the session")
			})
		}
	}
}

func TestAPanicInTheWatchOfALeaderEndsItsCampaign(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		store := &brokenStore{Store: f.store, method: "Watch"}
		store.left.Store(always)
		opts := coord.LeaderOptions{TTL: ttl, Logger: slog.New(slog.DiscardHandler)}
		lead := func(ctx context.Context, _ coord.Token) { <-ctx.Done() }
		err := coord.WhileLeaderWith(f.ctx, store, "boss", opts, lead)
		require.ErrorIs(t, err, coord.ErrLeadershipLost)
		require.ErrorContains(t, err, "panic: broken")
	})
}

func TestAPanicInALoopOverAWatchStaysAPanic(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		ctx, cancel := context.WithTimeout(f.ctx, time.Second)
		defer cancel()
		s, _ := f.session()
		require.PanicsWithValue(t, "mine", func() {
			for range s.Watch(ctx, model.WatchOptions{}) {
				panic("mine")
			}
		})
	})
}
