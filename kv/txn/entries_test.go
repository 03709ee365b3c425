package txn_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

func TestALargeTransactionSeesItsOwnWritesInOrder(t *testing.T) {
	withStore(t, nil, func(f fixture) {
		random := rand.New(rand.NewPCG(1, 2))
		want := map[string]string{}
		check := func(tx *txn.Tx, prefix string) {
			keys := slices.Sorted(maps.Keys(want))
			keys = slices.DeleteFunc(keys, func(key string) bool { return !strings.HasPrefix(key, prefix) })
			for item, err := range tx.Range(model.RangeOptions{Prefix: b(prefix)}) {
				require.NoError(f, err)
				require.Equal(f, keys[0], string(item.Key))
				require.Equal(f, want[keys[0]], string(item.Value))
				keys = keys[1:]
			}
			require.Empty(f, keys)
		}
		require.NoError(f, txn.Update(f.ctx, f.db, func(tx *txn.Tx) error {
			for step := range 2000 {
				key := fmt.Sprint(random.IntN(1000))
				item, _ := tx.Get(b(key))
				require.Equal(f, want[key], string(item.Value))
				if step%20 == 0 {
					check(tx, key[:min(2, len(key))])
				}
				want[key] = fmt.Sprint(step)
				tx.Put(b(key), b(want[key]))
			}
			return nil
		}))
		require.NoError(f, txn.Read(f.ctx, f.db, func(tx *txn.Tx) error {
			check(tx, "")
			return nil
		}))
	})
}
