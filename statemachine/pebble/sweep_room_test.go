package pebble

import (
	"fmt"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/require"
)

// heldSweep is an engine whose sweeper has begun to remove several write buffers of history, while no flush can end.
type heldSweep struct {
	*Engine
	release func()
}

const heldKeys = 20_000

// holdSweep needs a synctest bubble. All keys change in the same revisions.
func holdSweep(t *testing.T) heldSweep {
	var held atomic.Bool
	released := make(chan struct{})
	disk := errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpCreate && filepath.Ext(op.Path) == ".sst" && held.Load() {
			<-released
		}
		return nil
	})
	store, err := Open("store", Options{FS: errorfs.Wrap(vfs.NewMem(), disk), MemTableBytes: 128 << 10})
	require.NoError(t, err)
	s := heldSweep{release: func() {
		if held.Swap(false) {
			close(released)
		}
	}}
	t.Cleanup(func() {
		s.release()
		require.NoError(t, store.Close())
	})
	s.Engine, err = store.Engine(1, 1)
	require.NoError(t, err)
	fill(t, s.Engine, heldKeys, 3)
	require.NoError(t, s.Flush())
	synctest.Wait()
	held.Store(true)
	compactTo(t, s.Engine, s.Revision())
	synctest.Wait()
	return s
}

// put commits n new keys, one at a time. Each takes two records.
func (s heldSweep) put(t *testing.T, n int) {
	for range n {
		require.False(t, s.store.health.isBehind(), "the commit would wait for the flush")
		b := s.Begin()
		_, err := b.Put(fmt.Append(nil, "new-", b.Advance()), nil, 0)
		require.NoError(t, err)
		require.NoError(t, b.Commit(s.Applied()+1))
		synctest.Wait()
	}
}

// deleted returns the number of records that the sweeper has deleted.
func (s heldSweep) deleted() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.space.deleted
}

func TestSweepingLeavesRoomForCommitsAndEndsWithoutThem(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := holdSweep(t)
		const puts = 50
		s.put(t, puts)
		s.release()
		synctest.Wait()
		require.Equal(t, heldKeys*9/10+puts, rows(t, s.Engine, tableVersions))
	})
}

func TestSweepingOutpacesCommitsWhileTheDiskIsBusy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := holdSweep(t)
		const puts = 800
		before := s.deleted()
		s.put(t, puts)
		require.True(t, s.store.health.isDiskBusy())
		require.Greater(t, s.deleted()-before, uint64(2*puts))
	})
}

func TestASweepResumesWithinARevisionAfterARestart(t *testing.T) {
	t.Parallel()
	disk := vfs.NewMem()
	open := func() *Engine {
		s, err := openStore("store", Options{FS: disk})
		require.NoError(t, err)
		e, err := s.Engine(1, 1)
		require.NoError(t, err)
		return e
	}
	e := open()
	const keys = 8 * sweepChanges
	fill(t, e, keys, 2)
	compactTo(t, e, 2)
	before := rows(t, e, tableVersions)
	for range 2 {
		more, err := e.sweepStep()
		require.NoError(t, err)
		require.True(t, more)
	}
	require.InDelta(t, 3*sweepChanges, before-rows(t, e, tableVersions), sweepChanges)
	require.NoError(t, e.store.Close())

	e = open()
	sweepAll(t, e)
	require.Equal(t, before-keys, rows(t, e, tableVersions))
	require.NoError(t, e.store.Close())
}
