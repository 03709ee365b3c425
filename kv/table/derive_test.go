package table_test

import (
	"context"
	"crypto/rand"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

func TestEveryReadDerivesAFieldAgainAfterAnOldUpdate(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		for _, level := range []kv.ReadLevel{kv.Linearizable, kv.MaxStaleness(time.Nanosecond)} {
			for name, read := range saleReads(t, db, level) {
				beginRollout(t, db)
				s := newSales()
				require.NoError(t, s.On(db).Put(ctx, "b", saleV2{2, 20}))
				require.NoError(t, s.On(db).Put(ctx, "c", saleV2{3, 31}))
				require.NoError(t, s.On(db).Put(ctx, "d", saleV2{0, 41}))
				for _, add := range []int{4, 5} {
					for i, key := range []string{"a", "b", "c", "d"} {
						require.NoError(t, oldSales().On(db).Put(ctx, key, saleV1{add + i}))
					}
				}
				want := map[string]int{"a": 50, "b": 60, "c": 31, "d": 41}
				require.Equal(t, want, read(s), name)
				require.NoError(t, table.Prepare(ctx, db, s))
				require.Equal(t, want, read(s), name)
				require.Len(t, dump(t, db, "sales/migration/"), 1)
				require.NoError(t, s.byTotal.Verify(ctx, db))
				require.NoError(t, s.Drop(ctx, db, table.BulkOptions{}))
			}
		}
	})
}

func TestAnOldUpdateChangesOnlyWhatTheMigrationHasDerived(t *testing.T) {
	type (
		oldLine  struct{ ID, Euros int }
		oldOrder struct {
			Euros, Runs int
			Lines       []oldLine
		}
		line  struct{ ID, Euros, Cents int }
		order struct {
			Euros, Runs, Cents int
			Lines              []line
			Token, Note        string
		}
	)
	onEachCodec(t, func(t *testing.T, ctx context.Context, store *kv.Store, codec table.Codec) {
		old := table.NewWith[int, oldOrder]("orders", table.Options{Codec: codec}).On(store)
		require.NoError(t, old.Put(ctx, 1, oldOrder{Euros: 1, Lines: []oldLine{{1, 1}, {2, 2}, {3, 3}}}))
		orders := table.NewWith[int, order]("orders", table.Options{Codec: codec}).Migrate("cents", func(_ int, o *order) error {
			o.Runs++
			o.Token = rand.Text()
			if o.Cents == 0 {
				o.Cents = 100 * o.Euros
			}
			for i := range o.Lines {
				o.Lines[i].Cents += 100 * o.Lines[i].Euros
			}
			return nil
		}).On(store)
		before, err := orders.Get(ctx, 1)
		require.NoError(t, err)
		before.Note = "set"
		before.Lines[1].Cents = 199
		require.NoError(t, orders.Put(ctx, 1, before))

		require.NoError(t, old.Put(ctx, 1, oldOrder{Euros: 2, Runs: 1, Lines: []oldLine{{4, 4}, {2, 5}, {1, 6}}}))
		after, err := orders.Get(ctx, 1)
		require.NoError(t, err)
		lines := []line{{4, 4, 400}, {2, 5, 199}, {1, 6, 600}}
		require.Equal(t, order{Euros: 2, Runs: 1, Cents: 200, Lines: lines, Token: before.Token, Note: "set"}, after)
	})
}

func TestThreeVersionsUpdateARowInAnyOrder(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		beginRollout(t, store)
		first, second := oldSales().On(store), salesWithoutIndex().On(store)
		third := table.New[string, saleV3]("sales").
			Migrate("total", func(_ string, row *saleV3) error { return addTotal(row.Price, &row.Total) }).
			Migrate("tax", func(_ string, row *saleV3) error {
				row.Tax += row.Total / 10
				return nil
			})
		require.NoError(t, table.Prepare(ctx, store, third))
		const steps = 4 // Each is a put of the first or the second version, or a read of the second or the third.
		price := 1
		for plan := range 1 << (2 * steps) {
			for step := range steps {
				switch plan >> (2 * step) & 3 {
				case 0:
					price++
					require.NoError(t, first.Put(ctx, "a", saleV1{price}))
				case 1:
					price++
					require.NoError(t, second.Put(ctx, "a", saleV2{price, 10 * price}))
				case 2:
					row, err := second.Get(ctx, "a")
					require.NoError(t, err)
					require.Equal(t, saleV2{price, 10 * price}, row, plan)
				case 3:
					row, err := third.On(store).Get(ctx, "a")
					require.NoError(t, err)
					require.Equal(t, saleV3{price, 10 * price, price}, row, plan)
				}
			}
		}
	})
}

func TestAMigrationThatFailsAfterAnOldUpdateLosesNothing(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		createOld(t, store, map[string]int{"bad": 1, "free": 2, "slow": 3})
		var failure error
		s := salesAfterDrop().Migrate("total", func(_ string, row *saleV2) error {
			return errors.Join(failure, addTotal(row.Price, &row.Total))
		})
		require.NoError(t, table.Prepare(ctx, store, s))
		for key, price := range map[string]int{"bad": -1, "free": 0, "slow": 4} {
			require.NoError(t, oldSales().On(store).Put(ctx, key, saleV1{price}))
		}
		failure = context.DeadlineExceeded
		_, err := s.On(store).Get(ctx, "slow")
		require.ErrorIs(t, err, failure)
		failure = nil
		_, err = s.On(store).Get(ctx, "bad")
		require.ErrorIs(t, err, errNegativePrice)

		require.NoError(t, oldSales().On(store).Put(ctx, "bad", saleV1{5}))
		require.Equal(t, map[string]int{"bad": 50, "free": 20, "slow": 40}, totalsOf(t, s.Query().Rows(ctx, store)))
	})
}

func TestAReaderReturnsTheResultThatAnotherHasStoredFirst(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		for _, name := range []string{"get", "update", "query"} {
			beginRollout(t, db)
			createOld(t, db, map[string]int{"b": 2})
			slower := salesAfterDrop().Migrate("total", func(key string, row *saleV2) error {
				row.Total = -1 // A random value would differ too.
				_, err := newSales().On(db).Get(t.Context(), key)
				return err
			})
			totals := saleReads(t, db, kv.Linearizable)[name](sales{Table: slower})
			require.Equal(t, map[string]int{"a": 10, "b": 20}, totals, name)
			require.NoError(t, slower.Drop(ctx, db, table.BulkOptions{}))
		}
	})
}

func TestAPanicOnALateRowConcernsOnlyThatRow(t *testing.T) {
	declare := func() *table.Table[string, saleV2] {
		return salesAfterDrop().Migrate("total", func(_ string, row *saleV2) error {
			row.Total = 100 / row.Price
			return nil
		})
	}
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		createOld(t, store, map[string]int{"a": 1})
		s := declare()
		require.NoError(t, table.Prepare(ctx, store, s))
		require.NoError(t, s.On(store).Put(ctx, "free", saleV2{0, 7}))

		require.NoError(t, oldSales().On(store).Put(ctx, "free", saleV1{4}))
		row, err := s.On(store).Get(ctx, "free")
		require.NoError(t, err)
		require.Equal(t, saleV2{4, 7}, row)

		createOld(t, store, map[string]int{"late": 2, "panics": 0})
		require.Equal(t, map[string]int{"late": 50}, totalsOf(t, s.Query().From("l").To("m").Rows(ctx, store)))
		require.NoError(t, table.Prepare(ctx, store, declare()))
		_, err = s.On(store).Get(ctx, "panics")
		require.ErrorContains(t, err, "divide by zero")
	})
}

func TestVerifyJudgesDuplicatesByTheMigratedRows(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		beginRollout(t, store)
		s := newSales()
		createOld(t, store, map[string]int{"b": 1})
		require.ErrorIs(t, s.byTotal.Verify(ctx, store), table.ErrDuplicate)
		require.NoError(t, oldSales().On(store).Put(ctx, "b", saleV1{2}))
		require.NoError(t, s.byTotal.Verify(ctx, store))
	})
}
