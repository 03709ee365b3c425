package undo_test

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/undo"
)

const (
	readyCatalog  = `a/t/catalog={"format":1,"indexes":{"i":{"state":"ready","generation":1,"type":"string"}}}`
	markedCatalog = `a/t/catalog={"format":1,"indexes":{"i":{"state":"unbuilt","generation":1,"rebuild":true}}}`
	pastTable     = readyCatalog + " a/t/index/i/1/row/1=old a/t/row/1=old a/t/row/2=old"
	tableChanges  = "a/t/index/i/1/row/1=new a/t/migration/m=done a/t/row/1=new a/t/row/2"
)

func TestUndoLeavesIndexesConsistentOrMarked(t *testing.T) {
	const migrated = "a/t/migration/m=done"
	for name, c := range map[string]struct {
		prefix, before, during, catalog, migrations string
		onlyMissing                                 bool
	}{
		"whole table":      {prefix: "a/", catalog: readyCatalog},
		"deleted table":    {prefix: "a/t/", before: "a/", onlyMissing: true, catalog: readyCatalog},
		"all rows":         {prefix: "a/t/row/", catalog: markedCatalog},
		"one row":          {prefix: "a/t/row/1", catalog: markedCatalog, migrations: migrated},
		"only the index":   {prefix: "a/t/index/", catalog: markedCatalog, migrations: migrated},
		"skipped keys":     {prefix: "a/", before: "a/t/migration/", onlyMissing: true, catalog: readyCatalog},
		"concurrent write": {prefix: "a/", during: "a/t/row/3=x", catalog: markedCatalog},
		"rebuilt since": {
			prefix: "a/",
			before: `a/t/catalog={"format":1,"ttl":true,"indexes":{"i":{"state":"ready","generation":2}}}`,
			catalog: `a/t/catalog={"format":1,"ttl":true,` +
				`"indexes":{"i":{"state":"unbuilt","generation":2,"rebuild":true}}}`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, 1, nil, func(t *testing.T, f *fixture) {
				opts := undo.Options{Prefix: []byte(c.prefix), Revision: f.write(pastTable), OnlyMissing: c.onlyMissing}
				opts.Overwrite = !c.onlyMissing
				opts.OnChange = func(undo.Change) error {
					f.write("other=1 " + c.during)
					return nil
				}
				f.write(tableChanges)
				f.write("other=1 " + c.before)
				_, err := undo.Prefix(f.ctx, f.store, opts)
				require.NoError(t, err)
				require.Equal(t, c.catalog, f.content("a/t/catalog"))
				require.Equal(t, c.migrations, f.content("a/t/migration/"))
			})
		})
	}
}

func TestAnInterruptedUndoLeavesMarksThatARepetitionRemoves(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		opts := undo.Options{All: true, Revision: f.write(pastTable), Overwrite: true}
		opts.OnChange = func(undo.Change) error { return errors.New("interrupted") }
		f.write(tableChanges)
		_, err := undo.Prefix(f.ctx, f.store, opts)
		require.Error(t, err)
		require.Equal(t, markedCatalog, f.content("a/t/catalog"))
		f.undo(undo.Options{Revision: opts.Revision})
		require.Equal(t, pastTable, f.content(""))
	})
}

func TestUndoTreatsKeysThatOnlyLookLikeCatalogsAsAnyOthers(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		const past = `a/s/catalog=shoes a/s/row/1=1 ` +
			`a/t/catalog={"format":1,"title":"","indexes":{"i":{"state":"ready"}}} a/t/row/1=1 a/t/row/` + readyCatalog
		good := f.write(past)
		f.write("a/s/catalog=hats a/s/row/ a/t/row/ a/u/catalog=socks")
		f.undo(undo.Options{Revision: good})
		require.Equal(t, past, f.content(""))
	})
}

func TestMigrationRecordsStayUnlessAllRowsGoBack(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		good := f.write(pastTable + " a/t/migration/m=begun")
		f.write("a/t/migration/ a/t/row/1=new")
		_, err := undo.Prefix(f.ctx, f.store, undo.Options{Prefix: []byte("a/t/row/"), Revision: good, OnlyMissing: true})
		require.NoError(t, err)
		require.Empty(t, f.content("a/t/migration/"))

		f.putOld(2)
		good = f.write("other=1")
		rows := f.prepareMigrated()
		f.write(marker)
		opts := undo.Options{All: true, Revision: good, Overwrite: true, OnChange: func(c undo.Change) error {
			if c.Action != undo.SkipLock {
				return nil
			}
			return rows.On(f.store).Put(f.ctx, 1, "x+")
		}}
		done, err := undo.Prefix(f.ctx, f.store, opts)
		require.NoError(t, err)
		require.EqualValues(t, 2, done.Keys[undo.SkipConflict], "the row and the record")
		require.NotEmpty(t, f.content("t/migration/more"))
		f.requireMigratedOnce(2)
	})
}

func TestOnlyMissingBringsBackNoDroppedIndex(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		good := f.write(readyCatalog + " a/t/row/1=old")
		f.write(`a/t/catalog={"format":1,"indexes":{}} a/t/row/`)
		f.undo(undo.Options{Revision: good, OnlyMissing: true})
		require.Equal(t, "a/t/row/1=old", f.content("a/t/row/"))
		require.NotContains(t, f.content("a/t/catalog"), `"i"`)
	})
}
