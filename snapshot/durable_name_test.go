package snapshot_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
)

// The log is trimmed as soon as a snapshot is committed, so its name must be durable by then,
// whether it was made here or received.
func TestCommittedSnapshotSurvivesAPowerCut(t *testing.T) {
	t.Parallel()
	data := chunks(9, 3, 600)
	made, received := disk.New(1), disk.New(2)
	m := mustWrite(t, open(t, made), 9, data)
	require.NoError(t, receiveAll(open(t, received), m, data))
	for _, d := range []*disk.Disk{made, received} {
		requireImage(t, open(t, d.Crash(disk.Cut{Keep: disk.Nothing})), m, data)
	}
}
