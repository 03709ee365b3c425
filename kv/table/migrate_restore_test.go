package table_test

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
	"github.com/ledgerkv/ledgerkv/kv/undo"
)

// backUp returns a function that restores the present keys over the store.
func backUp(t *testing.T, store *kv.Store) (restore func()) {
	var backup strings.Builder
	require.NoError(t, store.Backup(t.Context(), &backup))
	return func() {
		file := strings.NewReader(backup.String())
		require.NoError(t, kv.Restore(t.Context(), store, file, kv.RestoreOptions{Overwrite: true}))
	}
}

func totalInUpdate(t *testing.T, db kv.DB, s *table.Table[string, saleV2], key string) int {
	var row saleV2
	require.NoError(t, kv.Update(t.Context(), db, func(tx *kv.Tx) (err error) {
		row, err = s.Get(tx, key)
		return err
	}))
	return row.Total
}

func salesWithoutIndex() *table.Table[string, saleV2] {
	return table.New[string, saleV2]("sales").
		Migrate("total", func(_ string, row *saleV2) error { return addTotal(row.Price, &row.Total) })
}

func TestARunningProgramNoticesTheRestoreOfAnUnfinishedPass(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		loadOld(t, store, 300)
		s := salesWithoutIndex()
		var restore func()
		backUpOnce := func(string, int) {
			if restore == nil {
				restore = backUp(t, store)
			}
		}
		require.NoError(t, table.PrepareWith(ctx, store, table.PrepareOptions{Progress: backUpOnce}, s))
		require.Equal(t, 12990, totalInUpdate(t, store, s, "1299"))
		restore()
		require.Equal(t, 12990, totalInUpdate(t, store, s, "1299"))
	})
}

func TestAPutAfterTheUndoOfAMigrationIsNotMigrated(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		createOld(t, store, map[string]int{"a": 1, "b": 2})
		before := currentRevision(t, store)
		s := salesWithoutIndex()
		require.NoError(t, table.Prepare(ctx, store, s))
		require.Equal(t, 10, totalInUpdate(t, store, s, "a"))
		_, err := undo.Prefix(ctx, store, undo.Options{Prefix: []byte("sales/row/"), Revision: before})
		require.NoError(t, err)
		require.NoError(t, s.On(store).Put(ctx, "b", saleV2{2, 21}))
		requireTotals(t, store, map[string]int{"a": 10, "b": 21})
	})
}

func TestARestoreKeepsTheDebtOfANewerRow(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		beginRollout(t, store)
		restore := backUp(t, store)
		createOld(t, store, map[string]int{"read": 2, "updated": 3})
		restore()
		require.NoError(t, oldSales().On(store).Put(ctx, "updated", saleV1{4}))
		require.Equal(t, 20, totalInUpdate(t, store, salesWithoutIndex(), "read"))
		require.Equal(t, 40, totalInUpdate(t, store, salesWithoutIndex(), "updated"))
	})
}

func TestOldProgramsMarkTheirRowsAfterARestoreThatKeepsAMigration(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		createOld(t, store, map[string]int{"a": 1})
		restore := backUp(t, store)
		s := salesWithoutIndex()
		require.NoError(t, table.Prepare(ctx, store, s))
		require.NoError(t, s.On(store).Put(ctx, "newer", saleV2{2, 21}))
		restore()
		createOld(t, store, map[string]int{"late": 3})
		require.Equal(t, 30, totalInUpdate(t, store, s, "late"))
	})
}
