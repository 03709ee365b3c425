package pebble_test

import (
	"errors"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/require"
)

// A store says that it waits for space while its writer does, and no longer.
func TestAStoreSaysThatItWaitsForSpace(t *testing.T) {
	t.Parallel()
	f := &fault{match: writing(isTable)}
	s := openAt(t, errorfs.Wrap(vfs.NewMem(), f), 64<<10)
	e := engine(t, s, 1, 1)
	f.set(syscall.ENOSPC)
	require.NoError(t, put(t, e, "a", []byte("1")))
	require.NoError(t, s.Waits(), "commits go on while there is memory")
	done := make(chan error, 1)
	go func() {
		for range 400 {
			if err := put(t, e, "b", make([]byte, 8<<10)); err != nil {
				done <- err
				return
			}
		}
		done <- nil
	}()
	require.Eventually(t, func() bool { return errors.Is(s.Waits(), syscall.ENOSPC) }, time.Minute, time.Millisecond)
	f.set(nil)
	require.NoError(t, <-done)
	require.NoError(t, e.Flush())
	require.NoError(t, s.Waits())
}
