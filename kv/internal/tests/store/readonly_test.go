package store_test

import (
	"archive/zip"
	"bytes"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
	"github.com/ledgerkv/ledgerkv/node"
)

func smallService(dir string, engine kv.EngineKind) kv.Options {
	return kv.Options{
		Dir: dir, Engine: engine, Logger: slog.New(slog.DiscardHandler),
		GroupOptions: node.GroupOptions{SegmentSize: 1 << 16},
		Groups: []kv.GroupOptions{
			{GroupOptions: node.GroupOptions{ID: 2, Name: "other", SegmentSize: 1 << 16}, Store: true},
			{GroupOptions: node.GroupOptions{ID: 3, Name: "events", SegmentSize: 1 << 16}},
		},
	}
}

func TestReadOnlyStoreReadsAndRefusesWrites(t *testing.T) {
	for _, engine := range []kv.EngineKind{kv.BTree, kv.Pebble} {
		t.Run(string(engine), func(t *testing.T) {
			ctx, dir, scratch, key := t.Context(), t.TempDir(), t.TempDir(), []byte("k")
			t.Setenv("TMPDIR", scratch)
			names := table.New[int, string]("names")
			byName := table.Index(names, "name", func(name string) string { return name })
			service, err := kv.Open(smallService(dir, engine))
			require.NoError(t, err)
			require.NoError(t, table.Prepare(ctx, service, names))
			require.NoError(t, names.On(service).Put(ctx, 7, "ann"))
			first, err := service.Put(ctx, key, []byte("old"))
			require.NoError(t, err)
			last, err := service.Put(ctx, key, []byte("new"))
			require.NoError(t, err)
			_, err = service.Host().Store("other").Put(ctx, key, []byte("other"))
			require.NoError(t, err)
			_, err = kv.OpenReadOnly(ctx, dir, kv.ReadOnlyOptions{})
			require.ErrorContains(t, err, "in use by a running node")
			require.NoError(t, service.Close())

			s, err := hosttest.OpenUnchanged(t, dir, kv.ReadOnlyOptions{})
			require.NoError(t, err)
			require.True(t, s.Confirmed())
			item, err := s.Get(ctx, key)
			require.NoError(t, err)
			require.Equal(t, "new", string(item.Value))
			old, err := s.GetWith(ctx, key, kv.GetOptions{Revision: first})
			require.NoError(t, err)
			require.Equal(t, "old", string(old.Item.Value))
			_, err = s.GetWith(ctx, key, kv.GetOptions{Level: kv.AtLeastRevision(last + 1)})
			require.ErrorIs(t, err, kv.ErrFutureRevision)
			require.NoError(t, kv.Read(ctx, s, func(tx *kv.Tx) error {
				name, err := names.Get(tx, 7)
				require.Equal(t, "ann", name)
				return err
			}))
			var found []string
			for name, err := range byName.All(ctx, s, "ann") {
				require.NoError(t, err)
				found = append(found, name)
			}
			require.Equal(t, []string{"ann"}, found)
			require.NoError(t, table.Prepare(ctx, s, names), "nothing is pending")

			_, err = s.Put(ctx, key, nil)
			require.ErrorIs(t, err, kv.ErrReadOnly)
			err = names.On(s).Put(ctx, 8, "bob")
			require.ErrorIs(t, err, kv.ErrReadOnly)
			require.ErrorContains(t, err, "use Open to write")
			_, err = s.ReadStream(ctx, "any", kv.StreamReadOptions{})
			require.ErrorIs(t, err, errors.ErrUnsupported)
			mirror := table.New[string, int]("any").Mirror(ctx, s)
			defer mirror.Close()
			_, err = mirror.Snapshot(ctx)
			require.ErrorIs(t, err, errors.ErrUnsupported)
			require.NoError(t, ctx.Err(), "the mirror does not retry")

			other, err := hosttest.OpenUnchanged(t, dir, kv.ReadOnlyOptions{Group: "other"})
			require.NoError(t, err)
			item, err = other.Get(ctx, key)
			require.NoError(t, err)
			require.Equal(t, "other", string(item.Value))
			_, err = kv.OpenReadOnly(ctx, dir, kv.ReadOnlyOptions{Group: "events"})
			require.ErrorContains(t, err, "is a log")
			_, err = kv.OpenReadOnly(ctx, dir, kv.ReadOnlyOptions{Group: "typo"})
			require.ErrorIs(t, err, kv.ErrNoGroup)

			require.NoError(t, errors.Join(s.Close(), other.Close()))
			_, err = s.Get(ctx, key)
			require.ErrorIs(t, err, kv.ErrClosed)
			require.Len(t, hosttest.DescribeFiles(t, scratch), 1, "the copies are deleted")
		})
	}
}

func TestReadOnlyStoresKeepNobodyOut(t *testing.T) {
	t.Parallel()
	opts := smallService(t.TempDir(), kv.BTree)
	service, err := kv.Open(opts)
	require.NoError(t, err)
	_, err = service.Put(t.Context(), []byte("k"), nil)
	require.NoError(t, errors.Join(err, service.Close()))
	var readers [4]*kv.ReadOnlyStore
	var opening sync.WaitGroup
	for i := range readers {
		opening.Go(func() {
			var err error
			readers[i], err = kv.OpenReadOnly(t.Context(), opts.Dir, kv.ReadOnlyOptions{})
			assert.NoError(t, err)
		})
	}
	opening.Wait()
	require.False(t, t.Failed())

	service, err = kv.Open(opts)
	require.NoError(t, err)
	_, err = service.Delete(t.Context(), []byte("k"))
	require.NoError(t, errors.Join(err, service.Close()))
	for _, s := range readers {
		_, err := s.Get(t.Context(), []byte("k"))
		require.NoError(t, errors.Join(err, s.Close()))
	}
}

// A copy of a running node's files is what a kill would leave.
func TestReadOnlyStoreAfterACrashOrDamage(t *testing.T) {
	t.Parallel()
	opts := smallService(t.TempDir(), kv.BTree)
	service, err := kv.Open(opts)
	require.NoError(t, err)
	for _, value := range []string{"the first value", "the last value"} {
		_, err = service.Put(t.Context(), []byte("k"), []byte(value))
		require.NoError(t, err)
	}
	killed := t.TempDir()
	// A file that the node renames meanwhile fails the copy, so only the parts that are read are copied.
	for _, pattern := range []string{"[A-Z]*", "groups/*/GROUP", "groups/*/base-????????", "groups/*/*/*.seg"} {
		names, err := fs.Glob(os.DirFS(opts.Dir), pattern)
		require.NoError(t, err)
		for _, name := range names {
			content, err := os.ReadFile(filepath.Join(opts.Dir, name))
			require.NoError(t, err)
			require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(killed, name)), 0o700))
			require.NoError(t, os.WriteFile(filepath.Join(killed, name), content, 0o400))
		}
	}
	require.NoError(t, service.Close())
	// edit returns a copy of a directory, with a change to the segment that holds the values.
	edit := func(from string, change func(segment []byte)) string {
		dir := t.TempDir()
		require.NoError(t, os.CopyFS(dir, os.DirFS(from)))
		names, err := filepath.Glob(filepath.Join(dir, "groups/*1/*/*0.seg"))
		require.NoError(t, err)
		require.Len(t, names, 1)
		segment, err := os.ReadFile(names[0])
		require.NoError(t, err)
		change(segment)
		require.NoError(t, os.WriteFile(names[0], segment, 0o600))
		return dir
	}
	torn := edit(killed, func(b []byte) { copy(b[bytes.Index(b, []byte("the last value"))+64:], "half a record") })
	for _, dir := range []string{killed, torn} {
		s, err := hosttest.OpenUnchanged(t, dir, kv.ReadOnlyOptions{})
		require.NoError(t, err)
		require.True(t, s.Confirmed())
		item, err := s.Get(t.Context(), []byte("k"))
		require.NoError(t, err)
		require.Equal(t, "the last value", string(item.Value))
	}

	damaged := edit(opts.Dir, func(b []byte) { b[bytes.Index(b, []byte("the first value"))]++ })
	_, err = hosttest.OpenUnchanged(t, damaged, kv.ReadOnlyOptions{})
	require.ErrorContains(t, err, "ledger verify")
	_, err = hosttest.OpenUnchanged(t, t.TempDir(), kv.ReadOnlyOptions{})
	require.ErrorContains(t, err, "expected the data directory of one node")
}

func TestReadOnlyStoreReadsReleasedTables(t *testing.T) {
	t.Parallel()
	files, err := zip.OpenReader("testdata/released-5f15072.zip")
	require.NoError(t, err)
	defer files.Close()
	for _, engine := range []string{"pebble", "btree"} {
		want, err := fs.ReadFile(files, engine+"/contents.txt")
		require.NoError(t, err)
		source, err := fs.Sub(files, engine+"/node")
		require.NoError(t, err)
		dir := t.TempDir()
		require.NoError(t, os.CopyFS(dir, source))
		s, err := hosttest.OpenUnchanged(t, dir, kv.ReadOnlyOptions{})
		require.NoError(t, err)
		var got strings.Builder
		listReleasedTables(t, s, &got)
		require.NotEmpty(t, got.String())
		require.Contains(t, string(want), got.String())
		_, err = kv.OpenReadOnly(t.Context(), dir, kv.ReadOnlyOptions{Group: "counter"})
		require.ErrorContains(t, err, "is not a store")
	}
}
