package pebble_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/pebble"
)

// countedError counts how often it is reported.
type countedError struct{ reports atomic.Int64 }

func (e *countedError) Error() string {
	e.reports.Add(1)
	return "the disk has failed"
}

func TestAFailedOpenStopsRetrying(t *testing.T) {
	t.Parallel()
	for _, kind := range []errorfs.OpKind{errorfs.OpFileWrite, errorfs.OpFileSync} {
		mem := vfs.NewCrashableMem()
		require.NoError(t, openAt(t, mem, 0).Close())
		cause := &countedError{}
		f := &fault{match: func(op errorfs.Op) bool { return op.Kind == kind && isManifest(op) }}
		f.set(cause)
		_, err := pebble.Open(testDir, pebble.Options{FS: errorfs.Wrap(mem, f)})
		require.ErrorIs(t, err, statemachine.ErrFailed)
		before := cause.reports.Load()
		time.Sleep(200 * time.Millisecond) // A bubble of synctest could not end, because Pebble's goroutines remain.
		require.Less(t, cause.reports.Load()-before, int64(100))
	}
}
