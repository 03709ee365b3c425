//go:build long

package snapshot_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/harness/interleave"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
)

func TestEveryOrder(t *testing.T) {
	t.Parallel()
	interleave.Test(t, interleave.Case{Name: "a snapshot is opened while old ones are removed", Switches: 2, Try: openWhileRemoved})
}

// openWhileRemoved: an open snapshot can be read to its end, and no snapshot is marked as damaged.
func openWhileRemoved(t *testing.T, together func(...func())) {
	s := open(t, disk.New(1))
	data := chunks(9, 2, 100)
	old := mustWrite(t, s, 9, data)
	mustWrite(t, s, 10, data)
	together(func() {
		r, err := s.Open(old)
		if err != nil {
			require.ErrorIs(t, err, snapshot.ErrNotFound)
			return
		}
		for i, want := range data {
			chunk, err := r.Chunk(uint32(i))
			require.NoError(t, err)
			require.Equal(t, want, chunk.Data)
		}
		require.NoError(t, r.Close())
	}, func() {
		require.NoError(t, s.Retain(1, ^raft.Index(0)))
	})
	require.Empty(t, s.Problems())
}
