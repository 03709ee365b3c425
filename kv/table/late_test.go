package table_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

type (
	saleV1 struct{ Price int }
	saleV2 struct{ Price, Total int }
	saleV3 struct{ Price, Total, Tax int }
)

// addTotal gives another result if it runs twice. It deletes a row without a price, and fails on a negative one.
func addTotal(price int, total *int) error {
	switch {
	case price == 0:
		return table.ErrDeleteRow
	case price < 0:
		return errNegativePrice
	}
	*total += 10 * price
	return nil
}

var errNegativePrice = errors.New("negative price")

// sales is the version with the migration.
type sales struct {
	*table.Table[string, saleV2]
	byTotal *table.Secondary[int, string, saleV2]
}

func newSales() sales { return salesNamed("sales") }

func salesNamed(name string) sales {
	s := table.New[string, saleV2](name)
	s.Migrate("total", func(_ string, row *saleV2) error { return addTotal(row.Price, &row.Total) })
	return sales{s, table.UniqueIndex(s, "total", func(row saleV2) int { return row.Total })}
}

func oldSales() *table.Table[string, saleV1] { return table.New[string, saleV1]("sales") }

// beginRollout leaves the row "a" migrated.
func beginRollout(t *testing.T, db kv.DB) {
	require.NoError(t, oldSales().On(db).Put(t.Context(), "a", saleV1{1}))
	require.NoError(t, table.Prepare(t.Context(), db, newSales()))
}

func createOld(t *testing.T, db kv.DB, prices map[string]int) {
	for key, price := range prices {
		require.NoError(t, oldSales().On(db).Create(t.Context(), key, saleV1{price}))
	}
}

func totalsOf(t *testing.T, rows iter.Seq2[table.Row[string, saleV2], error]) map[string]int {
	t.Helper()
	totals := map[string]int{}
	for row, err := range rows {
		require.NoError(t, err)
		totals[row.Key] = row.Value.Total
	}
	return totals
}

func requireTotals(t *testing.T, db kv.DB, want map[string]int) {
	t.Helper()
	require.Equal(t, want, totalsOf(t, newSales().Query().Rows(t.Context(), db)))
}

// saleReads returns each way to learn the totals of the rows "a" to "d".
func saleReads(t *testing.T, db kv.DB, level kv.ReadLevel) map[string]func(sales) map[string]int {
	ctx := t.Context()
	getEach := func(get func(string) (saleV2, error)) map[string]int {
		totals := map[string]int{}
		for _, key := range []string{"a", "b", "c", "d"} {
			if row, err := get(key); err == nil {
				totals[key] = row.Total
			} else if !errors.Is(err, kv.ErrNotFound) {
				totals[err.Error()] = 0
			}
		}
		return totals
	}
	counted := func(count func(context.Context, kv.DB) (int, error), s sales) map[string]int {
		n, err := count(ctx, db)
		require.NoError(t, err)
		totals := totalsOf(t, s.Query().At(level).Rows(ctx, db))
		require.Len(t, totals, n)
		return totals
	}
	return map[string]func(sales) map[string]int{
		"get": func(s sales) map[string]int {
			return getEach(func(key string) (saleV2, error) { return s.On(db).At(level).Get(ctx, key) })
		},
		"update": func(s sales) (totals map[string]int) {
			require.NoError(t, kv.Update(ctx, db, func(tx *kv.Tx) error {
				totals = getEach(func(key string) (saleV2, error) { return s.Get(tx, key) })
				return nil
			}))
			return totals
		},
		"query": func(s sales) map[string]int { return totalsOf(t, s.Query().At(level).Rows(ctx, db)) },
		"index": func(s sales) map[string]int {
			return totalsOf(t, s.byTotal.Query().From(1).At(level).Rows(ctx, db))
		},
		"count":       func(s sales) map[string]int { return counted(s.Query().At(level).Count, s) },
		"index count": func(s sales) map[string]int { return counted(s.byTotal.Query().From(1).At(level).Count, s) },
		"watch": func(s sales) map[string]int {
			totals := map[string]int{}
			for batch, err := range s.Watch(ctx, db, table.WatchOptions{Initial: true}) {
				require.NoError(t, err)
				for _, e := range batch.Events {
					totals[e.Key] = e.Value.Total
				}
				break
			}
			return totals
		},
		"mirror": func(s sales) map[string]int {
			m := s.Mirror(ctx, db)
			defer m.Close()
			return getEach(func(key string) (saleV2, error) { return m.Get(ctx, key) })
		},
	}
}

func TestEveryReadMigratesTheRowsOfAnOldVersion(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		want := map[string]int{"a": 10, "b": 20, "c": 30}
		for _, level := range []kv.ReadLevel{kv.Linearizable, kv.MaxStaleness(time.Nanosecond)} {
			for name, read := range saleReads(t, db, level) {
				beginRollout(t, db)
				s := newSales()
				require.Equal(t, map[string]int{"a": 10}, read(s), name)
				createOld(t, db, map[string]int{"b": 2, "c": 3, "d": 0})
				require.Equal(t, want, read(s), name)
				require.Equal(t, want, read(s), name)

				require.NoError(t, table.Prepare(ctx, db, s))
				require.Equal(t, want, read(s), name)
				require.Len(t, dump(t, db, "sales/migration/"), 1)
				require.NotContains(t, dump(t, db, "sales/catalog")["sales/catalog"], "marked")
				require.NoError(t, s.byTotal.Verify(ctx, db))
				require.NoError(t, s.Drop(ctx, db, table.BulkOptions{}))
			}
		}
	})
}

func TestPrepareMigratesLateRowsInSeveralBatches(t *testing.T) {
	for _, late := range []int{source.DefaultBatchRows, 2*source.DefaultBatchRows + 1} {
		onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
			beginRollout(t, store)
			rows := map[string]saleV1{}
			want := map[string]int{"a": 10}
			for price := 2; price < late+2; price++ {
				rows[fmt.Sprint(price)] = saleV1{price}
				want[fmt.Sprint(price)] = 10 * price
			}
			_, err := oldSales().On(store).Load(ctx, maps.All(rows), table.BulkOptions{})
			require.NoError(t, err)
			require.Len(t, dump(t, store, "sales/migration/~/"), late)

			require.NoError(t, table.Prepare(ctx, store, newSales()))
			require.Empty(t, dump(t, store, "sales/migration/~/"))
			require.Empty(t, dump(t, store, "sales/index/total/1/new/"))
			requireTotals(t, store, want)
		})
	}
}

func TestEveryReadMigratesWithoutPrepare(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		for name, read := range saleReads(t, db, kv.Linearizable) {
			createOld(t, db, map[string]int{"a": 1, "b": 2, "d": 0})
			s := newSales()
			require.Equal(t, map[string]int{"a": 10, "b": 20}, read(s), name)
			require.NoError(t, table.Prepare(ctx, db, s))
			requireTotals(t, db, map[string]int{"a": 10, "b": 20})
			time.Sleep(time.Second) // The work in the background ends.
			require.NoError(t, s.Drop(ctx, db, table.BulkOptions{}))
		}
	})
}

func TestAReaderWhoMayNotWriteGetsMigratedRows(t *testing.T) {
	onThreeNodes(t, func(t *testing.T, ctx context.Context, cluster *kvtest.Cluster) {
		store := cluster.Store(0)
		reader := clientWithRules(t, cluster, "read kv:sales/*")
		createOld(t, store, map[string]int{"b": 2})
		row, err := newSales().On(reader).Get(ctx, "b")
		require.NoError(t, err)
		require.Equal(t, 20, row.Total)
		_, err = newSales().Query().Count(ctx, reader)
		require.ErrorContains(t, err, "preparing table sales")

		beginRollout(t, store)
		createOld(t, store, map[string]int{"c": 3, "d": 0})
		for name, read := range saleReads(t, reader, kv.Linearizable) {
			require.Equal(t, map[string]int{"a": 10, "b": 20, "c": 30}, read(newSales()), name)
		}
	})
}

func TestWritesOfMarkedAndMigratedRows(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		beginRollout(t, db)
		createOld(t, db, map[string]int{"updated": 2, "replaced": 3, "dropped": 4, "deleted": 5, "raw": 6, "again": 0})
		old, next := oldSales().On(db), newSales().On(db)
		require.NoError(t, old.Put(ctx, "a", saleV1{7}))
		require.NoError(t, old.Put(ctx, "updated", saleV1{8}))
		require.NoError(t, next.Put(ctx, "replaced", saleV2{3, 33}))
		require.NoError(t, next.Create(ctx, "again", saleV2{3, 34}))
		require.NoError(t, old.Delete(ctx, "deleted"))
		require.NotContains(t, dump(t, db, "sales/migration/"), "sales/migration/~/deleted")

		later := salesRetired().On(db)
		require.NoError(t, later.Put(ctx, "dropped", saleV2{4, 44}))
		require.NoError(t, later.Put(ctx, "new", saleV2{4, 45}))
		// Release 0.11 leaves the mark when it replaces a row.
		require.NoError(t, later.Put(ctx, "model", saleV2{6, 66}))
		putRaw(t, db, "sales/row/raw", dump(t, db, "sales/row/")["sales/row/model"])
		require.NoError(t, later.Delete(ctx, "model"))

		want := map[string]int{"a": 70, "updated": 80, "replaced": 33, "again": 34, "dropped": 44, "new": 45, "raw": 66}
		requireTotals(t, db, want)
	})
}

func TestAMarkExpiresWithItsRow(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		beginRollout(t, store)
		for key, price := range map[string]int{"read": 2, "unread": 3} {
			opts := table.PutOptions{TTL: time.Minute}
			require.NoError(t, oldSales().On(store).PutWith(ctx, key, saleV1{price}, opts))
		}
		row, err := newSales().On(store).Get(ctx, "read")
		require.NoError(t, err)
		require.Equal(t, 20, row.Total)
		time.Sleep(2 * time.Minute)
		require.Len(t, dump(t, store, "sales/migration/"), 1)
		requireTotals(t, store, map[string]int{"a": 10})
	})
}

func TestAProgramThatRanBeforeAMigrationIsOld(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		declare := func() *table.Table[string, int] { return table.New[string, int]("prices") }
		writer, reader := declare().On(db), declare().On(db)
		require.NoError(t, writer.Put(ctx, "before", 1))
		_, err := reader.Get(ctx, "before")
		require.NoError(t, err)
		cents := table.Convert(declare(), "cents", func(_ string, price int) (int, error) { return 100 * price, nil })
		require.NoError(t, table.Prepare(ctx, db, cents))

		require.NoError(t, writer.Put(ctx, "writer", 1))
		require.NoError(t, reader.Put(ctx, "reader", 1))
		require.ErrorIs(t, declare().On(db).Put(ctx, "later", 100), table.ErrEncodingMismatch)
		require.NoError(t, declare().RetireMigration("cents").On(db).Put(ctx, "later", 100))
		for _, key := range []string{"before", "writer", "reader", "later"} {
			price, err := cents.On(db).Get(ctx, key)
			require.NoError(t, err)
			require.Equal(t, 100, price, key)
		}
	})
}

func TestRowsWrittenDuringAPassAreMigratedOnceOrNotAtAll(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		rows, want := map[string]saleV1{}, map[string]int{}
		for i := range 600 {
			rows[fmt.Sprint("m", 1000+i)] = saleV1{1000 + i}
			want[fmt.Sprint("m", 1000+i)] = 10 * (1000 + i)
		}
		_, err := oldSales().On(db).Load(ctx, maps.All(rows), table.BulkOptions{})
		require.NoError(t, err)
		s := newSales()
		during := func(step string, rows int) {
			if !strings.Contains(step, "migration") || rows != 256 {
				return
			}
			createOld(t, db, map[string]int{"a-old": 1, "z-old": 2})
			for key, total := range map[string]int{"a-new": 3, "z-new": 4, "m1590": 5} {
				require.NoError(t, s.On(db).Put(ctx, key, saleV2{1, total}))
			}
			require.NoError(t, oldSales().On(db).Put(ctx, "z-new", saleV1{9}))
			row, err := s.On(db).Get(ctx, "m1599")
			require.NoError(t, err)
			require.Equal(t, 15990, row.Total)
		}
		require.NoError(t, table.PrepareWith(ctx, db, table.PrepareOptions{Progress: during}, s))
		maps.Copy(want, map[string]int{"a-old": 10, "z-old": 20, "a-new": 3, "z-new": 4, "m1590": 5})
		require.Len(t, dump(t, db, "sales/migration/"), 1)
		requireTotals(t, db, want)
	})
}

func TestALateRowGetsItsMigrationsInOrder(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		beginRollout(t, db)
		createOld(t, db, map[string]int{"before": 2})
		third := table.New[string, saleV3]("sales").
			Migrate("total", func(_ string, row *saleV3) error { return addTotal(row.Price, &row.Total) }).
			Migrate("tax", func(_ string, row *saleV3) error {
				row.Tax += row.Total / 10
				return nil
			})
		require.NoError(t, table.Prepare(ctx, db, third))
		createOld(t, db, map[string]int{"after": 3, "halfway": 4})
		require.NoError(t, newSales().On(db).Put(ctx, "second", saleV2{1, 50}))
		_, err := newSales().On(db).Get(ctx, "halfway")
		require.NoError(t, err)
		for key, want := range map[string]saleV3{
			"a": {1, 10, 1}, "before": {2, 20, 2}, "after": {3, 30, 3}, "halfway": {4, 40, 4}, "second": {1, 50, 5},
		} {
			row, err := third.On(db).Get(ctx, key)
			require.NoError(t, err)
			require.Equal(t, want, row)
		}
	})
}

func TestABadLateRowStopsNoOtherRowAndNoPrepare(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		beginRollout(t, db)
		createOld(t, db, map[string]int{"bad": -1, "b": 2})
		s := newSales()
		require.ErrorIs(t, s.On(db).Put(ctx, "taken", saleV2{1, 20}), table.ErrDuplicate)
		createOld(t, db, map[string]int{"twin": 1})
		require.NoError(t, table.Prepare(ctx, db, s))

		_, err := s.On(db).Get(ctx, "bad")
		require.ErrorIs(t, err, errNegativePrice)
		rows, _, err := s.Query().Page(ctx, db, 10)
		require.ErrorIs(t, err, errNegativePrice)
		require.Len(t, rows, 3)
		require.Equal(t, []string{"b"}, keysOf(t, s.byTotal.Where(20).Rows(ctx, db)))
		_, err = s.byTotal.Where(0).First(ctx, db)
		require.ErrorIs(t, err, errNegativePrice, "the row is found under its stored value")
		_, err = s.byTotal.Where(10).First(ctx, db)
		requireDuplicate(t, err, "a", "twin")

		require.NoError(t, s.On(db).Put(ctx, "bad", saleV2{1, 7}))
		requireTotals(t, db, map[string]int{"a": 10, "b": 20, "bad": 7, "twin": 10})
	})
}

func TestAWatchMigratesEachVersionAsItWasWritten(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		start := currentRevision(t, db) + 1
		beginRollout(t, db)
		createOld(t, db, map[string]int{"b": 2})
		require.NoError(t, oldSales().On(db).Put(ctx, "b", saleV1{3}))
		require.NoError(t, table.Prepare(ctx, db, newSales()))
		createOld(t, db, map[string]int{"c": 0})
		var got []string
		for batch, err := range newSales().Watch(ctx, db, table.WatchOptions{Revision: start, Previous: true}) {
			require.NoError(t, err)
			for _, e := range batch.Events {
				got = append(got, fmt.Sprint(e.Key, " ", e.Previous, e.Value, e.Deleted))
			}
			if len(got) >= 6 {
				break
			}
		}
		require.Equal(t, []string{
			"a <nil> {1 10} false", "a &{1 10} {1 10} false",
			"b <nil> {2 20} false", "b &{2 20} {3 30} false", "b &{3 30} {3 30} false", "c <nil> {0 0} true",
		}, got)
	})
}

func TestAMigrationMayGetRowsOfItsOwnTable(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		parents := map[string]string{"a": "b", "b": "c"}
		createOld(t, store, map[string]int{"a": 1, "b": 2, "c": 4})
		s := table.New[string, saleV2]("sales")
		s.Migrate("sum", func(key string, row *saleV2) error {
			parent, err := s.On(store).Get(ctx, parents[key])
			row.Total += row.Price + parent.Total
			if errors.Is(err, kv.ErrNotFound) {
				return nil
			}
			return err
		})
		require.NoError(t, table.Prepare(ctx, store, s))
		require.Equal(t, map[string]int{"a": 7, "b": 6, "c": 4}, totalsOf(t, s.Query().Rows(ctx, store)))

		parents["loop"] = "loop"
		createOld(t, store, map[string]int{"loop": 1})
		_, err := s.On(store).Get(ctx, "loop")
		require.ErrorContains(t, err, "may be getting the row that it migrates")
	})
}

func TestABuildThatPreparedTheTableBeforeAMigrationStaysOld(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		start := func(build string) *table.Table[string, int] {
			prices := table.New[string, int]("prices")
			table.SetBuild(prices, build)
			if build == "second" {
				table.Convert(prices, "cents", func(_ string, price int) (int, error) { return 100 * price, nil })
			}
			if build == "third" {
				prices.RetireMigration("cents")
			}
			require.NoError(t, table.Prepare(ctx, store, prices))
			return prices
		}
		require.NoError(t, start("first").On(store).Put(ctx, "before", 1))
		start("second")
		require.NoError(t, start("first").On(store).Put(ctx, "rollback", 1))
		require.NoError(t, start("third").On(store).Put(ctx, "later", 100))
		for row, err := range start("second").Query().Rows(ctx, store) {
			require.NoError(t, err)
			require.Equal(t, 100, row.Value, row.Key)
		}
	})
}

// A new tenant's store has no record of the earlier versions.
func TestAVersionThatTheTableHasNotHadIsOldIfItLacksAFilledField(t *testing.T) {
	type (
		line     struct{ Price, Total int }
		Embedded struct{ Lines map[string]*line }
		current  struct {
			*Embedded
			Note string
		}
		earlier struct {
			Lines map[string]*saleV1
			Note  string
		}
		withoutNote struct{ Lines map[string]*line }
	)
	onEachCodec(t, func(t *testing.T, ctx context.Context, store *kv.Store, codec table.Codec) {
		opts := table.Options{Codec: codec}
		orders := table.NewWith[string, current]("orders", opts).Migrate("total", func(_ string, o *current) error {
			return addTotal(o.Lines["x"].Price, &o.Lines["x"].Total)
		})
		require.NoError(t, table.Prepare(ctx, store, orders))
		old := table.NewWith[string, earlier]("orders", opts).On(store)
		require.NoError(t, old.Put(ctx, "old", earlier{Lines: map[string]*saleV1{"x": {2}}}))
		time.Sleep(time.Second) // Its first use ends, so that the next version is compared with the current one.
		require.NoError(t, table.Prepare(ctx, store, orders))
		later := table.NewWith[string, withoutNote]("orders", opts).On(store)
		require.NoError(t, later.Put(ctx, "later", withoutNote{Lines: map[string]*line{"x": {2, 20}}}))
		require.NoError(t, later.Put(ctx, "free", withoutNote{Lines: map[string]*line{"x": {0, 20}}}))
		o, err := orders.On(store).Get(ctx, "old")
		require.NoError(t, err)
		require.Equal(t, 20, o.Lines["x"].Total)
		for _, key := range []string{"later", "free"} {
			_, err = orders.On(store).Get(ctx, key)
			require.ErrorContains(t, err, "may or may not need the migration total")

			// Release 0.12 writes the same mark without that field, and its rows read as they did.
			markKey := "orders/migration/~/" + key
			row := []byte(dump(t, store, "orders/row/")["orders/row/"+key])
			mark, err := tablecatalog.ParseRowMark([]byte(dump(t, store, markKey)[markKey]), row)
			require.NoError(t, err)
			mark.Strict = false
			data, err := mark.Marshal(row)
			require.NoError(t, err)
			putRaw(t, store, markKey, string(data))
			o, err = orders.On(store).Get(ctx, key)
			require.NoError(t, err)
			require.Equal(t, 20, o.Lines["x"].Total, key)
		}
	})
}

func TestBusyVersionsSeeEachRowMigratedOnce(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		const stored, each = 600, 40
		rows := map[string]saleV1{}
		for price := 1; price <= stored; price++ {
			rows[fmt.Sprint(price)] = saleV1{price}
		}
		old := oldSales().On(db)
		_, err := old.Load(ctx, maps.All(rows), table.BulkOptions{})
		require.NoError(t, err)
		s := newSales()
		checkAll := func(rows iter.Seq2[table.Row[string, saleV2], error]) (count int) {
			for row, err := range rows {
				assert.NoError(t, err)
				assert.Equal(t, 10*row.Value.Price, row.Value.Total, row.Key)
				count++
			}
			return count
		}
		var group sync.WaitGroup
		repeat := func(step func(i int)) {
			group.Go(func() {
				for i := range each {
					step(i)
				}
			})
		}
		repeat(func(i int) {
			key := fmt.Sprint(i*7%10, "-old-", i)
			assert.NoError(t, old.Create(ctx, key, saleV1{1000 + i}))
			assert.NoError(t, old.Put(ctx, key, saleV1{1000 + i}))
		})
		repeat(func(i int) {
			assert.NoError(t, s.On(db).Put(ctx, fmt.Sprint(i*3%10, "-new-", i), saleV2{2000 + i, 10 * (2000 + i)}))
		})
		repeat(func(i int) {
			row, err := s.On(db).Get(ctx, fmt.Sprint(stored-i))
			assert.NoError(t, err)
			assert.Equal(t, 10*(stored-i), row.Total)
		})
		repeat(func(int) { checkAll(s.byTotal.Query().From(10*stored).Rows(ctx, db)) })
		group.Wait()
		require.Equal(t, stored+2*each, checkAll(s.Query().Rows(ctx, db)))
		require.Equal(t, stored+2*each, checkAll(s.byTotal.Query().Rows(ctx, db)))
		require.NoError(t, s.byTotal.Verify(ctx, db))
	})
}
