package table_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// parcel is a row in which one field has the type T, at the top and inside a list.
type parcel[T any] struct {
	City  string
	Zip   T
	Stops []struct{ Zip T }
}

// parcels declares one version of a table. Versions with different numbers have different indexes.
func parcels[T any](codec table.Codec, version int) (
	*table.Table[int, parcel[T]], *table.Secondary[string, int, parcel[T]],
) {
	t := table.NewWith[int, parcel[T]]("parcels", table.Options{Codec: codec})
	return t, table.Index(t, "city", func(p parcel[T]) string { return p.City }).Version(version)
}

func onEachCodec(t *testing.T, test func(t *testing.T, ctx context.Context, store *kv.Store, codec table.Codec)) {
	for name, codec := range map[string]table.Codec{"msgpack": nil, "json": table.JSON{}} {
		t.Run(name, func(t *testing.T) {
			onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) { test(t, ctx, store, codec) })
		})
	}
}

func TestAVersionThatCannotReadTheRowsIsRefused(t *testing.T) {
	onEachCodec(t, func(t *testing.T, ctx context.Context, store *kv.Store, codec table.Codec) {
		old, _ := parcels[*int](codec, 1)
		for i := range 200 {
			require.NoError(t, old.On(store).Put(ctx, i, parcel[*int]{}))
		}
		require.NoError(t, old.On(store).Put(ctx, 200, parcel[*int]{Stops: []struct{ Zip *int }{{new(7)}}}))
		before := dump(t, store, "parcels/")

		next, _ := parcels[*string](codec, 2)
		err := table.Prepare(ctx, store, next)
		require.ErrorIs(t, err, table.ErrEncodingMismatch)
		require.ErrorContains(t, err, "field Stops[].Zip is a string here and a number in the store")
		require.ErrorIs(t, next.On(store).Put(ctx, 1, parcel[*string]{}), table.ErrEncodingMismatch)
		require.Equal(t, before, dump(t, store, "parcels/"))

		require.NoError(t, old.On(store).Delete(ctx, 200))
		require.NoError(t, table.Prepare(ctx, store, next), "no row has the field now")
		require.NoError(t, next.On(store).Put(ctx, 1, parcel[*string]{Zip: new("x")}))
		require.NoError(t, table.Prepare(ctx, store, old), "a rollback")
	})
}

func TestAVersionThatCannotReadAPendingRowDoesNotMissIt(t *testing.T) {
	onEachCodec(t, func(t *testing.T, ctx context.Context, store *kv.Store, codec table.Codec) {
		old, _ := parcels[string](codec, 1)
		require.NoError(t, table.Prepare(ctx, store, old))
		withoutIndex := table.NewWith[int, parcel[string]]("parcels", table.Options{Codec: codec})
		require.NoError(t, withoutIndex.On(store).Put(ctx, 1, parcel[string]{City: "Bern", Zip: "CH-3000"}))

		_, byCity := parcels[int](codec, 1)
		_, err := byCity.Where("Bern").First(ctx, store)
		require.ErrorIs(t, err, table.ErrEncodingMismatch)
		require.ErrorContains(t, err, "field Zip is a number here and a string in the store")
		_, err = byCity.Where("Bern").Count(ctx, store)
		require.ErrorIs(t, err, table.ErrEncodingMismatch)
	})
}

func TestAHarmlessChangeOfKindIsNotBlamedForAPendingRow(t *testing.T) {
	type row[N, T any] struct {
		Number N
		Unset  *T
	}
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		old := table.New[int, row[float64, int]]("rows")
		table.Index(old, "all", func(row[float64, int]) string { return "all" })
		require.NoError(t, old.On(store).Put(ctx, 1, row[float64, int]{Number: 1}))
		withoutIndex := table.New[int, row[float64, int]]("rows")
		require.NoError(t, withoutIndex.On(store).Put(ctx, 2, row[float64, int]{Number: 2.5}))

		reader := table.New[int, row[int, string]]("rows")
		all := table.Index(reader, "all", func(row[int, string]) string { return "all" })
		count, err := all.Where("all").Count(ctx, store)
		require.NoError(t, err)
		require.Equal(t, 1, count)
	})
}

func TestATableWithoutRecordedKindsIsJudgedByItsFirstRows(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		old, _ := parcels[int](nil, 1)
		require.NoError(t, old.On(store).Put(ctx, 1, parcel[int]{Zip: 7}))
		_, err := store.Delete(ctx, []byte("parcels/catalog"))
		require.NoError(t, err)
		next, _ := parcels[string](nil, 2)
		require.ErrorIs(t, table.Prepare(ctx, store, next), table.ErrEncodingMismatch)
		require.NoError(t, table.Prepare(ctx, store, old))
	})
}

func TestAVersionAdmittedWithoutRecordedKindsDoesNotLockOutTheWriterOfTheRows(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		old, _ := parcels[*int](nil, 1)
		require.NoError(t, old.On(store).Put(ctx, 1, parcel[*int]{}))
		require.NoError(t, old.On(store).Put(ctx, 2, parcel[*int]{Zip: new(7)}))
		_, err := store.Delete(ctx, []byte("parcels/catalog"))
		require.NoError(t, err)
		next, _ := parcels[*string](nil, 1)
		require.NoError(t, next.On(store).Put(ctx, 3, parcel[*string]{Zip: new("x")}))
		require.NoError(t, old.On(store).Put(ctx, 4, parcel[*int]{Zip: new(8)}))
	})
}

func TestARowThatDoesNotFitIsAnErrorOnlyForThatRow(t *testing.T) {
	onEachCodec(t, func(t *testing.T, ctx context.Context, store *kv.Store, codec table.Codec) {
		old, byCity := parcels[int](codec, 1)
		next, _ := parcels[float64](codec, 2)
		require.NoError(t, table.Prepare(ctx, store, old, next))
		for key, zip := range []float64{12.5, 12, -3} {
			require.NoError(t, next.On(store).Put(ctx, key, parcel[float64]{City: "Bern", Zip: zip}))
		}
		check := func() {
			require.NoError(t, table.Prepare(ctx, store, old))
			first, err := byCity.Where("Bern").First(ctx, store)
			require.NoError(t, err)
			require.Equal(t, 12, first.Value.Zip)
			_, err = byCity.Where("Oslo").First(ctx, store)
			require.ErrorIs(t, err, kv.ErrNotFound)
			count, err := byCity.Where("Bern").Count(ctx, store)
			require.NoError(t, err)
			require.Equal(t, 2, count)

			rows, cursor, err := byCity.Query().Page(ctx, store, 2)
			require.Len(t, rows, 2)
			require.Equal(t, -3, rows[1].Value.Zip)
			require.Empty(t, cursor)
			var bad *table.DecodeError
			require.ErrorAs(t, err, &bad)
			require.Equal(t, 0, bad.Key)
			count, err = byCity.Query().Count(ctx, store)
			require.ErrorAs(t, err, &bad)
			require.Equal(t, 2, count)
		}
		check()
		require.NoError(t, table.Prepare(ctx, store, next.RetireIndex("city", 1)))
		_, err := byCity.Query().First(ctx, store)
		require.ErrorIs(t, err, table.ErrNotBuilt)
		check()
		require.NoError(t, old.On(store).Delete(ctx, 0))
		require.NoError(t, byCity.Verify(ctx, store))
	})
}

func TestARestartSparesTheIndexesOfANewerVersion(t *testing.T) {
	for _, undeclared := range []bool{false, true} {
		onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
			first, firstIndex := parcels[int](nil, 1)
			require.NoError(t, first.On(store).Put(ctx, 1, parcel[int]{}))
			second, _ := parcels[int](nil, 2)
			if !undeclared {
				second.RetireIndex("city", 1)
			}
			opts := table.PrepareOptions{DropUndeclared: undeclared}
			require.NoError(t, table.PrepareWith(ctx, store, opts, second))
			third, thirdIndex := parcels[int](nil, 3)
			require.NoError(t, table.Prepare(ctx, store, third))
			require.NoError(t, table.PrepareWith(ctx, store, opts, second))

			require.NoError(t, thirdIndex.Verify(ctx, store))
			require.ErrorIs(t, firstIndex.Verify(ctx, store), table.ErrNotBuilt)
			require.Empty(t, dump(t, store, "parcels/index/city/"))
		})
	}
}

// invalidateParcels leaves the indexes as a restore or an undo does.
func invalidateParcels(t *testing.T, store *kv.Store) {
	c, err := tablecatalog.Parse([]byte(dump(t, store, "parcels/catalog")["parcels/catalog"]))
	require.NoError(t, err)
	for name, x := range c.Indexes {
		c.Indexes[name] = tablecatalog.Index{State: tablecatalog.Unbuilt, Generation: x.Generation, Rebuild: true}
	}
	_, err = store.Put(t.Context(), []byte("parcels/catalog"), c.Marshal())
	require.NoError(t, err)
}

func TestABadRowDoesNotFailTheQueryThatRebuildsAnIndex(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		old, byCity := parcels[int](nil, 1)
		next, _ := parcels[float64](nil, 1)
		require.NoError(t, next.On(store).Put(ctx, 1, parcel[float64]{City: "Bern", Zip: 12.5}))
		require.NoError(t, old.On(store).Put(ctx, 2, parcel[int]{City: "Bern"}))
		invalidateParcels(t, store)
		row, err := byCity.Where("Bern").First(ctx, store)
		require.NoError(t, err)
		require.Equal(t, 2, row.Key)
	})
}

func TestARestartSparesANewerIndexThatARestoreHasInvalidated(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		old, _ := parcels[int](nil, 1)
		opts := table.PrepareOptions{DropUndeclared: true}
		require.NoError(t, table.PrepareWith(ctx, store, opts, old))
		require.NoError(t, old.On(store).Put(ctx, 1, parcel[int]{City: "Bern"}))
		next, byCity := parcels[int](nil, 2)
		require.NoError(t, table.Prepare(ctx, store, next))

		invalidateParcels(t, store)
		require.NoError(t, table.PrepareWith(ctx, store, opts, old))
		_, err := byCity.Where("Bern").First(ctx, store)
		require.NoError(t, err)
	})
}

func TestAChangeFromStringToBytesIsRefusedOnlyIfRowsBecomeUnreadable(t *testing.T) {
	onEachCodec(t, func(t *testing.T, ctx context.Context, store *kv.Store, codec table.Codec) {
		old, _ := parcels[string](codec, 1)
		require.NoError(t, old.On(store).Put(ctx, 1, parcel[string]{Zip: "CH-3000"}))
		next, _ := parcels[[]byte](codec, 1)
		err := table.Prepare(ctx, store, next)
		if codec != nil {
			require.ErrorIs(t, err, table.ErrEncodingMismatch)
			return
		}
		require.NoError(t, err)
		row, err := next.On(store).Get(ctx, 1)
		require.NoError(t, err)
		require.Equal(t, "CH-3000", string(row.Zip))
	})
}

func TestConvertChangesATypeDeletesRowsAndErasesFields(t *testing.T) {
	type withPassword struct {
		City, Password string
		Zip            int
	}
	onEachCodec(t, func(t *testing.T, ctx context.Context, store *kv.Store, codec table.Codec) {
		old := table.NewWith[int, withPassword]("parcels", table.Options{Codec: codec})
		require.NoError(t, kv.Update(ctx, store, func(tx *kv.Tx) error {
			for i := range 300 {
				old.Put(tx, i, withPassword{"Bern", "hunter2", i})
			}
			return nil
		}))
		next, byCity := parcels[string](codec, 1)
		failAt := -1
		table.Convert(next, "zip", func(key int, p withPassword) (parcel[string], error) {
			switch key {
			case 0:
				return parcel[string]{}, table.ErrDeleteRow
			case failAt:
				return parcel[string]{}, context.Canceled
			}
			return parcel[string]{City: p.City, Zip: fmt.Sprint(p.Zip)}, nil
		})
		failAt = 280
		require.ErrorIs(t, next.On(store).Put(ctx, 1, parcel[string]{}), table.ErrEncodingMismatch)
		failAt = -1
		afterFirstBatch := table.PrepareOptions{Progress: func(string, int) { failAt = 280 }}
		require.ErrorIs(t, table.PrepareWith(ctx, store, afterFirstBatch, next), context.Canceled)
		require.ErrorIs(t, old.On(store).Put(ctx, 1, withPassword{}), table.ErrEncodingMismatch)
		require.ErrorIs(t, next.On(store).Put(ctx, 290, parcel[string]{}), table.ErrEncodingMismatch)
		undeclared, _ := parcels[string](codec, 1)
		require.NoError(t, undeclared.BeforeMigration("zip").On(store).Put(ctx, 290, parcel[string]{Zip: "new"}))
		failAt = -1
		require.NoError(t, table.Prepare(ctx, store, next))

		require.NoError(t, byCity.Verify(ctx, store))
		rows := dump(t, store, "parcels/row/")
		require.Len(t, rows, 299)
		require.False(t, strings.Contains(fmt.Sprint(rows), "hunter2"))
		for key, zip := range map[int]string{1: "1", 290: "new", 299: "299"} {
			row, err := next.On(store).Get(ctx, key)
			require.NoError(t, err)
			require.Equal(t, zip, row.Zip)
		}
	})
}

func TestTwoPendingConversionsAreRefused(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		type renamed struct{ Town string }
		next := table.New[string, renamed]("users")
		for _, name := range []string{"first", "second"} {
			table.Convert(next, name, func(_ string, u user) (renamed, error) { return renamed{u.City}, nil })
		}
		require.NoError(t, newUsers().On(store).Put(ctx, "ann", user{City: "Bern"}))
		before := dump(t, store, "users/")
		require.ErrorContains(t, table.Prepare(ctx, store, next), "first must finish before the conversion second")
		require.Equal(t, before, dump(t, store, "users/"))

		require.NoError(t, newUsers().On(store).Delete(ctx, "ann"))
		require.NoError(t, table.Prepare(ctx, store, next), "a new store has nothing to convert")
	})
}

func TestARowWrittenToAnEmptyTableBeforePrepareIsNotMigrated(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		prices := table.New[string, int]("prices").Migrate("cents", func(_ string, price *int) error {
			*price *= 100
			return nil
		})
		require.NoError(t, prices.On(db).Put(ctx, "tea", 500))
		require.NoError(t, table.Prepare(ctx, db, prices))
		price, err := prices.On(db).Get(ctx, "tea")
		require.NoError(t, err)
		require.Equal(t, 500, price)
	})
}

// readOnly refuses all writes.
type readOnly struct{ kv.DB }

func (db readOnly) Txn(ctx context.Context, txn kv.Txn) (kv.TxnResult, error) {
	if !txn.ReadOnly() {
		return kv.TxnResult{}, client.ErrDenied
	}
	return db.DB.Txn(ctx, txn)
}

func TestAProgramThatMayNotWriteStartsOnATableWithoutRecordedKinds(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		_, err := store.Put(ctx, []byte("users/catalog"),
			[]byte(`{"format":1,"encoding":{"codec":"msgpack","key":"string","value":"map"}}`))
		require.NoError(t, err)
		before := dump(t, store, "users/")
		opts := table.PrepareOptions{DropUndeclared: true}
		require.NoError(t, table.PrepareWith(ctx, readOnly{store}, opts, newUsers()))
		require.Equal(t, before, dump(t, store, "users/"))
	})
}
