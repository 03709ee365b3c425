package table_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/backup"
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
		_, err := undo.Prefix(ctx, store, undo.Options{Prefix: []byte("sales/row/"), Revision: before, Overwrite: true})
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

// afterWrites calls a function after each transaction that writes.
type afterWrites struct {
	*kv.Store
	after func()
}

func (db *afterWrites) Txn(ctx context.Context, txn kv.Txn) (kv.TxnResult, error) {
	result, err := db.Store.Txn(ctx, txn)
	if !txn.ReadOnly() {
		db.after()
	}
	return result, err
}

// saleGets returns each way to get a row without an Update.
func saleGets(ctx context.Context, db kv.DB) map[string]func(*table.Table[string, saleV2], string) (saleV2, error) {
	type sales = *table.Table[string, saleV2]
	return map[string]func(sales, string) (saleV2, error){
		"get":   func(s sales, key string) (saleV2, error) { return s.On(db).Get(ctx, key) },
		"local": func(s sales, key string) (saleV2, error) { return s.On(db).At(kv.Local).Get(ctx, key) },
		"read": func(s sales, key string) (row saleV2, err error) {
			err = kv.Read(ctx, db, func(tx *kv.Tx) error {
				row, err = s.Get(tx, key)
				return err
			})
			return row, err
		},
	}
}

// A restore writes the rows first, and then deletes the records of their migrations.
func TestAGetDuringARestoreLeavesNoRowUnmigrated(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		createOld(t, store, map[string]int{"a": 1})
		var file strings.Builder
		require.NoError(t, store.Backup(ctx, &file))
		for name, get := range saleGets(ctx, store) {
			s := salesWithoutIndex()
			require.NoError(t, table.Prepare(ctx, store, s))
			busy := &afterWrites{store, func() {
				_, err := get(s, "a")
				require.NoError(t, err, name)
			}}
			opts := backup.Options{Overwrite: true, Refused: func(error) bool { return false }}
			_, err := backup.Restore(ctx, busy, strings.NewReader(file.String()), opts)
			require.NoError(t, err)
			row, err := get(s, "a")
			require.NoError(t, err, name)
			assert.Equal(t, 10, row.Total, name)
			time.Sleep(time.Second) // The work in the background ends.
		}
	})
}

func TestAGetDuringAnUndoLeavesNoRowUnmigrated(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		createOld(t, store, map[string]int{"a": 1})
		opts := undo.Options{Prefix: []byte("sales/row/"), Revision: currentRevision(t, store), Overwrite: true}
		s := salesWithoutIndex()
		require.NoError(t, table.Prepare(ctx, store, s))
		opts.OnChange = func(c undo.Change) (err error) {
			if string(c.Key) == "sales/row/a" {
				_, err = s.On(store).Get(ctx, "a")
			}
			return err
		}
		_, err := undo.Prefix(ctx, store, opts)
		require.NoError(t, err)
		row, err := s.On(store).Get(ctx, "a")
		require.NoError(t, err)
		require.Equal(t, 10, row.Total)
	})
}

// A large undo writes the rows that shrink before the marks that it creates.
func TestAGetNoticesAMarkThatComesBackAfterItsRow(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		beginRollout(t, db)
		createOld(t, db, map[string]int{"late": 2})
		past := dump(t, db, "sales/")
		s := newSales()
		require.NoError(t, table.Prepare(ctx, db, s))
		var row saleV2
		for _, key := range []string{"sales/row/late", "sales/migration/~/late"} {
			putRaw(t, db, key, past[key])
			var err error
			row, err = s.On(db).Get(ctx, "late")
			require.NoError(t, err)
		}
		require.Equal(t, 20, row.Total)
	})
}

// allReads counts the requests that may read.
type allReads struct {
	kv.DB
	requests int
}

func (db *allReads) Txn(ctx context.Context, txn kv.Txn) (kv.TxnResult, error) {
	db.requests++
	return db.DB.Txn(ctx, txn)
}

func (db *allReads) Range(ctx context.Context, opts kv.RangeOptions) (kv.RangeResult, error) {
	db.requests++
	return db.DB.Range(ctx, opts)
}

func (db *allReads) GetWith(ctx context.Context, key []byte, opts kv.GetOptions) (kv.GetResult, error) {
	db.requests++
	return db.DB.GetWith(ctx, key, opts)
}

func TestAGetOfAMigratedRowTakesOneRequest(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		createOld(t, store, map[string]int{"a": 1})
		require.NoError(t, table.Prepare(ctx, store, salesWithoutIndex()))
		db := &allReads{DB: store}
		for name, get := range saleGets(ctx, db) {
			s := salesWithoutIndex()
			for range 2 { // The first one is a first use.
				db.requests = 0
				row, err := get(s, "a")
				require.NoError(t, err)
				require.Equal(t, 10, row.Total)
			}
			assert.Equal(t, 1, db.requests, name)
		}
	})
}

// A restore into an empty store gives all records one revision.
func TestAGetNoticesThatOnlyTheLastOfTwoRestoredMigrationsIsReverted(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		beginRollout(t, store)
		restoreEarlier := backUp(t, store)
		s := salesWithoutIndex().Migrate("twice", func(_ string, row *saleV2) error {
			row.Total *= 2
			return nil
		})
		require.NoError(t, table.Prepare(ctx, store, s))
		restoreLater := backUp(t, store)
		require.NoError(t, s.Drop(ctx, store, table.BulkOptions{}))
		for _, restore := range []func(){restoreLater, restoreEarlier} {
			restore()
			row, err := s.On(store).Get(ctx, "a")
			require.NoError(t, err)
			require.Equal(t, 20, row.Total)
		}
	})
}

// The undo of release 0.12 reverts the rows and the migration's record, and leaves the catalog as it is.
func TestAPutAfterTheLossOfAMigrationsRecordIsNotMigrated(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		createOld(t, store, map[string]int{"a": 1, "b": 2})
		oldRows := dump(t, store, "sales/row/")
		s := salesWithoutIndex()
		require.NoError(t, table.Prepare(ctx, store, s))
		require.Equal(t, 10, totalInUpdate(t, store, s, "a"))
		require.NoError(t, s.On(store).Put(ctx, "b", saleV2{2, 20}))
		for key, value := range oldRows {
			putRaw(t, store, key, value)
		}
		for key := range dump(t, store, "sales/migration/") {
			_, err := store.Delete(ctx, []byte(key))
			require.NoError(t, err)
		}
		require.NoError(t, s.On(store).Put(ctx, "b", saleV2{2, 21}))
		requireTotals(t, store, map[string]int{"a": 10, "b": 21})
	})
}
