package txn_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/table"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// testEntryBytes is about the limit of a store from kvtest.
const testEntryBytes = 256 << 10

func TestAnUpdateFailsAsSoonAsItIsTooLarge(t *testing.T) {
	const size = 4000
	chunk := make([]byte, size)
	long := func(i int) []byte { return fmt.Appendf(nil, "%0*d", size, i) }
	writes := map[string]func(*txn.Tx, int){
		"values":   func(tx *txn.Tx, i int) { tx.Put(fmt.Append(nil, i), chunk) },
		"keys":     func(tx *txn.Tx, i int) { tx.Delete(long(i)) },
		"counters": func(tx *txn.Tx, i int) { tx.Add(long(i), 1) },
		"ranges":   func(tx *txn.Tx, i int) { tx.DeletePrefix(long(2 * i)[size/2:]) },
		"bodies":   func(tx *txn.Tx, _ int) { tx.Append("s", chunk) },
		"headers": func(tx *txn.Tx, _ int) {
			tx.AppendMessage("s", model.Message{Headers: []model.Header{{Name: "h", Value: string(chunk)}}})
		},
		"conditions": func(tx *txn.Tx, _ int) {
			tx.Require(model.Value(b("k")).Equals(chunk))
			tx.Put(b("k"), nil)
		},
	}
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 1)
		handle := c.Host(0).DB("kv")
		_, err := handle.Put(t.Context(), b("opened"), nil)
		require.NoError(t, err)
		limits := map[model.DB]int{c.Store(0): testEntryBytes, handle: testEntryBytes, c.Client(): 16 << 20}
		for db, limit := range limits {
			for name, write := range writes {
				calls := 0
				err := txn.Update(t.Context(), db, func(tx *txn.Tx) error {
					for calls = 0; tx.Err() == nil && calls < 2*limit/size; calls++ {
						write(tx, calls)
					}
					return nil
				})
				require.ErrorIs(t, err, model.ErrTooLarge, "%T, %s", db, name)
				require.InEpsilon(t, limit/size, calls, 0.03, "%T, %s", db, name)
			}
		}
	})
}

func TestReplacedWritesDoNotCountTowardTheSize(t *testing.T) {
	withStore(t, nil, func(f fixture) {
		half := make([]byte, testEntryBytes/2)
		require.NoError(f, txn.Update(f.ctx, f.db, func(tx *txn.Tx) error {
			for i := range 10 {
				key := fmt.Append(nil, "k", i)
				tx.Put(key, half)
				tx.Put(key, half)
				tx.DeletePrefix(key)
			}
			tx.Put(b("k"), half)
			return nil
		}))
	})
}

func TestAStoreWithLargerSegmentsTakesLargerUpdates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		larger := func(_ int, o *kv.HostOptions) { o.Groups[0].SegmentSize = 32 << 20 }
		c := kvtest.NewWith(t, 1, kvtest.Options{Configure: larger})
		for _, db := range []model.DB{c.Store(0), c.Client()} {
			require.NoError(t, txn.Update(t.Context(), db, func(tx *txn.Tx) error {
				for i := range 5 {
					tx.Put(fmt.Append(nil, i), make([]byte, 1<<20))
				}
				return nil
			}))
		}
	})
}

func TestPutAllEndsASequenceThatIsTooLarge(t *testing.T) {
	withStore(t, nil, func(f fixture) {
		const rows = 4 * kvlimit.MaxOps
		numbers := table.New[int, int]("numbers")
		putAll := func(keys int) (taken int, _ error) {
			err := txn.Update(f.ctx, f.db, func(tx *txn.Tx) error {
				numbers.PutAll(tx, func(yield func(int, int) bool) {
					for taken = 0; taken < rows && yield(taken%keys, taken); taken++ {
					}
				})
				return nil
			})
			return taken, err
		}
		taken, err := putAll(rows)
		require.ErrorIs(f, err, model.ErrTooLarge)
		require.Less(f, taken, kvlimit.MaxOps)

		_, err = putAll(1)
		require.NoError(f, err, "rows that replace each other")
		last, err := numbers.On(f.db).Get(f.ctx, 0)
		require.NoError(f, err)
		require.Equal(f, rows-1, last)
	})
}
