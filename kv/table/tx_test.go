package table_test

import (
	"context"
	"iter"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

func TestALoopSeesItsOwnWrites(t *testing.T) {
	balances := table.New[string, int]("balances")
	byBalance := table.Index(balances, "balance", func(n int) int { return n })
	for _, rowsIn := range []func(*kv.Tx) iter.Seq2[table.Row[string, int], error]{
		balances.Query().RowsIn, byBalance.Query().From(100).RowsIn,
	} {
		onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
			for _, key := range []string{"a", "b", "closed", "house"} {
				require.NoError(t, balances.On(store).Put(ctx, key, 100))
			}
			var seen []int
			require.NoError(t, kv.Update(ctx, store, func(tx *kv.Tx) error {
				for row, err := range rowsIn(tx) {
					require.NoError(t, err)
					seen = append(seen, row.Value)
					balances.Put(tx, "house", 100+10*len(seen))
					balances.Delete(tx, "closed")
				}
				return nil
			}))
			require.Equal(t, []int{100, 100, 120}, seen)
		})
	}
}

func TestANestedPutOfAnotherRowWorksInANewTable(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		users := newUsers()
		byCity := table.Index(users, "city", city)
		require.NoError(t, kv.Update(ctx, store, func(tx *kv.Tx) error {
			users.Put(tx, "ann", user{})
			return users.On(store).Put(tx.Context(), "bob", user{})
		}))
		require.Equal(t, []string{"ann", "bob"}, keysOf(t, byCity.Query().Rows(ctx, store)))
	})
}
