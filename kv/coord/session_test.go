package coord_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// renewals is a store that grants a lease and has its renewals answered by a function.
type renewals struct {
	coord.Store
	granted time.Time
	renew   func(context.Context) error
}

func (r *renewals) Grant(context.Context, time.Duration) (model.LeaseID, error) {
	r.granted = time.Now()
	return 7, nil
}

func (r *renewals) KeepAlive(ctx context.Context, _ model.LeaseID) error { return r.renew(ctx) }

func (r *renewals) Revoke(context.Context, model.LeaseID) error { return nil }

// TestASessionIsLostInTime: no attempt to renew it goes on when the lease may have ended, as its
// owner has to be told then.
func TestASessionIsLostInTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const ttl = 600 * time.Millisecond
		var last time.Time
		store := &renewals{renew: func(ctx context.Context) error {
			last, _ = ctx.Deadline()
			return errors.New("no way to the store")
		}}
		s, err := coord.NewSession(testContext(t), store, coord.SessionOptions{TTL: ttl})
		require.NoError(t, err)
		<-s.Done()
		require.ErrorIs(t, s.Err(), coord.ErrLost)
		require.Less(t, last.Sub(store.granted), ttl+ttl/20)
	})
}

// TestALostSessionStaysLost: its user has already stopped working, so a late renewal must not
// revive it.
func TestALostSessionStaysLost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		late := make(chan struct{})
		store := &renewals{renew: func(context.Context) error {
			<-late
			return nil
		}}
		s, err := coord.NewSession(testContext(t), store, coord.SessionOptions{TTL: 100 * time.Millisecond})
		require.NoError(t, err)
		require.Eventually(t, func() bool { return errors.Is(s.Err(), coord.ErrLost) }, time.Minute, time.Millisecond)
		close(late)
		select {
		case <-s.Done():
		case <-time.After(10 * time.Second):
			require.Fail(t, "the session goes on")
		}
		require.ErrorIs(t, s.Err(), coord.ErrLost)
	})
}

// flawed is a store whose next writes fail in ways of their own.
type flawed struct {
	coord.Store
	next atomic.Pointer[func(context.Context, model.Txn) error]
}

func (f *flawed) Txn(ctx context.Context, txn model.Txn) (model.TxnResult, error) {
	if !txn.ReadOnly() {
		if fail := f.next.Swap(nil); fail != nil {
			return model.TxnResult{}, (*fail)(ctx, txn)
		}
	}
	return f.Store.Txn(ctx, txn)
}

// awaitLine blocks until so many have the lock or wait for it.
func awaitLine(ctx context.Context, t *testing.T, store coord.Store, length int) {
	assert.Eventually(t, func() bool {
		line, err := store.Range(ctx, model.RangeOptions{Prefix: b("lock/")})
		return err == nil && len(line.Items) == length
	}, time.Minute, time.Millisecond)
}

func locks(ctx context.Context, t *testing.T, s *coord.Session) {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	m := coord.NewMutex(s, "lock")
	_, err := m.Lock(ctx)
	require.NoError(t, err, "the lock is free")
	require.NoError(t, m.Unlock(ctx))
}

// TestALockThatWasGivenUpIsFree: also if the store could not be told at once.
func TestALockThatWasGivenUpIsFree(t *testing.T) {
	onEveryStore(t, func(ctx context.Context, t *testing.T, store coord.Store) {
		other := newSession(ctx, t, store)
		holder := coord.NewMutex(other, "lock")
		_, err := holder.Lock(ctx)
		require.NoError(t, err)

		broken := &flawed{Store: store}
		mutex := coord.NewMutex(newSession(ctx, t, broken), "lock")
		busy := func(context.Context, model.Txn) error { return errDown }
		waiting, stop := context.WithCancel(ctx)
		go func() {
			awaitLine(ctx, t, store, 2)
			broken.next.Store(&busy)
			stop()
		}()
		_, err = mutex.Lock(waiting)
		require.ErrorIs(t, err, context.Canceled)
		require.NoError(t, holder.Unlock(ctx))
		locks(ctx, t, other)
	})
}

// TestALockWhoseRequestIsLateIsFree: the request reaches the store after the caller has stopped
// waiting.
func TestALockWhoseRequestIsLateIsFree(t *testing.T) {
	onEveryStore(t, func(ctx context.Context, t *testing.T, store coord.Store) {
		broken := &flawed{Store: store}
		mutex := coord.NewMutex(newSession(ctx, t, broken), "lock")
		waiting, stop := context.WithCancel(ctx)
		arrive := make(chan struct{})
		arrived := make(chan error)
		late := func(ctx context.Context, txn model.Txn) error {
			go func() {
				<-arrive
				_, err := store.Txn(context.WithoutCancel(ctx), txn)
				arrived <- err
			}()
			stop()
			return fmt.Errorf("%w: %w", errUncertain, context.Canceled)
		}
		broken.next.Store(&late)
		_, err := mutex.Lock(waiting)
		require.ErrorIs(t, err, errUncertain)
		close(arrive)
		<-arrived
		locks(ctx, t, newSession(ctx, t, store))
	})
}

// TestAMutexAnswersWhileItIsWaitedFor: only Lock waits.
func TestAMutexAnswersWhileItIsWaitedFor(t *testing.T) {
	onEveryStore(t, func(ctx context.Context, t *testing.T, store coord.Store) {
		session := newSession(ctx, t, store)
		holder, mutex := coord.NewMutex(session, "lock"), coord.NewMutex(session, "lock")
		_, err := holder.Lock(ctx)
		require.NoError(t, err)
		waiting, stop := context.WithTimeout(ctx, 20*time.Second)
		defer stop()
		locked := make(chan error)
		go func() {
			_, err := mutex.Lock(waiting)
			locked <- err
		}()
		awaitLine(ctx, t, store, 2)
		_, ok, err := mutex.TryLock(ctx)
		require.NoError(t, err)
		require.False(t, ok)
		_, err = mutex.Held()
		require.ErrorIs(t, err, coord.ErrNotLocked)
		require.ErrorIs(t, mutex.Unlock(ctx), coord.ErrNotLocked)

		gone, cancel := context.WithCancel(ctx)
		cancel()
		require.NoError(t, holder.Unlock(gone))
		require.NoError(t, <-locked)
		require.NoError(t, mutex.Unlock(ctx))
	})
}

// TestClosingALostSessionReleasesItsLocks: the lease outlives the session's own estimate, as an
// outage does not count against it.
func TestClosingALostSessionReleasesItsLocks(t *testing.T) {
	onEveryStore(t, func(ctx context.Context, t *testing.T, store coord.Store) {
		lost, err := coord.NewSession(ctx, longLeases{unrenewed{store}}, coord.SessionOptions{TTL: time.Second})
		require.NoError(t, err)
		put(ctx, t, store, fmt.Sprintf("lock/%016x-1", uint64(lost.ID())), lost.ID())
		<-lost.Done()
		require.NoError(t, lost.Close(ctx))
		require.ErrorIs(t, lost.Err(), coord.ErrLost)
		require.ErrorIs(t, store.KeepAlive(ctx, lost.ID()), model.ErrLeaseNotFound)
		locks(ctx, t, newSession(ctx, t, store))
	})
}

// longLeases is a store whose leases last for an hour, whatever is asked for.
type longLeases struct{ coord.Store }

func (l longLeases) Grant(ctx context.Context, _ time.Duration) (model.LeaseID, error) {
	return l.Store.Grant(ctx, time.Hour)
}

// unreachable is a store that never answers a revocation.
type unreachable struct{ renewals }

func (*unreachable) Revoke(ctx context.Context, _ model.LeaseID) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestClosingALostSessionDoesNotWaitForAnUnreachableStore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := &unreachable{renewals{renew: func(context.Context) error { return errors.New("no way to the store") }}}
		s, err := coord.NewSession(t.Context(), store, coord.SessionOptions{})
		require.NoError(t, err)
		<-s.Done()
		require.ErrorIs(t, s.Close(t.Context()), context.DeadlineExceeded)
		require.NoError(t, s.Close(t.Context()), "only the first call revokes")
	})
}
