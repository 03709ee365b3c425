package table_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

var errRead = errors.New("the read has failed")

// failingRead fails one read: the one that takes left to 0.
type failingRead struct {
	kv.DB
	left atomic.Int64
}

func (db *failingRead) fails() bool { return db.left.Add(-1) == 0 }

func (db *failingRead) Get(ctx context.Context, key []byte) (kv.Item, error) {
	result, err := db.GetWith(ctx, key, kv.GetOptions{})
	return result.Item, err
}

func (db *failingRead) GetWith(ctx context.Context, key []byte, opts kv.GetOptions) (kv.GetResult, error) {
	if db.fails() {
		return kv.GetResult{}, errRead
	}
	return db.DB.GetWith(ctx, key, opts)
}

func (db *failingRead) Range(ctx context.Context, opts kv.RangeOptions) (kv.RangeResult, error) {
	if db.fails() {
		return kv.RangeResult{}, errRead
	}
	return db.DB.Range(ctx, opts)
}

func (db *failingRead) Txn(ctx context.Context, txn kv.Txn) (kv.TxnResult, error) {
	if txn.ReadOnly() && db.fails() {
		return kv.TxnResult{}, errRead
	}
	return db.DB.Txn(ctx, txn)
}

// fillSales creates a table with a plain row, one with a TTL and an expired one. With late, the last two are those of
// an old program, and so unmigrated.
func fillSales(t *testing.T, store *kv.Store, name string, late bool) {
	ctx := t.Context()
	old := table.New[string, saleV1](name).On(store)
	require.NoError(t, old.Put(ctx, "plain", saleV1{1}))
	if late {
		require.NoError(t, table.Prepare(ctx, store, salesNamed(name)))
	}
	require.NoError(t, old.PutWith(ctx, "leased", saleV1{2}, table.PutOptions{TTL: time.Hour}))
	require.NoError(t, old.PutWith(ctx, "expired", saleV1{3}, table.PutOptions{TTL: time.Hour}))
	if !late {
		require.NoError(t, table.Prepare(ctx, store, salesNamed(name)))
	}
	due, err := store.Get(ctx, []byte(name+"/due/expired"))
	require.NoError(t, err)
	_, err = store.PutWith(ctx, due.Key, []byte("1"), kv.PutOptions{Lease: due.Lease}) // as after downtime
	require.NoError(t, err)
}

// describeSales returns the rows of a table whose index is valid, and which of them have a lease.
func describeSales(t *testing.T, store *kv.Store, name string) (rows []string) {
	s := salesNamed(name)
	for row, err := range s.Query().Rows(t.Context(), store) {
		require.NoError(t, err)
		item, err := store.Get(t.Context(), []byte(name+"/row/"+row.Key))
		require.NoError(t, err)
		rows = append(rows, fmt.Sprint(row.Key, row.Value, item.Lease != 0))
	}
	require.NoError(t, s.byTotal.Verify(t.Context(), store))
	return rows
}

func collectSales(rows iter.Seq2[table.Row[string, saleV2], error]) (all []saleV2, _ error) {
	for row, err := range rows {
		if err != nil {
			return nil, err
		}
		all = append(all, row.Value)
	}
	return all, nil
}

// saleCalls returns calls that may be repeated after an error.
func saleCalls(ctx context.Context) map[string]func(sales, kv.DB) (any, error) {
	return map[string]func(sales, kv.DB) (any, error){
		"get":         func(s sales, db kv.DB) (any, error) { return s.On(db).Get(ctx, "leased") },
		"get expired": func(s sales, db kv.DB) (any, error) { return s.On(db).Get(ctx, "expired") },
		"query":       func(s sales, db kv.DB) (any, error) { return collectSales(s.Query().Rows(ctx, db)) },
		"index":       func(s sales, db kv.DB) (any, error) { return collectSales(s.byTotal.Query().Rows(ctx, db)) },
		"lookup":      func(s sales, db kv.DB) (any, error) { return collectSales(s.byTotal.Where(20).Rows(ctx, db)) },
		"count":       func(s sales, db kv.DB) (any, error) { return s.Query().Count(ctx, db) },
		"index count": func(s sales, db kv.DB) (any, error) { return s.byTotal.Query().Count(ctx, db) },
		"count in an update": func(s sales, db kv.DB) (count any, _ error) {
			err := kv.Update(ctx, db, func(tx *kv.Tx) (err error) {
				count, err = s.Query().CountIn(tx)
				return err
			})
			return count, err
		},
		"put a duplicate": func(s sales, db kv.DB) (any, error) { return nil, s.On(db).Put(ctx, "new", saleV2{2, 20}) },
		"put over a TTL":  func(s sales, db kv.DB) (any, error) { return nil, s.On(db).Put(ctx, "leased", saleV2{}) },
		"keep a TTL": func(s sales, db kv.DB) (any, error) {
			return nil, s.On(db).PutWith(ctx, "leased", saleV2{4, 40}, table.PutOptions{KeepTTL: true})
		},
		"load": func(s sales, db kv.DB) (any, error) {
			rows := maps.All(map[string]saleV2{"plain": {3, 30}})
			return s.On(db).Load(ctx, rows, table.BulkOptions{Put: table.PutOptions{TTL: time.Hour}})
		},
		"delete": func(s sales, db kv.DB) (any, error) { return nil, s.On(db).Delete(ctx, "leased") },
		"bulk delete": func(s sales, db kv.DB) (any, error) {
			return s.byTotal.Query().From(20).Delete(ctx, db, table.BulkOptions{})
		},
		"prepare": func(s sales, db kv.DB) (any, error) { return nil, table.Prepare(ctx, db, s) },
		"verify":  func(s sales, db kv.DB) (any, error) { return nil, s.byTotal.Verify(ctx, db) },
	}
}

func TestAFailedReadCausesAnErrorOrChangesNothing(t *testing.T) {
	for callName := range saleCalls(t.Context()) {
		for _, late := range []bool{false, true} {
			t.Run(fmt.Sprint(callName, " late=", late), func(t *testing.T) {
				onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
					call := saleCalls(ctx)[callName]
					// outcome fails the n-th read of the call, or none if n is 0.
					outcome := func(n int64) (_ []any, failed bool) {
						name := fmt.Sprint("sales", n)
						fillSales(t, store, name, late)
						db := &failingRead{DB: store}
						db.left.Store(n)
						result, err := call(salesNamed(name), db)
						time.Sleep(time.Second) // The work in the background ends.
						failed = db.left.Swap(0) <= 0
						if errors.Is(err, errRead) {
							result, err = call(salesNamed(name), store)
						}
						return []any{result, err == nil, errors.Is(err, kv.ErrNotFound), describeSales(t, store, name)}, failed
					}
					want, _ := outcome(0)
					for n := int64(1); ; n++ {
						got, failed := outcome(n)
						require.Equal(t, want, got, "read %d", n)
						if !failed {
							require.Greater(t, n, int64(1), "the call has not read through the wrapper")
							return
						}
					}
				})
			})
		}
	}
}
