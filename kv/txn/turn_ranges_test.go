package txn_test

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

func TestRangesTakeTurnsOnlyIfTheyConflict(t *testing.T) {
	t.Parallel()
	const callers = 16
	key := func(i int) []byte { return fmt.Appendf(nil, "k%03d", 100+i) }
	scan := func(tx *txn.Tx, from, to, written []byte) {
		for range tx.Range(model.RangeOptions{From: from, To: to}) {
		}
		tx.Put(written, nil)
	}
	count := func(tx *txn.Tx, written []byte) {
		_, _ = tx.Count(model.RangeOptions{Prefix: []byte("k")}) // An error fails the transaction.
		tx.Put(written, nil)
	}
	synctest.Test(t, func(t *testing.T) {
		store := kvtest.NewWith(t, 3, kvtest.Options{Latency: roundTrip / 2}).Store(0)
		require.NoError(t, txn.Update(t.Context(), store, func(tx *txn.Tx) error {
			count(tx, key(0))
			return nil
		}))
		for _, test := range []struct {
			name     string
			conflict bool
			update   func(tx *txn.Tx, i int)
		}{
			{"count and insert", true, func(tx *txn.Tx, i int) { count(tx, key(i+1)) }},
			{"sliding windows", true, func(tx *txn.Tx, i int) { scan(tx, key(i-callers), key(i+1), key(i)) }},
			{"adjacent ranges", false, func(tx *txn.Tx, i int) { scan(tx, key(i), key(i+1), key(i)) }},
			{"an open end", false, func(tx *txn.Tx, i int) { scan(tx, key(i), nil, key(i)) }},
			{"one upper bound", false, func(tx *txn.Tx, i int) { scan(tx, key(i), key(callers), key(i)) }},
			{"one lower bound", false, func(tx *txn.Tx, i int) { scan(tx, key(-callers), key(1-i), key(-i)) }},
			{"writes elsewhere", false, func(tx *txn.Tx, i int) { scan(tx, key(-callers), key(0), key(i)) }},
			{"count and overwrite", false, func(tx *txn.Tx, i int) { count(tx, key(i)) }},
			{"count and move", false, func(tx *txn.Tx, i int) {
				count(tx, key(100+i))
				tx.Delete(key(i))
			}},
		} {
			began := time.Now()
			first := store.Group().Committed()
			var running sync.WaitGroup
			for i := range callers {
				running.Go(func() {
					runs := 0
					assert.NoError(t, txn.Update(t.Context(), store, func(tx *txn.Tx) error {
						runs++
						test.update(tx, i)
						return nil
					}))
					assert.Equal(t, test.conflict && i > 0, runs > 1, "%s: whether caller %d ran again", test.name, i)
				})
				synctest.Wait() // Nested ranges are free of conflicts only in this order.
			}
			running.Wait()
			entries := int(store.Group().Committed() - first)
			t.Logf("%s: %d entries in %v", test.name, entries, time.Since(began))
			assert.LessOrEqual(t, entries, callers+2, test.name)
			if !test.conflict {
				assert.LessOrEqual(t, time.Since(began), 3*roundTrip, test.name)
			}
		}
	})
}
