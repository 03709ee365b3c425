package table_test

import (
	"bytes"
	"context"
	"sync"
	"testing"
	"time"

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

// afterRows calls a function once, after a read of a range of the sales.
type afterRows struct {
	*kv.Store
	once  sync.Once
	after func()
}

func (db *afterRows) Range(ctx context.Context, opts kv.RangeOptions) (kv.RangeResult, error) {
	result, err := db.Store.Range(ctx, opts)
	if len(result.Items) > 0 && bytes.HasPrefix(result.Items[0].Key, []byte("sales/row/")) {
		db.once.Do(db.after)
	}
	return result, err
}

// The pass has left the row as it was, so its revision is from before the migration.
func TestAMirrorWithARetiredMigrationLoadsARowThatIsBeingReplaced(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		require.NoError(t, salesAfterDrop().On(store).Put(ctx, "a", saleV2{1, 10}))
		keep := func(string, *saleV2) error { return nil }
		require.NoError(t, table.Prepare(ctx, store, salesAfterDrop().Migrate("total", keep)))
		s := salesRetired()
		db := &afterRows{Store: store, after: func() { _ = s.On(store).Put(ctx, "a", saleV2{2, 20}) }}
		m := s.Mirror(ctx, db)
		defer m.Close()
		time.Sleep(time.Minute)
		row, err := m.Get(ctx, "a")
		require.NoError(t, err)
		require.Equal(t, 20, row.Total)
	})
}
