package undo_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
	"github.com/ledgerkv/ledgerkv/kv/undo"
)

// prepareMigrated starts a program whose migration appends a plus sign to each row of the table t.
func (f *fixture) prepareMigrated() *table.Table[int, string] {
	rows := table.New[int, string]("t").Migrate("more", func(_ int, v *string) error {
		*v += "+"
		return nil
	})
	require.NoError(f.t, table.Prepare(f.ctx, f.store, rows))
	return rows
}

// putOld puts n rows that have had no migration.
func (f *fixture) putOld(n int) *table.Table[int, string] {
	rows := table.New[int, string]("t")
	for i := range n {
		require.NoError(f.t, rows.On(f.store).Put(f.ctx, i, "x"))
	}
	return rows
}

func (f *fixture) requireMigratedOnce(n int) {
	f.t.Helper()
	rows := f.prepareMigrated()
	for i := range n {
		var value string
		require.NoError(f.t, kv.Update(f.ctx, f.store, func(tx *kv.Tx) (err error) {
			value, err = rows.Get(tx, i)
			return err
		}))
		require.Equal(f.t, "x+", value, "row %d", i)
	}
}

// undoDeleteAround deletes the four rows of a table in two batches, and takes that back.
func (f *fixture) undoDeleteAround(rows *table.Table[int, string], between func()) {
	progress := func(deleted int) {
		if deleted == 2 {
			between()
		}
	}
	_, err := rows.Query().Delete(f.ctx, f.store, table.BulkOptions{BatchRows: 2, Progress: progress})
	require.NoError(f.t, err)
	d, parts := f.parts()
	require.Equal(f.t, []string{"[t/:4]"}, parts)
	_, err = undo.Prefix(f.ctx, f.store, undo.Options{Delete: d.ID})
	require.NoError(f.t, err)
}

func TestAMigrationBetweenTheStepsOfADeleteReachesEachRowOnce(t *testing.T) {
	run(t, 1, nil, func(_ *testing.T, f *fixture) {
		f.undoDeleteAround(f.putOld(4), func() { f.prepareMigrated() })
		f.requireMigratedOnce(4)
	})
}

func TestAnIndexThatWasBuiltBetweenTheStepsOfADeleteGetsAllRows(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		prepare := func() *table.Secondary[string, int, string] {
			rows := table.New[int, string]("t")
			index := table.Index(rows, "value", func(v string) string { return v })
			require.NoError(t, table.Prepare(f.ctx, f.store, rows))
			return index
		}
		f.undoDeleteAround(f.putOld(4), func() { prepare() })
		require.NoError(t, prepare().Verify(f.ctx, f.store))
	})
}

func TestTheRowsOfADroppedTableAreNotMigratedAgain(t *testing.T) {
	killed := errors.New("killed")
	for name, opts := range map[string]undo.Options{
		"table":     {Table: "t"},
		"overwrite": {Table: "t", Overwrite: true},
		"killed": {All: true, OnChange: func(c undo.Change) error {
			if c.Action == undo.Create && string(c.Key[:5]) == "t/row" {
				return killed
			}
			return nil
		}},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, 1, nil, func(t *testing.T, f *fixture) {
				f.putOld(3)
				rows := f.prepareMigrated()
				opts.Revision = f.write("other=1")
				require.NoError(t, rows.Drop(f.ctx, f.store, table.BulkOptions{}))
				if _, err := undo.Prefix(f.ctx, f.store, opts); !errors.Is(err, killed) {
					require.NoError(t, err)
				}
				f.requireMigratedOnce(3)
			})
		})
	}
}

func (f *fixture) undoWith(opts undo.Options) {
	f.t.Helper()
	_, err := undo.Prefix(f.ctx, f.store, opts)
	require.NoError(f.t, err)
}

func TestARowWithItsPastValueGetsItsPastMeaning(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		f.putOld(2)
		good := f.write("other=1")
		require.NoError(t, f.prepareMigrated().On(f.store).Put(f.ctx, 1, "x"))
		f.undoWith(undo.Options{Table: "t", Fields: []string{"1"}, Revision: good, Overwrite: true})
		f.requireMigratedOnce(2)
	})
}

func TestARecordThatWasDeletedByMistakeReturnsAsItWas(t *testing.T) {
	for _, way := range []string{"delete", "prefix"} {
		t.Run(way, func(t *testing.T) {
			run(t, 1, nil, func(t *testing.T, f *fixture) {
				old := f.putOld(2)
				f.prepareMigrated()
				require.NoError(t, old.On(f.store).Put(f.ctx, 2, "x"))
				good := f.write("other=1")
				_, err := f.store.DeletePrefix(f.ctx, []byte("t/migration/"))
				require.NoError(t, err)
				_, err = undo.Prefix(f.ctx, f.store, undo.Options{All: true, Revision: good})
				require.ErrorContains(t, err, "first undo t/migration/")
				opts := undo.Options{Prefix: []byte("t/migration/"), Revision: good}
				if way == "delete" {
					d, _ := f.parts()
					opts = undo.Options{Delete: d.ID}
				}
				f.undoWith(opts)
				f.requireMigratedOnce(3)
			})
		})
	}
}

func TestAnUndoToBeforeATableRemovesItsMigrationsAfterItsRows(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		good := f.write("other=1")
		old := f.putOld(2)
		f.prepareMigrated()
		require.NoError(t, old.On(f.store).Put(f.ctx, 2, "x"))
		f.undoWith(undo.Options{All: true, Revision: good, Overwrite: true})
		require.Equal(t, "other=1", f.content(""))
	})
}

func TestARestoreKeepsAMigrationThatANewerRowHasHad(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		s := newShop(f, 1, 2, false)
		before := s.now()
		prices, _ := s.version(-1)
		require.NoError(t, table.Prepare(f.ctx, f.store, prices))
		require.NoError(t, prices.On(f.store).Put(f.ctx, 7, price{Euros: 7, Cents: 700, Had: "ab"}))
		s.checkDuring(func() {
			done, err := s.restore(before.file, nothing)
			require.NoError(t, err)
			require.Equal(t, []string{"t"}, done.MixedTables)
			// The old version must still know to keep the newer field.
			require.NoError(t, s.old.On(f.store).Put(f.ctx, 7, oldPrice{Euros: 7, Had: "ab", Pad: "new"}))
		})
	})
}

func TestRowsFromBeforeAChangeOfTypeAreConverted(t *testing.T) {
	type amount struct{ Value int }
	type text struct{ Value string }
	converted := func() *table.Table[int, text] {
		return table.Convert(table.New[int, text]("t"), "text", func(_ int, a amount) (text, error) {
			return text{fmt.Sprint(a.Value)}, nil
		})
	}
	for _, way := range []string{"one row", "all", "restore"} {
		t.Run(way, func(t *testing.T) {
			run(t, 1, nil, func(t *testing.T, f *fixture) {
				require.NoError(t, table.New[int, amount]("t").On(f.store).Put(f.ctx, 1, amount{5}))
				s := &shop{fixture: f}
				before := s.now()
				running := converted()
				require.NoError(t, table.Prepare(f.ctx, f.store, running))
				require.NoError(t, running.On(f.store).Put(f.ctx, 2, text{"newer"}))
				switch way {
				case "one row":
					one := []string{"1"}
					f.undoWith(undo.Options{Table: "t", Fields: one, Revision: before.revision, Overwrite: true})
				case "all":
					f.undoWith(undo.Options{All: true, Revision: before.revision, Overwrite: true})
					require.NoError(t, table.New[int, amount]("t").On(f.store).Put(f.ctx, 1, amount{5}))
				default:
					_, err := s.restore(before.file, nothing)
					require.NoError(t, err)
				}
				for _, program := range []*table.Table[int, text]{converted(), running} {
					require.NoError(t, table.Prepare(f.ctx, f.store, program))
					row, err := program.On(f.store).Get(f.ctx, 1)
					require.NoError(t, err)
					require.Equal(t, text{"5"}, row)
				}
			})
		})
	}
}

func TestAnExportOfRowsWithoutTheirMigrationsIsRefused(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		f.putOld(1)
		f.prepareMigrated()
		before := f.content("")
		s := &shop{fixture: f}
		_, err := s.restore(`{"items":[{"key":"t/row/0","value":""}],"count":1,"more":false}`, nothing)
		require.ErrorContains(t, err, "restore an export of all of t/")
		require.Equal(t, before, f.content(""))
	})
}

func TestARestoreOverRowsWithoutACatalogIsRefused(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		f.putOld(1)
		f.prepareMigrated()
		s := &shop{fixture: f}
		backup := s.now()
		f.write("t/catalog t/migration/")
		_, err := s.restore(backup.file, nothing)
		require.ErrorContains(t, err, "or delete t/row/")
		f.undoWith(undo.Options{All: true, Revision: backup.revision, ReviveAll: true})
		f.requireMigratedOnce(1)
	})
}

func TestTheRowsOfADroppedTableReturnWithItsCatalog(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		f.putOld(1)
		good := f.write("other=1")
		f.write("t/")
		f.undoWith(undo.Options{Prefix: []byte("t/row/"), Revision: good})
		require.NotEmpty(t, f.content("t/catalog"))
	})
}
