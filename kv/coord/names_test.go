package coord_test

import (
	"context"
	"fmt"
	"iter"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func put(ctx context.Context, t *testing.T, store coord.Store, key string, lease model.LeaseID) model.Revision {
	t.Helper()
	revision, err := store.PutWith(ctx, b(key), b("data"), model.PutOptions{Lease: lease})
	require.NoError(t, err)
	return revision
}

func tryLock(ctx context.Context, t *testing.T, m *coord.Mutex) bool {
	t.Helper()
	_, locked, err := m.TryLock(ctx)
	require.NoError(t, err)
	return locked
}

// clutter fills the prefix "lock/" with other locks and with data, some of which looks like a waiter.
func clutter(ctx context.Context, t *testing.T, store coord.Store) {
	owner, other := newSession(ctx, t, store), newSession(ctx, t, store)
	id := uint64(owner.ID())
	for _, name := range []string{"lock/", "lock/7", "lock/0000000000000007", fmt.Sprintf("lock/%016x-1", id)} {
		require.True(t, tryLock(ctx, t, coord.NewMutex(owner, name)), name)
	}
	for _, suffix := range []string{"", "x", "7", "0000000000000007", "0000000000000007-1", "0000000000000000-1"} {
		put(ctx, t, store, "lock/"+suffix, 0)
		put(ctx, t, store, "lock/"+suffix+"0", owner.ID())
	}
	put(ctx, t, store, fmt.Sprintf("lock/%016x-a", id), 0)
	put(ctx, t, store, fmt.Sprintf("lock/%016x-b", id), other.ID())
	put(ctx, t, store, fmt.Sprintf("lock/%016x-config", id), owner.ID())
}

func TestALockIgnoresOtherKeysBelowItsName(t *testing.T) {
	onEveryStore(t, func(ctx context.Context, t *testing.T, store coord.Store) {
		clutter(ctx, t, store)
		first := coord.NewMutex(newSession(ctx, t, store), "lock")
		second := coord.NewMutex(newSession(ctx, t, store), "lock")
		require.True(t, tryLock(ctx, t, first))
		require.False(t, tryLock(ctx, t, second))
		locked := make(chan error)
		go func() { _, err := second.Lock(ctx); locked <- err }()
		require.NoError(t, first.Unlock(ctx))
		require.NoError(t, <-locked)
	})
}

func TestAnElectionIgnoresOtherKeysBelowItsName(t *testing.T) {
	onEveryStore(t, func(ctx context.Context, t *testing.T, store coord.Store) {
		clutter(ctx, t, store)
		election := coord.NewElection(newSession(ctx, t, store), "lock")
		_, ok, err := election.Leader(ctx)
		require.NoError(t, err)
		require.False(t, ok, "data was taken for a leader")

		seen := make(chan coord.Leader)
		go func() {
			defer close(seen)
			for leader, err := range election.Observe(ctx) {
				if seen <- leader; err != nil || string(leader.Value) == "two" {
					return
				}
			}
		}()
		for _, value := range []string{"one", "two"} {
			leads, err := election.Campaign(ctx, b(value))
			require.NoError(t, err)
			require.Equal(t, coord.Leader{Value: b(value), Token: leads.Token()}, <-seen)
			require.NoError(t, leads.Resign(ctx))
		}
	})
}

// TestALockDoesNotTakeOverADataKey: the key that a session would use first is there already. Other
// waiters would ignore it, as it lacks the session's lease.
func TestALockDoesNotTakeOverADataKey(t *testing.T) {
	onEveryStore(t, func(ctx context.Context, t *testing.T, store coord.Store) {
		session := newSession(ctx, t, store)
		key := fmt.Sprintf("lock/%016x-1", uint64(session.ID()))
		put(ctx, t, store, key, 0)
		mutex := coord.NewMutex(session, "lock")
		require.True(t, tryLock(ctx, t, mutex))
		require.False(t, tryLock(ctx, t, coord.NewMutex(newSession(ctx, t, store), "lock")))
		require.NoError(t, mutex.Unlock(ctx))
		item, err := coord.Ceiling(ctx, store, b(key))
		require.NoError(t, err)
		require.Equal(t, "data", string(item.Value))
	})
}

// releasedWaiter is the algorithm of earlier releases and of etcd's clients: it puts a key below
// "lock/", and holds the lock when no key there is older.
type releasedWaiter struct {
	store coord.Store
	key   string
}

func (w releasedWaiter) holds(ctx context.Context, t *testing.T) bool {
	var first model.Item
	for item, err := range coord.All(ctx, w.store, model.RangeOptions{Prefix: b("lock/")}) {
		require.NoError(t, err)
		if first.Key == nil || item.CreateRevision < first.CreateRevision {
			first = item
		}
	}
	return string(first.Key) == w.key
}

func TestOldAndNewProgramsExcludeEachOther(t *testing.T) {
	onEveryStore(t, func(ctx context.Context, t *testing.T, store coord.Store) {
		for _, format := range []string{"lock/%016x-1", "lock/%016x-1f", "lock/%x"} {
			session := newSession(ctx, t, store)
			old := releasedWaiter{store, fmt.Sprintf(format, uint64(session.ID()))}
			mutex := coord.NewMutex(newSession(ctx, t, store), "lock")

			require.True(t, tryLock(ctx, t, mutex))
			oldToken := put(ctx, t, store, old.key, session.ID())
			require.False(t, old.holds(ctx, t), old.key)
			require.NoError(t, mutex.Unlock(ctx))
			require.True(t, old.holds(ctx, t), old.key)

			require.False(t, tryLock(ctx, t, mutex), old.key)
			token := make(chan coord.Token)
			go func() { got, _ := mutex.Lock(ctx); token <- got }()
			awaitLine(ctx, t, store, 2)
			require.True(t, old.holds(ctx, t), old.key)
			require.NoError(t, session.Close(ctx))
			require.Greater(t, <-token, oldToken)
			require.NoError(t, mutex.Unlock(ctx))
		}
	})
}

// metered counts the items that ranges return, and tells when a watch begins.
type metered struct {
	coord.Store
	items, largest atomic.Int64
	watching       chan struct{}
}

func (m *metered) Range(ctx context.Context, opts model.RangeOptions) (model.RangeResult, error) {
	r, err := m.Store.Range(ctx, opts)
	m.items.Add(int64(len(r.Items)))
	m.largest.Store(max(m.largest.Load(), int64(len(r.Items))))
	return r, err
}

func (m *metered) Watch(ctx context.Context, opts model.WatchOptions) iter.Seq2[model.WatchBatch, error] {
	m.watching <- struct{}{}
	return m.Store.Watch(ctx, opts)
}

func TestALockReadsLittleOfManyOtherKeys(t *testing.T) {
	onEveryStore(t, func(ctx context.Context, t *testing.T, store coord.Store) {
		const each = 10_000
		for _, format := range []string{"lock/0/%d", "lock/user-%d", "lock/%016x"} {
			for from := 0; from < each; from += 500 {
				var ops []model.Op
				for i := range 500 {
					ops = append(ops, model.Put(fmt.Appendf(nil, format, from+i), nil))
				}
				_, err := store.Txn(ctx, model.Do(ops...))
				require.NoError(t, err)
			}
		}
		counted := &metered{Store: store}
		require.True(t, tryLock(ctx, t, coord.NewMutex(newSession(ctx, t, counted), "lock")))
		require.Less(t, counted.largest.Load(), int64(each/2), "keys are read in pages")
		require.Less(t, counted.items.Load(), int64(2*each), "ranges without a waiter are skipped")
		require.False(t, tryLock(ctx, t, coord.NewMutex(newSession(ctx, t, store), "lock")))
	})
}

func TestObserveDoesNotReadAgainForOtherKeys(t *testing.T) {
	onEveryStore(t, func(ctx context.Context, t *testing.T, store coord.Store) {
		counted := &metered{Store: store, watching: make(chan struct{}, 100)}
		election := coord.NewElection(newSession(ctx, t, counted), "lock")
		seen := make(chan coord.Leader)
		go func() {
			for leader := range election.Observe(ctx) {
				seen <- leader
				return
			}
		}()
		<-counted.watching
		for i := range 20 {
			put(ctx, t, store, fmt.Sprintf("lock/%d", i), 0)
		}
		_, err := coord.NewElection(newSession(ctx, t, store), "lock").Campaign(ctx, b("one"))
		require.NoError(t, err)
		require.Equal(t, "one", string((<-seen).Value))
		require.Empty(t, counted.watching)
	})
}
