package pebble

import (
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"
)

// Pebble holds a table's value blocks in memory until the table is complete, each in a large buffer.
func TestOldVersionsDoNotGoIntoValueBlocks(t *testing.T) {
	t.Parallel()
	s, err := Open("dir", Options{FS: vfs.NewMem()})
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close()) }()
	e, err := s.Engine(1, 1)
	require.NoError(t, err)
	for range 100 {
		b := e.Begin()
		b.Advance()
		_, err = b.Put([]byte("key"), make([]byte, 1024), 0)
		require.NoError(t, err)
		require.NoError(t, b.Commit(1+e.Applied()))
	}
	require.NoError(t, e.Flush())
	levels, err := s.db.SSTables(pebble.WithProperties())
	require.NoError(t, err)
	tables := slices.Concat(levels...)
	require.NotEmpty(t, tables)
	for _, table := range tables {
		require.Zero(t, table.Properties.NumValueBlocks)
	}
}

func TestIteratorsAreReusedUnlessMemoryIsScarce(t *testing.T) {
	t.Parallel()
	require.Equal(t, maxIdleIterators, Options{CacheBytes: 8 << 20}.idleIterators())
	require.Equal(t, 2, Options{CacheBytes: 8 << 20, MergeBytes: 64 << 20}.idleIterators())
	require.Zero(t, Options{MergeBytes: 8 << 20}.idleIterators())
}
