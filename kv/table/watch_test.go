package table_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

func TestEachReaderOfAMirrorGetsItsOwnCopyOfOneMigratedRow(t *testing.T) {
	type tagged struct {
		Price int
		Tags  []int
	}
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		createOld(t, store, map[string]int{"early": 1})
		calls := 0
		rows := table.New[string, tagged]("sales").Migrate("tag", func(_ string, row *tagged) error {
			calls++
			row.Tags = []int{calls, 10 / row.Price}
			return nil
		})
		require.NoError(t, table.Prepare(ctx, store, rows))
		createOld(t, store, map[string]int{"late": 2, "panics": 0})
		m := rows.Mirror(ctx, store)
		defer m.Close()
		for _, key := range []string{"early", "late"} {
			first, err := m.Get(ctx, key)
			require.NoError(t, err)
			want := first.Tags[0]
			first.Tags[0] = -1
			second, err := m.Get(ctx, key)
			require.NoError(t, err)
			require.Equal(t, want, second.Tags[0], key)
		}
		_, err := m.Get(ctx, "panics")
		require.ErrorContains(t, err, "divide by zero")
	})
}
