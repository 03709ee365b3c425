package pebble

import (
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/enginetest"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// fillableDisk fails the writes to files whose names contain part, while full is set.
func fillableDisk(t *testing.T, part string) (_ *Engine, full *atomic.Bool) {
	full = new(atomic.Bool)
	e := openHeld(t, errorfs.Wrap(scarceDisk{vfs.NewMem()}, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if full.Load() && op.Kind == errorfs.OpFileWrite && strings.Contains(op.Path, part) {
			return syscall.ENOSPC
		}
		return nil
	})))
	return e, full
}

func TestALeaseIsReadWhileTheManifestWaitsForSpace(t *testing.T) {
	t.Parallel()
	e, full := fillableDisk(t, "MANIFEST")
	overwrite(t, e, 10, 10, 1)
	full.Store(true)
	require.ErrorIs(t, e.Flush(), ErrNoSpace)
	v, err := e.view(statemachine.Latest)
	require.NoError(t, err)
	keys := 0
	require.NoError(t, v.LeaseKeys(1, nil, func([]byte) bool { keys++; return true }))
	require.Equal(t, 10, keys)
	require.NoError(t, v.Close())
	full.Store(false)
}

func TestASnapshotIsReadWhileCommitsWaitForSpace(t *testing.T) {
	t.Parallel()
	e, full := fillableDisk(t, ".sst")
	full.Store(true)
	require.Eventually(t, func() bool {
		// No fold runs below this level, so nothing can make the commit wait.
		if h := e.store.health; !h.load.reaches(loadFolds) && !h.awaitsFlush() {
			overwrite(t, e, 20, 1000, 1000)
		}
		return e.store.Waits() != nil
	}, time.Minute, time.Millisecond)
	snapshot, err := e.Image()
	require.NoError(t, err)
	require.NotEmpty(t, enginetest.Chunks(t, snapshot))
	require.ErrorIs(t, e.store.Waits(), ErrNoSpace, "the snapshot has not let commits resume")
}
