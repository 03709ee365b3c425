package table_test

import (
	"context"
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/table/tableview"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

func TestFloatsAreIndexedInNumericOrder(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		prices := table.New[int, float64]("prices")
		byPrice := table.UniqueIndex(prices, "price", func(p float64) float64 { return p })
		sorted := []float64{
			math.Inf(-1), -math.MaxFloat64, -2.5, -math.SmallestNonzeroFloat64, 0,
			math.SmallestNonzeroFloat64, 0.1, 2, 10, math.Inf(1),
		}
		for i, price := range sorted {
			require.NoError(t, prices.On(store).Put(ctx, -i, price))
		}
		var got []float64
		for row, err := range byPrice.Query().Rows(ctx, store) {
			require.NoError(t, err)
			got = append(got, row.Value)
		}
		require.Equal(t, sorted, got)
		require.Equal(t, []int{-6, -7}, keysOf(t, byPrice.Query().From(0.1).To(10).Rows(ctx, store)))
		require.ErrorIs(t, prices.On(store).Put(ctx, 1, math.Copysign(0, -1)), table.ErrDuplicate)
		require.ErrorContains(t, prices.On(store).Put(ctx, 1, -2.5), "both have -2.5")
		require.ErrorContains(t, prices.On(store).Put(ctx, 1, math.NaN()), "NaN")
		require.NoError(t, byPrice.Verify(ctx, store))
	})
}

func TestAConstantMatchesAFloat32InATuple(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		type rating struct {
			Stars float32
			Name  string
		}
		ratings := table.New[int, rating]("ratings")
		byStars := table.Index(ratings, "stars", func(r rating) rating { return r })
		require.NoError(t, kv.Update(ctx, store, func(tx *kv.Tx) error {
			ratings.PutAll(tx, slices.All([]rating{{0.1, "a"}, {4, "b"}}))
			return nil
		}))
		require.Equal(t, []int{0}, keysOf(t, byStars.Query().Prefix(0.1).Rows(ctx, store)))
		require.Equal(t, []int{1}, keysOf(t, byStars.Query().Prefix(4).Rows(ctx, store)))
	})
}

func TestCommandsFindAFloatAsItsRowPrintsIt(t *testing.T) {
	type size struct {
		Narrow float32
		Wide   float64
	}
	onEachCodec(t, func(t *testing.T, ctx context.Context, store *kv.Store, codec table.Codec) {
		sizes := table.NewWith[int, size]("sizes", table.Options{Codec: codec})
		table.Index(sizes, "size", func(s size) size { return s })
		// As a float32, 0.1 is rounded up and 0.7 down.
		for key, s := range []size{{0.1, 0.1}, {0.5, float64(float32(0.3))}, {0.7, 0}} {
			require.NoError(t, sizes.On(store).Put(ctx, key, s))
		}
		view, err := tableview.NewReader(store, tableview.Options{}).Open(ctx, "sizes", tableview.Declared{})
		require.NoError(t, err)
		for _, c := range []struct{ equal, from, to, want string }{
			{equal: "0.1", want: "0"}, {equal: "0.10000000149011612", want: "0"}, {equal: "0.1 0.1", want: "0"},
			{equal: "0.100000001"}, {equal: "0.5 0.3"}, {from: "0.7", want: "2"}, {from: "0.1", to: "0.7", want: "01"},
		} {
			words := tableview.SplitWords
			query := tableview.Query{Index: "size", Equal: words(c.equal), From: words(c.from), To: words(c.to)}
			selection, err := view.Select(ctx, query)
			require.NoError(t, err)
			keys := ""
			for row, err := range selection.Rows(ctx) {
				require.NoError(t, err)
				keys += row.Key.String()
			}
			require.Equal(t, c.want, keys, "%+v", c)
		}
	})
}
