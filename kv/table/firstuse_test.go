package table_test

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// slowWrites takes a second for each write, and counts them.
type slowWrites struct {
	kv.DB
	writes atomic.Int32
}

func (db *slowWrites) Txn(ctx context.Context, txn kv.Txn) (kv.TxnResult, error) {
	if !txn.ReadOnly() {
		db.writes.Add(1)
		time.Sleep(time.Second)
	}
	return db.DB.Txn(ctx, txn)
}

func requireCount[I, K any](t *testing.T, db kv.DB, want int, query table.Query[I, K, user]) {
	t.Helper()
	count, err := query.Count(t.Context(), db)
	require.NoError(t, err)
	require.Equal(t, want, count)
}

func usersCatalog(t *testing.T, db kv.DB) string {
	return dump(t, db, "users/catalog")["users/catalog"]
}

func TestAQueryBuildsItsIndex(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		fill(t, db, 300)
		inOslo := func(name string) table.Query[string, string, user] {
			return table.Index(newUsers(), name, city).Where("Oslo")
		}
		requireCount(t, db, 300, inOslo("plain"))
		requireCount(t, db, 300, inOslo("stale").At(kv.MaxStaleness(time.Second)))

		users := newUsers()
		byCity := table.Index(users, "update", city)
		require.NoError(t, kv.Update(ctx, db, func(tx *kv.Tx) error {
			users.Put(tx, "new", user{City: "Oslo"})
			count, err := byCity.Where("Oslo").CountIn(tx)
			assert.True(t, err != nil || count == 301, count)
			return err
		}))
		require.NoError(t, byCity.Verify(ctx, db))
	})
}

func TestATransactionCanBeTheFirstUseOfManyTables(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		var indexes []*table.Secondary[string, int, user]
		for _, name := range []string{"a", "b", "c", "d", "e", "f"} {
			require.NoError(t, table.New[int, user](name).On(store).Put(ctx, 1, person(0)))
			indexes = append(indexes, table.Index(table.New[int, user](name), "city", city))
		}
		require.NoError(t, kv.Read(ctx, store, func(tx *kv.Tx) error {
			for _, byCity := range indexes {
				if _, err := byCity.Where("Oslo").FirstIn(tx); err != nil {
					return err
				}
			}
			return nil
		}))
	})
}

func TestContendingUpdatesDoNotBlockTheBuildThatTheyWaitFor(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		const writers = 12
		fill(t, db, 600)
		users := newUsers()
		byEmail := table.UniqueIndex(users, "email", email)
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		var callers sync.WaitGroup
		for range writers {
			callers.Go(func() {
				assert.NoError(t, kv.Update(ctx, db, func(tx *kv.Tx) error {
					row, err := users.Get(tx, "u00")
					if err != nil {
						return err
					}
					row.Tags = append(row.Tags, "visited")
					users.Put(tx, "u00", row)
					// This read is outside the transaction, but has its context.
					_, err = byEmail.Where("1@x").First(tx.Context(), db)
					return err
				}))
			})
		}
		callers.Wait()
		row, err := byEmail.Where("0@x").First(ctx, db)
		require.NoError(t, err)
		require.Len(t, row.Value.Tags, writers)
	})
}

func TestAGetOrAPutBeginsTheBuildAndDoesNotWait(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		fill(t, store, 2000)
		slow := &slowWrites{DB: store}
		reader, writer := newUsers(), newUsers()
		table.Index(reader, "city", city)
		table.UniqueIndex(writer, "email", email)
		began := time.Now()
		_, err := reader.On(slow).Get(ctx, "u01")
		require.NoError(t, err)
		require.Less(t, time.Since(began), time.Second)
		time.Sleep(time.Minute)
		require.Contains(t, usersCatalog(t, store), `"city":{"state":"ready"`)

		require.NoError(t, writer.On(slow).Put(ctx, "new", user{}))
		require.NotContains(t, usersCatalog(t, store), `"email":{"state":"ready"`)
		time.Sleep(time.Minute)
		require.Contains(t, usersCatalog(t, store), `"email":{"state":"ready"`)
	})
}

func TestQueriesShareABuildThatOutlastsTheirDeadlines(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		fill(t, store, 600)
		slow := &slowWrites{DB: store}
		inOslo := table.Index(newUsers(), "city", city).Where("Oslo")
		short, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
		defer cancel()
		var callers sync.WaitGroup
		for range 20 {
			callers.Go(func() {
				_, err := inOslo.Count(short, slow)
				assert.ErrorIs(t, err, context.DeadlineExceeded)
			})
		}
		callers.Wait()
		time.Sleep(time.Minute)
		require.Contains(t, usersCatalog(t, store), `"city":{"state":"ready"`)
		require.Less(t, slow.writes.Load(), int32(10))
		requireCount(t, slow, 600, inOslo)
	})
}

func TestAFailedBuildFailsOnlyItsQueriesAndIsTriedAgain(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		fill(t, store, 5)
		require.NoError(t, newUsers().On(store).Put(ctx, "twin", user{Email: "3@x"}))
		users := newUsers()
		byEmail := table.UniqueIndex(users, "email", email)
		byCity := table.Index(users, "city", city)
		requireCount(t, store, 5, byCity.Where("Oslo"))
		before := currentRevision(t, store)
		_, err := byEmail.Query().Count(ctx, store)
		require.ErrorIs(t, err, table.ErrNotBuilt)
		require.ErrorIs(t, err, table.ErrDuplicate)
		require.Equal(t, before, currentRevision(t, store), "failing again writes nothing")

		require.NoError(t, users.On(store).Delete(ctx, "twin"))
		requireCount(t, store, 5, byEmail.Query())
	})
}

func TestAPanicInABackgroundBuildIsAnError(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		fill(t, store, 1)
		_, err := table.Index(newUsers(), "tag", func(u user) string { return u.Tags[0] }).Query().Count(ctx, store)
		require.ErrorContains(t, err, "index out of range")
		exits := func(user) string {
			runtime.Goexit()
			return ""
		}
		_, err = table.Index(newUsers(), "exits", exits).Query().Count(ctx, store)
		require.ErrorContains(t, err, "Goexit")
	})
}

func TestAFirstUseBringsBackNoIndexThatWasRemoved(t *testing.T) {
	build := func(t *testing.T, db kv.DB) {
		require.NoError(t, table.Index(newUsers(), "city", city).Build(t.Context(), db))
	}
	abandon := func(t *testing.T, db kv.DB) {
		full := refuseWrite(db, "users/index/", kv.ErrQuota)
		require.ErrorIs(t, table.Index(newUsers(), "city", city).Build(t.Context(), full), kv.ErrQuota)
	}
	drop := func(ctx context.Context, db kv.DB) error { return newUsers().DropIndex(ctx, db, "city") }
	retire := func(ctx context.Context, db kv.DB) error {
		_, err := newUsers().RetireIndex("city", 1).On(db).Get(ctx, "u00")
		return err
	}
	dropUndeclared := func(ctx context.Context, db kv.DB) error {
		return table.PrepareWith(ctx, db, table.PrepareOptions{DropUndeclared: true}, newUsers())
	}
	for name, history := range map[string]struct {
		create func(*testing.T, kv.DB)
		remove func(context.Context, kv.DB) error
	}{
		"dropped": {build, drop}, "retired": {build, retire}, "undeclared": {build, dropUndeclared},
		"dropped unfinished": {abandon, drop}, "retired unfinished": {abandon, retire},
	} {
		t.Run(name, func(t *testing.T) {
			onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
				fill(t, store, 5)
				history.create(t, store)
				require.NoError(t, history.remove(ctx, store))
				time.Sleep(time.Second)

				users := newUsers()
				byCity := table.Index(users, "city", city)
				requireCount(t, store, 5, table.Index(users, "email", email).Query())
				require.NoError(t, users.On(store).Put(ctx, "new", user{}))
				_, err := byCity.Query().Count(ctx, store)
				require.ErrorIs(t, err, table.ErrNotBuilt)
				time.Sleep(time.Second)
				require.Empty(t, dump(t, store, "users/index/city/"))

				require.NoError(t, table.Prepare(ctx, store, users))
				requireCount(t, store, 6, byCity.Query())
			})
		})
	}
}

func TestAFirstUseBringsBackNoTableThatWasDropped(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		fill(t, store, 5)
		users := newUsers()
		table.Index(users, "city", city)
		dropping := &interposed{store, "users/catalog", func() error {
			return newUsers().Drop(ctx, store, table.BulkOptions{})
		}}
		_, err := users.On(dropping).Get(ctx, "u00")
		require.NoError(t, err)
		time.Sleep(time.Second)
		require.Empty(t, dump(t, store, "users/"))
	})
}

func TestAReaderWithoutTheRightToWriteGetsRowsOrAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, ctx := kvtest.New(t, 1), t.Context()
		fill(t, cluster.Store(0), 300)
		db := clientWithRules(t, cluster, "read kv:users/*")
		users := newUsers()
		inOslo := table.Index(users, "city", city).Where("Oslo")
		_, err := users.On(db).Get(ctx, "u01")
		require.NoError(t, err)
		_, err = inOslo.Count(ctx, db)
		require.ErrorIs(t, err, table.ErrNotBuilt)
		require.ErrorIs(t, err, client.ErrDenied)

		require.NoError(t, table.Index(newUsers(), "city", city).Build(ctx, cluster.Store(0)))
		requireCount(t, db, 300, inOslo)
	})
}

func TestALocalQueryBeginsTheBuildAndDoesNotWait(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		fill(t, store, 5)
		inOslo := table.Index(newUsers(), "city", city).Where("Oslo").At(kv.Local)
		_, err := inOslo.Count(ctx, store)
		require.ErrorIs(t, err, table.ErrNotBuilt)
		time.Sleep(time.Second)
		requireCount(t, store, 5, inOslo)
	})
}

func TestClosingAHostEndsAPreparationWithoutAMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := kvtest.New(t, 3)
		store := cluster.Store(0)
		fill(t, store, 5)
		time.Sleep(time.Second)
		cluster.Stop(1)
		cluster.Stop(2)
		_, err := table.Index(newUsers(), "city", city).Query().At(kv.Local).Count(t.Context(), store)
		require.ErrorIs(t, err, table.ErrNotBuilt)
		time.Sleep(time.Minute)
		// The bubble fails the test if the preparation outlasts the cluster.
	})
}
