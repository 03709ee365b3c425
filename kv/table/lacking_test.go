package table_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vmihailenco/msgpack/v5"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/table"
	"github.com/ledgerkv/ledgerkv/kv/undo"
)

// salesAfterDrop is the version whose author has deleted the declaration of the migration.
func salesAfterDrop() *table.Table[string, saleV2] { return table.New[string, saleV2]("sales") }

func salesRetired() *table.Table[string, saleV2] { return salesAfterDrop().RetireMigration("total") }

// asReleased removes the place from the record of a migration, which leaves it as release 0.12 writes it.
func asReleased(t *testing.T, db kv.DB, key string) {
	var record map[string]any
	require.NoError(t, msgpack.Unmarshal([]byte(dump(t, db, key)[key]), &record))
	require.Contains(t, record, "place")
	delete(record, "place")
	data, err := msgpack.Marshal(record)
	require.NoError(t, err)
	putRaw(t, db, key, string(data))
}

func TestALaterVersionCannotReadARowThatStillNeedsTheMigration(t *testing.T) {
	for name, declare := range map[string]func() *table.Table[string, saleV2]{
		"retired": salesRetired, "deleted": salesAfterDrop,
	} {
		t.Run(name, func(t *testing.T) {
			onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
				beginRollout(t, db)
				later := declare()
				requireUnreadable := func(key string) {
					t.Helper()
					for _, sales := range []*table.Table[string, saleV2]{later, declare()} {
						_, err := sales.On(db).Get(ctx, key)
						require.ErrorContains(t, err, "has not had the migration total; declare it with its function")
						_, err = sales.Query().From("zz").Count(ctx, db)
						require.ErrorIs(t, err, table.ErrEncodingMismatch)
						require.ErrorIs(t, kv.Update(ctx, db, func(tx *kv.Tx) error {
							_, err := sales.Get(tx, key)
							return err
						}), table.ErrEncodingMismatch)
						m := sales.Mirror(ctx, db)
						_, err = m.Get(ctx, key)
						m.Close()
						require.ErrorIs(t, err, table.ErrEncodingMismatch)
					}
				}
				require.Equal(t, 10, totalInUpdate(t, db, later, "a"))
				createOld(t, db, map[string]int{"late": 2})
				requireUnreadable("late")
				_, err := oldSales().On(db).Get(ctx, "late")
				require.NoError(t, err)

				// A first use migrates the rows that it doesn't read, too.
				_, err = newSales().On(db).Get(ctx, "a")
				require.NoError(t, err)
				time.Sleep(time.Second)
				require.Equal(t, map[string]int{"a": 10, "late": 20}, totalsOf(t, later.Query().Rows(ctx, db)))

				require.NoError(t, oldSales().On(db).Put(ctx, "a", saleV1{3}))
				requireUnreadable("a")
			})
		})
	}
}

func TestAVersionThatHasDeletedADeclarationMustSayWhatItIs(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		beginRollout(t, db)
		later := salesAfterDrop()
		const choices = `declare BeforeMigration("total") if its rows need the migration, or RetireMigration("total")`
		require.ErrorContains(t, table.Prepare(ctx, db, later), choices)
		require.ErrorContains(t, later.On(db).Put(ctx, "new", saleV2{2, 20}), choices)
		require.NoError(t, later.On(db).Put(ctx, "a", saleV2{1, 11}))
		createOld(t, db, map[string]int{"late": 3})
		require.ErrorContains(t, later.On(db).Put(ctx, "late", saleV2{3, 30}), choices)

		require.NoError(t, salesRetired().On(db).Put(ctx, "retired", saleV2{4, 40}))
		rebuilt := salesAfterDrop().BeforeMigration("total")
		require.NoError(t, table.Prepare(ctx, db, rebuilt))
		require.NoError(t, rebuilt.On(db).Put(ctx, "rebuilt", saleV2{Price: 5}))
		requireTotals(t, db, map[string]int{"a": 11, "late": 30, "retired": 40, "rebuilt": 50})
	})
}

func TestAnOldVersionStartsOnATableThatWasCreatedWithTheMigration(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		require.NoError(t, table.Prepare(ctx, store, newSales()))
		require.NoError(t, table.Prepare(ctx, store, oldSales(), salesAfterDrop()))
		createOld(t, store, map[string]int{"old": 1})
		require.ErrorIs(t, salesAfterDrop().On(store).Put(ctx, "new", saleV2{2, 20}), table.ErrEncodingMismatch)
		requireTotals(t, store, map[string]int{"old": 10})
	})
}

func TestAMigrationOfAnEarlierReleaseNeedsNoDeclarationUntilTheNext(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		beginRollout(t, db)
		asReleased(t, db, "sales/migration/total")
		later := salesAfterDrop()
		require.NoError(t, table.Prepare(ctx, db, later))
		require.NoError(t, later.On(db).Put(ctx, "new", saleV2{2, 20}))
		createOld(t, db, map[string]int{"late": 3})
		_, err := later.On(db).Get(ctx, "late")
		require.ErrorIs(t, err, table.ErrEncodingMismatch)
		requireTotals(t, db, map[string]int{"a": 10, "new": 20, "late": 30})

		double := func(_ string, row *saleV2) error {
			row.Total *= 2
			return nil
		}
		err = table.Prepare(ctx, db, salesAfterDrop().Migrate("double", double))
		require.ErrorContains(t, err, `declare RetireMigration("total"), Migrate("double", ...)`)
		next := salesRetired().Migrate("double", double)
		require.NoError(t, table.Prepare(ctx, db, next))
		require.NoError(t, later.On(db).Put(ctx, "beside", saleV2{4, 40}))
		want := map[string]int{"a": 20, "new": 40, "late": 60, "beside": 80}
		require.Equal(t, want, totalsOf(t, next.Query().Rows(ctx, db)))
	})
}

func TestAVersionThatHasRetiredAnUnfinishedMigrationIsNotOld(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		createOld(t, db, map[string]int{"a": 1, "bad": -1})
		require.ErrorContains(t, table.Prepare(ctx, db, salesRetired()), "has not had the migration total")
		require.Empty(t, dump(t, db, "sales/migration/"))
		require.ErrorIs(t, table.Prepare(ctx, db, salesWithoutIndex()), errNegativePrice)
		require.NoError(t, oldSales().On(db).Delete(ctx, "bad"))
		for _, later := range []*table.Table[string, saleV2]{salesRetired(), salesAfterDrop()} {
			_, err := later.On(db).Get(ctx, "a")
			require.ErrorIs(t, err, table.ErrEncodingMismatch)
			_, err = later.Query().Count(ctx, db)
			require.ErrorIs(t, err, table.ErrEncodingMismatch)
		}
		later := salesRetired()
		require.NoError(t, later.On(db).Put(ctx, "during", saleV2{2, 20}))
		require.Equal(t, 20, totalInUpdate(t, db, later, "during"))
		time.Sleep(time.Second) // Its pass has failed.

		require.NoError(t, table.Prepare(ctx, db, salesWithoutIndex()))
		require.NoError(t, later.On(db).Put(ctx, "after", saleV2{3, 30}))
		requireTotals(t, db, map[string]int{"a": 10, "during": 20, "after": 30})
	})
}

// The migration adds no field, so only its end tells a program that has deleted it from an old one.
func TestAnOutdatedReplicaMakesNoWriterLookOld(t *testing.T) {
	onThreeNodes(t, func(t *testing.T, ctx context.Context, cluster *kvtest.Cluster) {
		db := cluster.Store(0)
		require.NoError(t, salesAfterDrop().On(db).Put(ctx, "a", saleV2{Price: -1}))
		require.ErrorIs(t, table.Prepare(ctx, db, salesWithoutIndex()), errNegativePrice)
		behind := leaveBehind(t, cluster)
		mended := salesAfterDrop().Migrate("total", func(_ string, row *saleV2) error {
			row.Total += 10
			return nil
		})
		require.NoError(t, table.Prepare(ctx, db, mended))

		require.ErrorIs(t, salesAfterDrop().On(behind).Put(ctx, "new", saleV2{3, 30}), table.ErrEncodingMismatch)
		require.Equal(t, map[string]int{"a": 10}, totalsOf(t, mended.Query().Rows(ctx, db)))
	})
}

func TestAProgramWithoutAMigrationOutlastsItsRecord(t *testing.T) {
	for _, removal := range []string{"drop", "undo"} {
		t.Run(removal, func(t *testing.T) {
			onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
				require.NoError(t, salesAfterDrop().On(store).Put(ctx, "a", saleV2{Price: 1}))
				before := currentRevision(t, store)
				require.NoError(t, table.Prepare(ctx, store, salesWithoutIndex()))
				reverted := salesAfterDrop()
				require.Equal(t, 10, totalInUpdate(t, store, reverted, "a"))

				if removal == "drop" {
					require.NoError(t, reverted.Drop(ctx, store, table.BulkOptions{}))
				} else {
					opts := undo.Options{Prefix: []byte("sales/"), Revision: before, Overwrite: true}
					_, err := undo.Prefix(ctx, store, opts)
					require.NoError(t, err)
				}
				require.NoError(t, reverted.On(store).Put(ctx, "a", saleV2{2, 1}))
				require.Equal(t, map[string]int{"a": 1}, totalsOf(t, reverted.Query().Rows(ctx, store)))
				require.Equal(t, 1, totalInUpdate(t, store, reverted, "a"))
				for name, get := range saleGets(ctx, store) {
					row, err := get(reverted, "a")
					require.NoError(t, err, name)
					require.Equal(t, saleV2{2, 1}, row, name)
				}
				for batch, err := range reverted.Watch(ctx, store, table.WatchOptions{Initial: true}) {
					require.NoError(t, err)
					require.NoError(t, batch.Events[0].Err)
					break
				}
			})
		})
	}
}

// The program's first look finds a table that was created with the migration, and so can't show it to be old.
func TestAnOldProgramMarksItsRowsWhateverItsFirstLookHasFound(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		require.NoError(t, salesWithoutIndex().On(store).Put(ctx, "a", saleV2{1, 10}))
		old := salesAfterDrop()
		require.Equal(t, 10, totalInUpdate(t, store, old, "a"))
		require.NoError(t, old.Drop(ctx, store, table.BulkOptions{}))
		require.NoError(t, old.On(store).Put(ctx, "a", saleV2{Price: 1}))

		next := table.New[string, saleV3]("sales").
			Migrate("total", func(_ string, row *saleV3) error { return addTotal(row.Price, &row.Total) })
		require.NoError(t, table.Prepare(ctx, store, next))
		require.NoError(t, old.On(store).Put(ctx, "late", saleV2{Price: 2}))
		row, err := next.On(store).Get(ctx, "late")
		require.NoError(t, err)
		require.Equal(t, 20, row.Total)
	})
}

func TestAProgramThatWasInUseBeforeAMigrationIsOldInAnyTableThatExisted(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, busy *kv.Store) {
		idle, created := kvtest.New(t, 1).Store(0), kvtest.New(t, 1).Store(0)
		require.NoError(t, trails("").On(idle).Put(ctx, "k", ""))
		old, unused := trails(""), trails("")
		table.SetBuild(old, "never in the idle store")
		table.SetBuild(unused, "later")
		require.NoError(t, old.On(busy).Put(ctx, "k", ""))
		time.Sleep(time.Second)
		for _, store := range []*kv.Store{idle, created} {
			require.NoError(t, table.Prepare(ctx, store, trails("a")))
		}

		require.NoError(t, old.On(idle).Put(ctx, "late", ""))
		row, err := trails("a").On(idle).Get(ctx, "late")
		require.NoError(t, err)
		require.Equal(t, "a", row)
		require.ErrorIs(t, unused.On(idle).Put(ctx, "new", "a"), table.ErrEncodingMismatch)
		require.ErrorIs(t, old.On(created).Put(ctx, "new", ""), table.ErrEncodingMismatch)
	})
}
