package table_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// salesAfterDrop is the version that has dropped the declaration of the migration.
func salesAfterDrop() *table.Table[string, saleV2] { return table.New[string, saleV2]("sales") }

func TestAProgramCannotReadARowThatOwesAMigrationWhichItHasDropped(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		beginRollout(t, db)
		createOld(t, db, map[string]int{"late": 2})
		later := salesAfterDrop()
		_, err := later.On(db).Get(ctx, "late")
		require.ErrorContains(t, err, "migration total has not finished; declare it again")
		_, err = salesAfterDrop().Query().Count(ctx, db)
		require.ErrorIs(t, err, table.ErrEncodingMismatch)
		require.ErrorIs(t, kv.Update(ctx, db, func(tx *kv.Tx) error {
			_, err := salesAfterDrop().Get(tx, "late")
			return err
		}), table.ErrEncodingMismatch)
		require.Equal(t, 10, totalInUpdate(t, db, later, "a"))
		_, err = oldSales().On(db).Get(ctx, "late")
		require.NoError(t, err)

		// A first use migrates the rows that it doesn't read, too.
		_, err = newSales().On(db).Get(ctx, "a")
		require.NoError(t, err)
		time.Sleep(time.Second)
		require.Equal(t, map[string]int{"a": 10, "late": 20}, totalsOf(t, later.Query().Rows(ctx, db)))

		createOld(t, db, map[string]int{"latest": 3})
		require.ErrorIs(t, kv.Update(ctx, db, func(tx *kv.Tx) error {
			_, err := later.Get(tx, "latest")
			return err
		}), table.ErrEncodingMismatch)
	})
}

func TestAProgramThatHasDroppedAnUnfinishedMigrationIsNotOld(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		createOld(t, db, map[string]int{"a": 1, "bad": -1})
		require.ErrorIs(t, table.Prepare(ctx, db, salesWithoutIndex()), errNegativePrice)
		require.NoError(t, oldSales().On(db).Delete(ctx, "bad"))
		later := salesAfterDrop()
		_, err := later.On(db).Get(ctx, "a")
		require.ErrorIs(t, err, table.ErrEncodingMismatch)
		require.NoError(t, later.On(db).Put(ctx, "during", saleV2{2, 20}))
		require.Equal(t, 20, totalInUpdate(t, db, later, "during"))

		require.NoError(t, table.Prepare(ctx, db, salesWithoutIndex()))
		require.NoError(t, later.On(db).Put(ctx, "after", saleV2{3, 30}))
		requireTotals(t, db, map[string]int{"a": 10, "during": 20, "after": 30})
	})
}

// The migration adds no field, so only its end tells a program that has dropped it from an old one.
func TestAnOutdatedReplicaMakesNoWriterLookOld(t *testing.T) {
	onThreeNodes(t, func(t *testing.T, ctx context.Context, cluster *kvtest.Cluster) {
		db := cluster.Store(0)
		require.NoError(t, salesAfterDrop().On(db).Put(ctx, "a", saleV2{Price: -1}))
		require.ErrorIs(t, table.Prepare(ctx, db, salesWithoutIndex()), errNegativePrice)
		behind := leaveBehind(t, cluster)
		mended := salesAfterDrop().Migrate("total", func(_ string, row *saleV2) error {
			row.Total += 10
			return nil
		})
		require.NoError(t, table.Prepare(ctx, db, mended))

		require.NoError(t, salesAfterDrop().On(behind).Put(ctx, "new", saleV2{3, 30}))
		require.Equal(t, map[string]int{"a": 10, "new": 30}, totalsOf(t, mended.Query().Rows(ctx, db)))
	})
}
