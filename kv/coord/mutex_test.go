package coord_test

import (
	"cmp"
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestAWaiterSeesAReleaseBetweenItsReadAndItsWatch(t *testing.T) {
	for _, compacted := range []bool{false, true} {
		withStore(t, func(t *testing.T, f *fixture) {
			holder := f.locked("l")
			s, p := f.session()
			p.on("Watch", after(func() {
				require.NoError(t, holder.Unlock(f.ctx))
				if compacted {
					f.compact()
				}
			}), pass)
			start(f.ctx, coord.NewMutex(s, "l").Lock).succeeded(t)
		})
	}
}

func TestAWaiterKeepsWaitingAfterACompaction(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		holder := f.locked("l")
		s, p := f.session()
		p.on("Watch", after(f.compact), pass)
		waiter := start(f.ctx, coord.NewMutex(s, "l").Lock)
		require.False(t, waiter.returned())
		require.NoError(t, holder.Unlock(f.ctx))
		waiter.succeeded(t)
	})
}

func TestWaitersAreServedInOrderOfArrival(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		var sessions []*coord.Session
		var proxies []*proxy
		for range 4 {
			s, p := f.session()
			p.stale = true
			sessions, proxies = append(sessions, s), append(proxies, p)
		}
		// Later arrivals have lower keys.
		slices.SortFunc(sessions, func(a, b *coord.Session) int { return cmp.Compare(b.ID(), a.ID()) })
		var mutexes []*coord.Mutex
		var waiters []*call[coord.Token]
		for _, s := range sessions {
			m := coord.NewMutex(s, "l")
			mutexes, waiters = append(mutexes, m), append(waiters, start(f.ctx, m.Lock))
		}
		last := coord.Token(0)
		for i, waiter := range waiters {
			token := waiter.succeeded(t)
			require.Greater(t, token, last)
			last = token
			for _, later := range waiters[i+1:] {
				require.False(t, later.returned())
			}
			require.NoError(t, mutexes[i].Unlock(f.ctx))
		}
		for _, p := range proxies {
			require.LessOrEqual(t, p.count("Range"), 2, "a release wakes the next waiter only")
		}
	})
}

func TestAWaiterThatLeavesDoesNotPassTheLockOn(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		holder := f.locked("l")
		s, _ := f.session()
		ctx, cancel := context.WithCancel(f.ctx)
		leaving := coord.NewMutex(s, "l")
		second := start(ctx, leaving.Lock)
		third := start(f.ctx, coord.NewMutex(s, "l").Lock)
		cancel()
		second.failed(t, context.Canceled)
		require.ErrorIs(t, leaving.Unlock(f.ctx), coord.ErrNotLocked)
		require.False(t, third.returned())
		again := start(f.ctx, leaving.Lock)
		require.NoError(t, holder.Unlock(f.ctx))
		third.succeeded(t)
		require.False(t, again.returned())
	})
}

func TestAWaiterWhoseKeyWasDeletedDoesNotGetTheLock(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		f.locked("l")
		s, _ := f.session()
		waiter := start(f.ctx, coord.NewMutex(s, "l").Lock)
		_, err := f.store.Txn(f.ctx, model.Do(model.DeletePrefix([]byte("l/"))))
		require.NoError(t, err)
		waiter.failed(t, model.ErrSessionEnded)
	})
}

func TestAWaiterStopsWhenItsSessionIsLost(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		f.locked("l")
		s, p := f.session()
		waiter := start(f.ctx, coord.NewMutex(s, "l").Lock)
		p.on("KeepAlive", refuse(errDown))
		time.Sleep(ttl)
		waiter.failed(t, model.ErrSessionEnded)
		require.ErrorIs(t, waiter.err, coord.ErrLost)
	})
}

func TestAWaiterWhoseFirstWriteHangsStopsWhenItsSessionIsLost(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		s, p := f.session()
		p.on("Write", hang)
		waiter := start(f.ctx, coord.NewMutex(s, "l").Lock)
		p.on("KeepAlive", refuse(errDown))
		time.Sleep(ttl)
		waiter.failed(t, model.ErrSessionEnded)
		require.ErrorIs(t, waiter.err, coord.ErrLost)
	})
}

func TestAFailedWaitLeavesNoKey(t *testing.T) {
	for _, method := range []string{"Range", "Watch"} {
		withStore(t, func(t *testing.T, f *fixture) {
			f.locked("l")
			s, p := f.session()
			p.on(method, refuse(errDown))
			start(f.ctx, coord.NewMutex(s, "l").Lock).failed(t, errDown)
			require.Len(t, f.items("l/"), 1)
		})
	}
}

func TestALockIsReleasedWithItsSession(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		s, _ := f.session()
		m := coord.NewMutex(s, "l")
		token := start(f.ctx, m.Lock).succeeded(t)
		require.Equal(t, f.items("l/")[0].CreateRevision, token)
		held, err := m.Held()
		require.NoError(t, err)
		require.True(t, f.holds(held))
		other, _ := f.session()
		waiter := start(f.ctx, coord.NewMutex(other, "l").Lock)
		require.NoError(t, s.Close(f.ctx))
		waiter.succeeded(t)
		require.False(t, f.holds(held))
	})
}

func TestALateUnlockOrFenceDoesNotAffectTheNextLock(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		s, p := f.session()
		m := coord.NewMutex(s, "l")
		start(f.ctx, m.Lock).succeeded(t)
		key := f.items("l/")[0].Key
		old, err := m.Held()
		require.NoError(t, err)
		var deliver func()
		p.on("Write", keepInFlight(&deliver), pass)
		require.NoError(t, m.Unlock(f.ctx))
		_, err = m.Held()
		require.ErrorIs(t, err, coord.ErrNotLocked)

		start(f.ctx, m.Lock).succeeded(t)
		deliver()
		require.Len(t, f.items("l/"), 1)
		require.Equal(t, key, f.items("l/")[0].Key, "the key is reused")
		require.False(t, f.holds(old))
	})
}

func TestAFailedUnlockCanBeRepeated(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		s, p := f.session()
		m := coord.NewMutex(s, "l")
		start(f.ctx, m.Lock).succeeded(t)
		p.on("Write", refuse(errRefused))
		require.ErrorIs(t, m.Unlock(f.ctx), errRefused)
		p.on("Write", pass)
		waiter := start(f.ctx, coord.NewMutex(s, "l").Lock)
		require.False(t, waiter.returned())
		require.NoError(t, m.Unlock(f.ctx))
		waiter.succeeded(t)
		require.ErrorIs(t, m.Unlock(f.ctx), coord.ErrNotLocked)
	})
}

func TestAnAbandonedKeyIsDeletedWhenTheStoreIsBack(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		f.locked("l")
		s, p := f.session()
		ctx, cancel := context.WithCancel(f.ctx)
		waiter := start(ctx, coord.NewMutex(s, "l").Lock)
		p.on("Write", refuse(errDown))
		cancel()
		time.Sleep(2 * time.Second)
		waiter.failed(t, context.Canceled)
		p.on("Write", pass)
		time.Sleep(2 * time.Second)
		require.Len(t, f.items("l/"), 1)
	})
}

func TestALateDeleteOfAnAbandonedKeyDoesNotAffectTheNextLock(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		holder := f.locked("l")
		s, p := f.session()
		m := coord.NewMutex(s, "l")
		var deliver func()
		p.on("Write", pass, keepInFlight(&deliver), pass)
		_, locked, err := m.TryLock(f.ctx)
		require.NoError(t, err)
		require.False(t, locked)
		require.NoError(t, holder.Unlock(f.ctx))
		start(f.ctx, m.Lock).succeeded(t)
		deliver()
		require.Len(t, f.items("l/"), 1)
	})
}

func TestALockRequestWithAnUnknownOutcomeLeavesNoKey(t *testing.T) {
	for _, early := range []bool{true, false} {
		withStore(t, func(t *testing.T, f *fixture) {
			s, p := f.session()
			var deliver func()
			p.on("Write", keepInFlight(&deliver), hang, refuse(errDown), pass)
			ctx, cancel := context.WithTimeout(f.ctx, 50*time.Millisecond)
			defer cancel()
			waiter := start(ctx, coord.NewMutex(s, "l").Lock)
			if early {
				deliver()
			}
			waiter.failed(t, context.DeadlineExceeded)
			time.Sleep(time.Second)
			deliver()
			require.Empty(t, f.items("l/"))
		})
	}
}

func TestALockWhoseAnswerWasLostHasItsToken(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		s, p := f.session()
		p.on("Write", loseAnswer, after(func() { f.put("other", "") }))
		token := start(f.ctx, coord.NewMutex(s, "l").Lock).succeeded(t)
		require.Len(t, f.items("l/"), 1)
		require.Equal(t, f.items("l/")[0].CreateRevision, token)
	})
}

func TestTryLock(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		holder := f.locked("l")
		f.locked("k")
		f.locked("lx")
		s, p := f.session()
		p.stale = true
		m := coord.NewMutex(s, "l")
		try := func(wantLocked bool, wantErr error) coord.Token {
			t.Helper()
			token, locked, err := m.TryLock(f.ctx)
			require.ErrorIs(t, err, wantErr)
			require.Equal(t, wantLocked, locked)
			return token
		}
		try(false, nil)
		require.NoError(t, holder.Unlock(f.ctx))
		for _, method := range []string{"Write", "Range"} {
			p.on(method, refuse(errDown), pass)
			try(false, errDown)
			require.Empty(t, f.items("l/"))
		}
		token := try(true, nil)
		require.Equal(t, f.items("l/")[0].CreateRevision, token)

		try(false, nil)
		again := start(f.ctx, m.Lock)
		require.True(t, again.returned())
		require.Error(t, again.err, "a mutex is not reentrant")
		require.NoError(t, m.Unlock(f.ctx))
		require.Empty(t, f.items("l/"))
	})
}

func TestASessionOutlastsItsWindowOfWrites(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		s, p := f.session()
		m := coord.NewMutex(s, "l")
		p.on("Write", hang, pass)
		ctx, cancel := context.WithTimeout(f.ctx, time.Millisecond)
		defer cancel()
		start(ctx, m.Lock).failed(t, context.DeadlineExceeded)
		start(f.ctx, m.Lock).succeeded(t)
		for range kvlimit.MaxSessionWrites {
			_, err := s.Put(f.ctx, []byte("k"), nil)
			require.NoError(t, err, "the lock requests are no longer under way")
		}
	})
}

func TestTryLockFailsIfItsKeyIsDeletedMeanwhile(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		s, p := f.session()
		p.on("Range", after(func() { require.NoError(t, f.store.Revoke(f.ctx, s.ID())) }), pass)
		_, locked, _ := coord.NewMutex(s, "l").TryLock(f.ctx)
		require.False(t, locked)
	})
}

func TestAWaiterProceedsWhenTheKeyAheadBecomesData(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		f.locked("l")
		key := f.items("l/")[0].Key
		s, _ := f.session()
		waiter := start(f.ctx, coord.NewMutex(s, "l").Lock)
		f.put(string(key), "no longer bound to a lease")
		waiter.succeeded(t)
	})
}
