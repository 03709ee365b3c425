package table_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

func TestARowIsHiddenAfterDowntimeButNotDeletedByTheClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		cluster := kvtest.New(t, 1)
		users := newUsers()
		byEmail := table.UniqueIndex(users, "email", email)
		for key, ttl := range map[string]time.Duration{"ann": time.Minute, "bob": time.Minute, "cy": time.Hour} {
			require.NoError(t,
				users.On(cluster.Store(0)).PutWith(ctx, key, user{Email: key}, table.PutOptions{TTL: ttl}))
		}
		cluster.Stop(0)
		time.Sleep(time.Minute)
		cluster.Restart(0)
		store := cluster.Store(cluster.Leader())

		on := users.On(store)
		_, err := on.Get(ctx, "ann")
		require.ErrorIs(t, err, kv.ErrNotFound)
		for _, query := range []table.Query[string, string, user]{users.Query(), byEmail.Query()} {
			first, err := query.First(ctx, store)
			require.NoError(t, err)
			require.Equal(t, "cy", first.Key)
			count, err := query.Count(ctx, store)
			require.NoError(t, err)
			require.Equal(t, 1, count)
		}
		cache := users.Mirror(ctx, store)
		defer cache.Close()
		_, err = cache.Get(ctx, "ann")
		require.ErrorIs(t, err, kv.ErrNotFound)
		for batch, err := range users.Watch(ctx, store, table.WatchOptions{Initial: true}) {
			require.NoError(t, err)
			require.Len(t, batch.Events, 1)
			break
		}
		require.Len(t, dump(t, store, "users/row/"), 3, "to the store, a clock that jumps looks the same")

		require.ErrorIs(t, on.Create(ctx, "cy", user{}), table.ErrExists)
		require.NoError(t, on.Create(ctx, "bob", user{Email: "ann"}))
		requireDuplicate(t, on.Put(ctx, "ann", user{Email: "ann"}), "ann", "bob")
		time.Sleep(time.Minute + time.Second)
		require.Len(t, dump(t, store, "users/row/"), 2)
		require.NoError(t, on.Create(ctx, "ann", user{}))
		require.NoError(t, byEmail.Verify(ctx, store))
	})
}

func TestABuildFindsADuplicateOfAnExpiredRowsValue(t *testing.T) {
	for name, pending := range map[string]bool{"first build": false, "pending rows": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx := t.Context()
				cluster := kvtest.New(t, 1)
				users, outdated := newUsers(), newUsers()
				byEmail := table.UniqueIndex(users, "email", email)
				same := user{Email: "same"}
				require.NoError(t,
					outdated.On(cluster.Store(0)).PutWith(ctx, "ann", same, table.PutOptions{TTL: time.Minute}))
				if pending {
					require.NoError(t, byEmail.Build(ctx, cluster.Store(0)))
				}
				cluster.Stop(0)
				time.Sleep(time.Minute)
				cluster.Restart(0)
				store := cluster.Store(cluster.Leader())

				require.NoError(t, outdated.On(store).Put(ctx, "bob", same))
				require.NoError(t, outdated.On(store).Put(ctx, "cy", same))
				requireDuplicate(t, byEmail.Build(ctx, store), "cy", "bob")
			})
		})
	}
}

func TestAPutFindsTheValueThatItsCallbackTookFromAnExpiredRow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		cluster := kvtest.New(t, 1)
		users := newUsers()
		var inner func()
		byEmail := table.UniqueIndex(users, "email", func(u user) string {
			if u.City == "outer" && inner != nil {
				inner()
			}
			return u.Email
		})
		same := user{Email: "same"}
		require.NoError(t, users.On(cluster.Store(0)).PutWith(ctx, "ann", same, table.PutOptions{TTL: time.Minute}))
		cluster.Stop(0)
		time.Sleep(time.Minute)
		cluster.Restart(0)
		store := cluster.Store(cluster.Leader())

		var refusal error
		require.NoError(t, kv.Update(ctx, store, func(tx *kv.Tx) error {
			inner = func() { users.Put(tx, "bob", same) }
			refusal = users.Create(tx, "cy", user{Email: "same", City: "outer"})
			return nil
		}))
		requireDuplicate(t, refusal, "cy", "bob")
		require.NoError(t, byEmail.Verify(ctx, store))
	})
}

func TestBusyWritersShareLeases(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		users := newUsers()
		on := users.On(store)
		put := func(i int) kv.LeaseID {
			require.NoError(t, on.PutWith(ctx, fmt.Sprint(i), user{}, table.PutOptions{TTL: 10 * time.Second}))
			item, err := store.Get(ctx, fmt.Append(nil, "users/row/", i))
			require.NoError(t, err)
			return item.Lease
		}
		leases := map[kv.LeaseID]bool{}
		for i := range 100 {
			leases[put(i)] = true
		}
		require.Less(t, len(leases), 40)
		require.NoError(t, on.Delete(ctx, "98"))
		require.NoError(t, on.PutWith(ctx, "99", user{}, table.PutOptions{RemoveTTL: true}))
		require.Len(t, keysOf(t, users.Query().Rows(ctx, store)), 99, "the other rows keep their lease")

		require.NoError(t, store.Revoke(ctx, put(100)))
		for i := range 50 {
			put(i)
		}
		time.Sleep(10*time.Second - time.Millisecond)
		require.Contains(t, keysOf(t, users.Query().Rows(ctx, store)), "49")
		time.Sleep(time.Millisecond)
		require.Equal(t, []string{"99"}, keysOf(t, users.Query().Rows(ctx, store)))
		time.Sleep(time.Second)
		require.Len(t, dump(t, store, "users/"), 2, "the catalog and the row without a TTL")
	})
}
