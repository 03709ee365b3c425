package txn_test

import (
	"context"
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// interruptedDB calls a function once, between the store's next answer and its return.
type interruptedDB struct {
	model.DB
	next func()
}

func (db *interruptedDB) interrupt() {
	if next := db.next; next != nil {
		db.next = nil
		next()
	}
}

func (db *interruptedDB) GetWith(ctx context.Context, key []byte, opts model.GetOptions) (model.GetResult, error) {
	defer db.interrupt()
	return db.DB.GetWith(ctx, key, opts)
}

func (db *interruptedDB) Txn(ctx context.Context, t model.Txn) (model.TxnResult, error) {
	defer db.interrupt()
	return db.DB.Txn(ctx, t)
}

func valueIn(tx *txn.Tx, key string) string {
	item, _ := tx.Get(b(key)) // An error fails the transaction.
	return string(item.Value)
}

func TestOverlappingFirstReadsSeeOneRevision(t *testing.T) {
	for _, prefetch := range []bool{false, true} {
		withStore(t, []string{"a", "b"}, func(f fixture) {
			db := &interruptedDB{DB: f.db}
			require.NoError(f, txn.Read(f.ctx, db, func(tx *txn.Tx) error {
				db.next = func() {
					f.do(model.Put(b("a"), b("1")), model.Put(b("b"), b("1")))
					require.Equal(f, "1", valueIn(tx, "b"))
				}
				if prefetch {
					tx.Prefetch(b("a"), b("b"))
				}
				require.Equal(f, "1", valueIn(tx, "a"))
				return nil
			}))
		})
	}
}

func TestAReadDuringValidationKeepsItsRevision(t *testing.T) {
	withStore(t, []string{"a", "b"}, func(f fixture) {
		db := &interruptedDB{DB: f.db}
		attempts := 0
		require.NoError(f, txn.Update(f.ctx, db, func(tx *txn.Tx) error {
			attempts++
			copyRange := func() {
				for item := range tx.Range(model.RangeOptions{Prefix: b("b")}) {
					tx.Put(b("copy"), item.Value)
				}
			}
			valueIn(tx, "a")
			if attempts > 1 {
				copyRange()
				return nil
			}
			f.do(model.Put(b("b"), b("1")))
			db.next = copyRange
			tx.Revision()
			return nil
		}))
		require.Equal(f, "1", f.value("copy"))
	})
}

func TestAnAddDuringAnothersReadIsKept(t *testing.T) {
	withStore(t, nil, func(f fixture) {
		f.do(model.Put(b("n"), b("-100")))
		db := &interruptedDB{DB: f.db}
		require.NoError(f, txn.Update(f.ctx, db, func(tx *txn.Tx) error {
			tx.Add(b("n"), math.MaxInt64)
			db.next = func() { tx.Add(b("n"), -math.MaxInt64) }
			tx.Add(b("n"), 1) // The deltas overflow, so it reads the counter.
			return nil
		}))
		require.Equal(f, "-99", f.value("n"))
	})
}

func TestAFailureDuringValidationIsKept(t *testing.T) {
	withStore(t, []string{"a"}, func(f fixture) {
		db := &interruptedDB{DB: f.db}
		require.ErrorIs(f, txn.Update(f.ctx, db, func(tx *txn.Tx) error {
			tx.Put(b("copy"), b(valueIn(tx, "a")))
			db.next = func() { tx.Fail(errRefused) }
			tx.Revision()
			return nil
		}), errRefused)
		require.Equal(f, "missing", f.value("copy"))
	})
}

func TestAWriteWaitsForItsTableUntilTheContextEnds(t *testing.T) {
	withStore(t, nil, func(f fixture) {
		_, err := f.update(func(tx *txn.Tx, _ int) error {
			buffer := tx.Internal().Buffer
			for _, table := range []string{"users", "audit"} {
				require.NoError(f, buffer.BeginWrite(table))
				defer buffer.EndWrite(table)
			}
			return buffer.BeginWrite("users")
		})
		require.ErrorIs(f, err, context.DeadlineExceeded)
	})
}
