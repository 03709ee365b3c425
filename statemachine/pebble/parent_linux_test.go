package pebble

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/fs/fstest"
)

func TestOpenNeedNotReadTheParent(t *testing.T) {
	dir := fstest.UnreadableDir(t) + "/state"
	for range 2 {
		store, err := Open(dir, Options{})
		require.NoError(t, err)
		require.NoError(t, store.Close())
	}

	// Pebble opens on another goroutine, where root can still read the parent.
	d := &disk{FS: vfs.Default, dir: dir}
	parent, err := d.OpenDir(d.PathDir(dir))
	require.NoError(t, err)
	require.NoError(t, parent.Close())
}
