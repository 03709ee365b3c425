package kv

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/table"
)

// The page takes several calls of the store, each of which is cut by its size.
func TestALargePageDoesNotDelayCompaction(t *testing.T) {
	t.Parallel()
	s, err := Open(Options{Dir: t.TempDir()})
	require.NoError(t, err)
	defer s.Close()
	rows := table.New[int, []byte]("rows")
	_, err = rows.On(s).Load(t.Context(), func(yield func(int, []byte) bool) {
		for i := 0; i < 400 && yield(i, make([]byte, 4<<10)); i++ {
		}
	}, table.BulkOptions{})
	require.NoError(t, err)
	page, _, err := rows.Query().Page(t.Context(), s, 100)
	require.NoError(t, err)
	require.Len(t, page, 100)
	newest, err := s.Put(t.Context(), []byte("later"), nil)
	require.NoError(t, err)
	require.Equal(t, newest, s.maintainer.Load().OldestScan(newest))
}
