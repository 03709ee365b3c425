package coord_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// TestWritesOfASessionHappenOnce: whatever becomes of the answers, each number is there once.
func TestWritesOfASessionHappenOnce(t *testing.T) {
	onEveryStore(t, func(ctx context.Context, t *testing.T, store coord.Store) {
		lossy := newForgetful(t, store)
		session := newSession(ctx, t, lossy)
		const writers, each = 4, 15
		var all sync.WaitGroup
		for w := range writers {
			all.Go(func() {
				for i := range each {
					_, err := coord.PutNext(ctx, session, b("log/"), fmt.Appendf(nil, "%d/%d", w, i), model.PutOptions{})
					require.NoError(t, err)
					_, err = coord.Update(ctx, session, b("count"), func(item model.Item) ([]byte, error) {
						n, _ := strconv.Atoi(string(item.Value))
						return strconv.AppendInt(nil, int64(n+1), 10), nil
					})
					require.NoError(t, err)
				}
			})
		}
		all.Wait()
		lossy.late.Wait()
		seen := map[string]bool{}
		for item, err := range coord.All(ctx, store, model.RangeOptions{Prefix: b("log/0")}) {
			require.NoError(t, err)
			require.False(t, seen[string(item.Value)], "%s was written twice", item.Value)
			seen[string(item.Value)] = true
			require.Equal(t, fmt.Sprintf("log/%020d", len(seen)), string(item.Key), "no number is left out")
		}
		require.Len(t, seen, writers*each)
		count, err := coord.Floor(ctx, store, b("count"))
		require.NoError(t, err)
		require.Equal(t, strconv.Itoa(writers*each), string(count.Value))
	})
}

func TestOneHolderAtATime(t *testing.T) {
	onEveryStore(t, func(ctx context.Context, t *testing.T, store coord.Store) {
		var held sync.Mutex
		var last coord.Token
		var all sync.WaitGroup
		for range 6 {
			all.Go(func() {
				session := newSession(ctx, t, store)
				mutex := coord.NewMutex(session, "lock")
				for range 5 {
					token, err := mutex.Lock(ctx)
					require.NoError(t, err)
					require.True(t, held.TryLock(), "two hold the lock")
					require.Greater(t, token, last, "a token never goes back")
					last = token
					compare, err := mutex.Held()
					require.NoError(t, err)
					r, err := session.Txn(ctx, model.If(compare).Then(model.Put(b("resource"), nil)))
					require.NoError(t, err)
					require.True(t, r.Succeeded)
					held.Unlock()
					require.NoError(t, mutex.Unlock(ctx))
				}
				require.ErrorIs(t, mutex.Unlock(ctx), coord.ErrNotLocked)
			})
		}
		all.Wait()
	})
}

// TestALockPassesOnWhenItsHolderIsGone: the next in line gets it when the holder's lease has ended.
// TestALateUnlockLeavesTheNextLockAlone: what an unlock has sent may arrive when its caller has the
// lock again.
func TestALateUnlockLeavesTheNextLockAlone(t *testing.T) {
	onEveryStore(t, func(ctx context.Context, t *testing.T, store coord.Store) {
		lossy := newForgetful(t, store)
		defer lossy.late.Wait()
		var held sync.Mutex
		var all sync.WaitGroup
		for range 3 {
			all.Go(func() {
				session := newSession(ctx, t, lossy)
				for range 10 {
					mutex := coord.NewMutex(session, "lock")
					_, err := mutex.Lock(ctx)
					require.NoError(t, err)
					require.True(t, held.TryLock(), "two hold the lock")
					compare, err := mutex.Held()
					require.NoError(t, err)
					r, err := session.Txn(ctx, model.If(compare).Then(model.Put(b("resource"), nil)))
					require.NoError(t, err)
					require.True(t, r.Succeeded, "the lock was lost")
					held.Unlock()
					require.NoError(t, mutex.Unlock(ctx))
				}
			})
		}
		all.Wait()
	})
}

// TestManyLocksLeaveOneKey: this matters because a waiter reads all keys under the mutex's prefix,
// including those in the history.
func TestManyLocksLeaveOneKey(t *testing.T) {
	onEveryStore(t, func(ctx context.Context, t *testing.T, store coord.Store) {
		session := newSession(ctx, t, store)
		const locks = 10
		for range locks {
			mutex := coord.NewMutex(session, "lock")
			_, err := mutex.Lock(ctx)
			require.NoError(t, err)
			require.NoError(t, mutex.Unlock(ctx))
		}
		keys, changes := map[string]bool{}, 0
		for batch, err := range store.Watch(ctx, model.WatchOptions{Prefix: b("lock/"), Revision: 1}) {
			require.NoError(t, err)
			for _, e := range batch.Events {
				keys[string(e.Item.Key)] = true
			}
			if changes += len(batch.Events); changes == 2*locks {
				break
			}
		}
		require.Len(t, keys, 1)
	})
}

func TestALockPassesOnWhenItsHolderIsGone(t *testing.T) {
	inVirtualTime(t, func(ctx context.Context, t *testing.T, store coord.Store) {
		deaf := &unrenewed{Store: store}
		holder, err := coord.NewSession(ctx, deaf, coord.SessionOptions{TTL: time.Second})
		require.NoError(t, err)
		first := coord.NewMutex(holder, "lock")
		token, err := first.Lock(ctx)
		require.NoError(t, err)

		waiting := coord.NewMutex(newSession(ctx, t, store), "lock")
		_, locked, err := waiting.TryLock(ctx)
		require.NoError(t, err)
		require.False(t, locked)
		next, err := waiting.Lock(ctx)
		require.NoError(t, err)
		require.Greater(t, next, token)
		<-holder.Done()
		require.Error(t, holder.Err(), "the holder knows that it has lost the lock")

		compare, err := first.Held()
		require.NoError(t, err)
		r, err := store.Txn(ctx, model.If(compare).Then(model.Put(b("resource"), nil)))
		require.NoError(t, err)
		require.False(t, r.Succeeded, "nothing is written with a lock that is lost")
		_, err = holder.Put(ctx, b("resource"), nil)
		require.ErrorIs(t, err, model.ErrSessionEnded)
	})
}

// unrenewed is a store that can't be reached for renewals.
type unrenewed struct{ coord.Store }

func (unrenewed) KeepAlive(context.Context, model.LeaseID) error {
	return errors.New("no way to the store")
}

func TestElection(t *testing.T) {
	onEveryStore(t, func(ctx context.Context, t *testing.T, store coord.Store) {
		one, two := coord.NewElection(newSession(ctx, t, store), "master"), coord.NewElection(newSession(ctx, t, store), "master")
		_, ok, err := one.Leader(ctx)
		require.NoError(t, err)
		require.False(t, ok)

		observing, stop := context.WithCancel(ctx)
		defer stop()
		seen := make(chan coord.Leader, 10)
		go func() {
			defer close(seen)
			for leader, err := range coord.NewElection(newSession(ctx, t, store), "master").Observe(observing) {
				if err == nil {
					seen <- leader
				}
			}
		}()
		leads, err := one.Campaign(ctx, b("one"))
		require.NoError(t, err)
		require.Equal(t, coord.Leader{Value: b("one"), Token: leads.Token()}, <-seen)
		require.NoError(t, leads.Proclaim(ctx, b("one, ready")))
		require.Equal(t, "one, ready", string((<-seen).Value))

		elected := make(chan *coord.Leadership)
		go func() {
			next, err := two.Campaign(ctx, b("two"))
			require.NoError(t, err)
			elected <- next
		}()
		require.NoError(t, leads.Resign(ctx))
		next := <-elected
		require.Greater(t, next.Token(), leads.Token())
		require.Equal(t, "two", string((<-seen).Value))
		require.ErrorIs(t, leads.Proclaim(ctx, b("one")), model.ErrSessionEnded)
		stop()
		for range seen {
		}
	})
}

func TestAllAtOneRevision(t *testing.T) {
	onEveryStore(t, func(ctx context.Context, t *testing.T, store coord.Store) {
		session := newSession(ctx, t, store)
		for i := range 50 {
			_, err := session.Put(ctx, fmt.Appendf(nil, "k/%02d", i), make([]byte, 100))
			require.NoError(t, err)
		}
		for _, opts := range []model.RangeOptions{{Prefix: b("k/")}, {Prefix: b("k/"), Reverse: true},
			{Prefix: b("k/"), Limit: 33}, {From: b("k/10"), To: b("k/40"), KeysOnly: true}} {
			want, err := store.Range(ctx, opts)
			require.NoError(t, err)
			opts.MaxBytes = 700 // a few items a page
			var got []model.Item
			for item, err := range coord.All(ctx, store, opts) {
				require.NoError(t, err)
				got = append(got, item)
				if len(got) == 5 { // none of this is seen
					_, err := store.Txn(ctx, model.Do(model.DeletePrefix(b("k/4")), model.Put(b("k/30x"), nil)))
					require.NoError(t, err)
				}
			}
			require.Equal(t, want.Items, got)
		}
		item, err := coord.Floor(ctx, store, b("k/20x"))
		require.NoError(t, err)
		require.Equal(t, "k/20", string(item.Key))
		item, err = coord.Ceiling(ctx, store, b("k/20x"))
		require.NoError(t, err)
		require.Equal(t, "k/21", string(item.Key))
		_, err = coord.Ceiling(ctx, store, b("z"))
		require.ErrorIs(t, err, model.ErrNotFound)
	})
}
