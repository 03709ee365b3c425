package undo_test

import (
	"errors"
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
