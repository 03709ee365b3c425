package table_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

var errBadRow = errors.New("a bad row")

func TestAConversionThatFailsOnARowChangesNothing(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		old, _ := parcels[string](nil, 1)
		large := parcel[string]{Zip: strings.Repeat("1", 1<<17)}
		rows := append(slices.Repeat([]parcel[string]{large}, 8), parcel[string]{}) // The large ones fill a batch.
		_, err := old.On(store).Load(ctx, slices.All(rows), table.BulkOptions{})
		require.NoError(t, err)
		fill(t, store, 1)
		before := dump(t, store, "parcels/row/")

		var calls []int
		first, crash := context.WithCancel(ctx)
		defer crash()
		next, _ := parcels[int](nil, 1)
		table.Convert(next, "zip", func(key int, p parcel[string]) (parcel[int], error) {
			calls = append(calls, key)
			if p.Zip == "" {
				crash()
				return parcel[int]{}, errBadRow
			}
			return parcel[int]{Zip: len(p.Zip)}, nil
		})
		later := table.Convert(newUsers(), "erase", func(string, user) (user, error) { return user{}, nil })
		require.Error(t, table.Prepare(first, store, next))
		calls = nil
		require.ErrorIs(t, table.Prepare(ctx, store, next, later), errBadRow)
		require.NotContains(t, calls, 0, "the rehearsal resumes")
		require.Equal(t, before, dump(t, store, "parcels/row/"))
		require.Empty(t, dump(t, store, "parcels/migration/"))
		require.Empty(t, dump(t, store, "users/migration/"))

		require.NoError(t, table.Prepare(ctx, store, old))
		require.NoError(t, old.On(store).Put(ctx, 8, parcel[string]{Zip: "1"}))
		require.NoError(t, table.Prepare(ctx, store, next, later))
	})
}

func TestTheNewVersionReplacesTheRowAtWhichItsConversionHasStopped(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		declare := func() *table.Table[int, int] {
			numbers := table.New[int, int]("numbers")
			table.UniqueIndex(numbers, "value", func(n int) int { return n })
			return numbers
		}
		values := make([]int, 262)
		for i := range values {
			values[i] = i
		}
		values[260] = -7
		_, err := declare().On(store).Load(ctx, slices.All(values), table.BulkOptions{})
		require.NoError(t, err)

		next := table.Convert(declare(), "scale", func(_, n int) (int, error) { return 1000 * max(n, -n), nil })
		rows := next.On(store)
		requireDuplicate(t, table.Prepare(ctx, store, next), 7, 260)
		require.ErrorIs(t, rows.Put(ctx, 261, 1), table.ErrEncodingMismatch)
		require.ErrorIs(t, rows.Put(ctx, 260, 8000), table.ErrDuplicate)
		require.NoError(t, rows.Put(ctx, 260, 7001))
		refusing := next.On(refuseWrite(store, "numbers/row/", kv.ErrQuota))
		require.ErrorIs(t, refusing.Put(ctx, 261, 1), table.ErrEncodingMismatch, "the next row can be converted")
		require.NoError(t, table.Prepare(ctx, store, next))
		for key, want := range map[int]int{259: 259_000, 260: 7001, 261: 261_000} {
			got, err := rows.Get(ctx, key)
			require.NoError(t, err)
			require.Equal(t, want, got)
		}
	})
}

func TestTheNewVersionReplacesTwoAdjacentRowsThatItCannotConvert(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		declare := func() *table.Table[int, int] {
			numbers := table.New[int, int]("numbers")
			table.UniqueIndex(numbers, "value", func(n int) int { return n })
			return numbers
		}
		values := make([]int, 262)
		for i := range values {
			values[i] = i
		}
		values[260] = -7
		values[261] = -8
		_, err := declare().On(store).Load(ctx, slices.All(values), table.BulkOptions{})
		require.NoError(t, err)
		next := table.Convert(declare(), "scale", func(_, n int) (int, error) { return 1000 * max(n, -n), nil })
		requireDuplicate(t, table.Prepare(ctx, store, next), 7, 260)
		require.NoError(t, txn.Update(ctx, store, func(tx *txn.Tx) error {
			next.Put(tx, 260, 7001)
			next.Put(tx, 261, 8001)
			return nil
		}))
		require.NoError(t, table.Prepare(ctx, store, next))
		for key, want := range map[int]int{260: 7001, 261: 8001} {
			got, err := next.On(store).Get(ctx, key)
			require.NoError(t, err)
			require.Equal(t, want, got)
		}
	})
}
