package table_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// loadOld stores rows whose keys and prices count from 1000.
func loadOld(t *testing.T, db kv.DB, count int) {
	rows := map[string]saleV1{}
	for i := 1000; i < 1000+count; i++ {
		rows[fmt.Sprint(i)] = saleV1{i}
	}
	_, err := oldSales().On(db).Load(t.Context(), maps.All(rows), table.BulkOptions{})
	require.NoError(t, err)
}

func TestContendingUpdatesDoNotBlockTheMigrationThatTheyWaitFor(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		const writers = 12
		loadOld(t, db, 600)
		s := newSales()
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		var callers sync.WaitGroup
		for range writers {
			callers.Go(func() {
				assert.NoError(t, kv.Update(ctx, db, func(tx *kv.Tx) error {
					row, err := s.Get(tx, "1599")
					if err != nil {
						return err
					}
					row.Price++
					s.Put(tx, "1599", row)
					_, err = s.Query().FirstIn(tx)
					return err
				}))
			})
		}
		callers.Wait()
		row, err := s.On(db).Get(ctx, "1599")
		require.NoError(t, err)
		require.Equal(t, saleV2{1599 + writers, 15990}, row)
	})
}

func TestAPutCannotTakeAUniqueValueThatAPendingMigrationAssigns(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		createOld(t, db, map[string]int{"a": 1, "b": 2})
		s := newSales()
		require.ErrorIs(t, s.On(db).Put(ctx, "taken", saleV2{1, 20}), table.ErrDuplicate)
		require.NoError(t, table.Prepare(ctx, db, s))
	})
}

func TestAPutReplacesTheRowAtWhichAMigrationHasStopped(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		createOld(t, db, map[string]int{"a": 1, "bad": -1})
		require.NoError(t, newSales().On(db).Put(ctx, "bad", saleV2{2, 21}))
		requireTotals(t, db, map[string]int{"a": 10, "bad": 21})
	})
}

func TestAPutWaitsForAConversion(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		old, _ := parcels[string](nil, 1)
		require.NoError(t, old.On(db).Put(ctx, 1, parcel[string]{Zip: "abc"}))
		retyped, _ := parcels[int](nil, 1)
		table.Convert(retyped, "zip", func(_ int, p parcel[string]) (parcel[int], error) {
			return parcel[int]{Zip: len(p.Zip)}, nil
		})
		_, err := retyped.On(db).Load(ctx, slices.All([]parcel[int]{{Zip: 7}}), table.BulkOptions{})
		require.NoError(t, err)
		converted, err := retyped.On(db).Get(ctx, 1)
		require.NoError(t, err)
		require.Equal(t, 3, converted.Zip)

		createOld(t, db, map[string]int{"old": 1})
		scaled := table.Convert(oldSales(), "cents", func(_ string, row saleV1) (saleV1, error) {
			return saleV1{100 * row.Price}, nil
		}).On(db)
		require.NoError(t, scaled.Put(ctx, "new", saleV1{100}))
		for _, key := range []string{"old", "new"} {
			row, err := scaled.Get(ctx, key)
			require.NoError(t, err)
			require.Equal(t, 100, row.Price, key)
		}
	})
}

func TestAMigrationThatQueriesItsOwnTableFails(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		createOld(t, store, map[string]int{"a": 1})
		ctx, cancel := context.WithTimeout(ctx, time.Hour)
		defer cancel()
		s := table.New[string, saleV2]("sales")
		s.Migrate("count", func(_ string, row *saleV2) (err error) {
			row.Total, err = s.Query().Count(ctx, store)
			return err
		})
		require.ErrorContains(t, table.Prepare(ctx, store, s), "must not query its own table")
		_, err := s.On(store).Get(ctx, "a")
		require.ErrorContains(t, err, "must not query its own table")
	})
}

func TestAMigrationBringsBackNoTableThatWasDropped(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		drop := func() error { return oldSales().Drop(ctx, store, table.BulkOptions{}) }
		loadOld(t, store, 5)
		count, err := newSales().Query().Count(ctx, &interposed{store, "sales/row/", drop})
		require.NoError(t, err)
		require.Zero(t, count)
		time.Sleep(time.Second)
		require.Empty(t, dump(t, store, "sales/"), "during the pass")

		beginRollout(t, store)
		s := newSales()
		dropping := &interposed{DB: store, prefix: "sales/row/"}
		require.NoError(t, table.Prepare(ctx, dropping, s)) // A first use would also migrate in the background.
		createOld(t, store, map[string]int{"late": 2})
		dropping.before = drop
		_, err = s.On(dropping).Get(ctx, "late")
		require.ErrorIs(t, err, kv.ErrNotFound)
		time.Sleep(time.Second)
		require.Empty(t, dump(t, store, "sales/"), "during the migration of a late row")
	})
}

func TestATransactionThatFailsLeavesNoComparison(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		earlier := newUsers()
		table.Index(earlier, "city", city)
		require.NoError(t, earlier.On(store).Put(ctx, "same", user{}))
		require.NoError(t, earlier.On(store).Put(ctx, "differs", user{Email: "a@x", City: "Oslo"}))
		users := newUsers()
		changed := table.Index(users, "city", email)
		require.ErrorIs(t, kv.Update(ctx, store, func(tx *kv.Tx) error {
			users.Delete(tx, "differs")
			users.Put(tx, "new", user{})
			return assert.AnError
		}), assert.AnError)
		_, err := changed.Where("a@x").Count(ctx, store)
		require.ErrorIs(t, err, table.ErrIndexMismatch)
	})
}

func TestACallThatTimesOutSaysThatTheMigrationContinues(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		createOld(t, store, map[string]int{"a": 1})
		release := make(chan struct{})
		s := table.New[string, saleV2]("sales").Migrate("slow", func(string, *saleV2) error {
			<-release
			return nil
		})
		short, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_, err := s.Query().Count(short, store)
		close(release)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorContains(t, err, "continues in the background")
		time.Sleep(time.Second)
		migrated := currentRevision(t, store)
		_, err = s.Query().Count(ctx, store)
		require.NoError(t, err)
		require.Equal(t, migrated, currentRevision(t, store), "the migration had finished")
	})
}

func TestAPutThatTimesOutOnAConversionMayBeRetried(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		old, _ := parcels[string](nil, 1)
		require.NoError(t, old.On(store).Put(ctx, 1, parcel[string]{Zip: "abc"}))
		release := make(chan struct{})
		retyped, _ := parcels[int](nil, 1)
		table.Convert(retyped, "zip", func(_ int, p parcel[string]) (parcel[int], error) {
			<-release
			return parcel[int]{Zip: len(p.Zip)}, nil
		})
		short, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		err := retyped.On(store).Put(short, 2, parcel[int]{Zip: 7})
		close(release)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.NotErrorIs(t, err, table.ErrEncodingMismatch, "that is a permanent error")
		require.ErrorContains(t, err, "continues in the background")
		require.NoError(t, retyped.On(store).Put(ctx, 2, parcel[int]{Zip: 7}))
	})
}
