package undo_test

import (
	"bytes"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/undo"
)

func prefixes(words string) [][]byte { return bytes.Fields([]byte(words)) }

func TestAnUndoThatWouldDiscardAWriteWritesNothing(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		const keys = 5000 // The later write comes after several transactions' worth.
		f.fill("a/", keys)
		good := f.write("z/1=old")
		f.write("a/")
		for later, action := range map[string]undo.Action{"z/1=new z/2": undo.Update, "z/1=old z/2=new": undo.Delete} {
			last := f.write(later)
			opts := undo.Options{Prefixes: prefixes("a/ z/"), Revision: good}
			opts.OnChange = func(undo.Change) error { return errors.New("reported") }
			result, err := undo.Prefix(f.ctx, f.Client(), opts)
			require.ErrorIs(t, err, undo.ErrOverwrite)
			require.Equal(t, map[undo.Action]uint64{undo.Create: keys, action: 1}, result.Keys)
			require.Equal(t, last+1, f.write("other=1"))
		}
	})
}

func TestAnUndoKeepsWritesThatArriveAfterItsPlan(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		good := f.write("a/1=old a/2=old a/3=old")
		f.write("a/1 a/2 " + marker)
		opts := undo.Options{All: true, Revision: good, OnChange: func(c undo.Change) error {
			if c.Action == undo.SkipLock {
				f.write("a/boss a/1=new a/3=new a/4=new")
			}
			return nil
		}}
		result, err := undo.Prefix(f.ctx, f.store, opts)
		require.NoError(t, err)
		require.EqualValues(t, 1, result.Keys[undo.SkipConflict])
		require.Equal(t, "a/1=new a/2=old a/3=new a/4=new", f.content(""))
	})
}

func TestATablesUpkeepIsKeptAndRefusesNoUndo(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		opts := undo.Options{All: true, Revision: f.write(pastTable)}
		f.write("a/t/row/ a/t/index/i/1/compared=later " + markedCatalog)
		_, err := undo.Prefix(f.ctx, f.store, opts)
		require.NoError(t, err)
		const index = " a/t/index/i/1/compared=later a/t/index/i/1/row/1=old"
		require.Equal(t, markedCatalog+index+" a/t/row/1=old a/t/row/2=old", f.content(""))

		for _, lookalike := range []string{"b/catalog=shoes", "b/index/1=mine"} {
			f.write("b/")
			f.write(lookalike)
			_, err = undo.Prefix(f.ctx, f.store, opts)
			require.ErrorIs(t, err, undo.ErrOverwrite, lookalike)
		}
	})
}

func TestOverlappingPrefixesAreWrittenOnceAndTogether(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		good := f.write(pastTable + " b/1=old c/1=old")
		f.write("a/ b/ c/")
		opts := undo.Options{Prefixes: prefixes("c/ a/t/row/ a/t/ c/"), Revision: good}
		result, err := undo.Prefix(f.ctx, f.store, opts)
		require.NoError(t, err)
		require.Equal(t, map[undo.Action]uint64{undo.Create: 5}, result.Keys)
		require.Equal(t, pastTable+" c/1=old", f.content(""))
		row, err := f.store.Get(f.ctx, []byte("a/t/row/1"))
		require.NoError(t, err)
		other, err := f.store.Get(f.ctx, []byte("c/1"))
		require.NoError(t, err)
		require.Equal(t, row.ModRevision, other.ModRevision)
	})
}
