package pebble

import (
	"crypto/rand"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"
)

func TestTablesAreCompactedInSteps(t *testing.T) {
	t.Parallel()
	const memTable, tables = 64 << 10, 6
	s, err := openStore("store", Options{FS: vfs.NewMem(), MemTableBytes: memTable, NoCompactions: true})
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close()) }()
	e, err := s.Engine(1, 1)
	require.NoError(t, err)
	value := make([]byte, compactMemTables*memTable)
	for i := range tables {
		_, _ = rand.Read(value) // It never fails.
		key := e.ns.appendUnversionedKey(nil, heldAttributes, []byte{byte(i)})
		require.NoError(t, s.db.Set(key, value, pebble.NoSync))
		require.NoError(t, s.db.Flush())
	}
	require.NoError(t, e.compactTables())
	metrics := s.db.Metrics()
	require.Zero(t, metrics.Levels[0].TablesCount)
	require.GreaterOrEqual(t, metrics.Compact.Count, int64(tables/2))
}
