//go:build upgrade

package main

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/table"
)

// The program given by -released can't invalidate a compact table's indexes, so nodes refuse its undo and restore.
func TestReleasedToolsLeaveCompactTables(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	s := oneNode(t)
	db := clientOfTables(t, s.endpoints)
	release := newScriptRun(t, *released)
	runRelease := func(args ...string) result {
		return release.run(scriptLine{args: append(args, "--endpoints", s.endpoints)})
	}
	requireRefused := func(r result) {
		t.Helper()
		require.NotZero(t, r.status)
		require.Contains(t, r.err, "compact is a compact table")
	}
	compact := table.New[int, article]("compact")
	legacy := table.NewWith[int, article]("legacy", table.Options{LegacyLayout: true})
	for _, items := range []*table.Table[int, article]{compact, legacy} {
		table.UniqueIndex(items, "name", func(a article) string { return a.Name })
		require.NoError(t, items.On(db).Put(ctx, 1, article{Name: "pen"}))
	}
	s.good("put", "own/catalog", `{"format":2}`)
	revision, err := db.Put(ctx, []byte("own/row/1"), []byte("pen"))
	require.NoError(t, err)
	before := fmt.Sprint(revision)
	backup := filepath.Join(t.TempDir(), "store.json")
	require.Zero(t, runRelease("backup", backup).status)
	require.NoError(t, compact.On(db).Put(ctx, 1, article{Name: "ink"}))
	require.NoError(t, legacy.On(db).Put(ctx, 1, article{Name: "ink"}))
	s.good("put", "own/row/1", "ink")

	requireRefused(runRelease("undo", "compact/row/", "--revision", before))
	requireRefused(runRelease("restore", "--overwrite", backup))
	requireRefused(runRelease("put", "compact/row/2", "as for a row that fits no transaction"))
	require.Regexp(t, `^ink\t1\t.*"ink".*\n$`, s.good("table", "rows", "compact", "--index", "name"))

	for _, prefix := range []string{"legacy/row/", "own/"} {
		r := runRelease("undo", prefix, "--revision", before)
		require.Zero(t, r.status, r.err)
	}
	require.Contains(t, s.good("table", "get", "legacy", "1"), "pen")
	require.Contains(t, s.good("get", "own/row/1"), "pen")

	s.good("undo", "compact/row/", "--revision", before)
	require.Contains(t, s.good("table", "get", "compact", "1"), "pen")

	s.good("del", "compact/catalog")
	requireRefused(runRelease("restore", "--overwrite", backup))
}
