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

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// heldSweep is an engine whose sweeper has begun to remove several memtables of history, while no flush can end.
type heldSweep struct {
	*Engine
	release func()
}

const sweptKeys = 20_000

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
	fill(t, s.Engine, sweptKeys, 3)
	require.NoError(t, s.Flush())
	synctest.Wait()
	held.Store(true)
	compactTo(t, s.Engine, s.Revision())
	synctest.Wait()
	return s
}

// put commits n new keys, one at a time.
func (s heldSweep) put(t *testing.T, n int) {
	for range n {
		require.False(t, s.store.health.stopsCommits(), "the commit would wait for the flush")
		b := s.Begin()
		_, err := b.Put(fmt.Append(nil, "new-", b.Advance()), nil, 0)
		require.NoError(t, err)
		require.NoError(t, b.Commit(s.Applied()+1))
		synctest.Wait()
	}
}

func TestSweepingDoesNotBlockCommitsAndEndsWithoutThem(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := holdSweep(t)
		const puts = 50
		s.put(t, puts)
		s.release()
		synctest.Wait()
		require.Equal(t, sweptKeys*9/10+puts, rows(t, s.Engine, tableVersions))
	})
}

// The store has no sweeper, so only the folds that the commits cause remove history.
func TestFoldsSweepFasterThanCommitsAddHistory(t *testing.T) {
	t.Parallel()
	e := tinyCacheEngine(t, 1<<20)
	const keys = 2000
	fill(t, e, keys, 8)
	backlog := rows(t, e, tableVersions)
	for range 8 {
		fill(t, e, keys, 1)
		compactTo(t, e, e.Revision()-2)
	}
	swept, _ := e.floor()
	require.Greater(t, swept.revision, statemachine.Revision(1))
	require.Less(t, rows(t, e, tableVersions), backlog)
}

func TestASweepResumesWithinARevisionAfterARestart(t *testing.T) {
	t.Parallel()
	disk := vfs.NewMem()
	open := func() *Engine {
		s, err := openStore("store", Options{FS: disk, MemTableBytes: 64 << 10})
		require.NoError(t, err)
		e, err := s.Engine(1, 1)
		require.NoError(t, err)
		return e
	}
	e := open()
	const keys = 8192
	fill(t, e, keys, 2)
	before := rows(t, e, tableVersions)
	compactTo(t, e, 2)
	more, err := e.sweepStep()
	require.NoError(t, err)
	require.True(t, more)
	require.InDelta(t, keys/2, before-rows(t, e, tableVersions), keys/4)
	require.NoError(t, e.store.Close())

	e = open()
	sweepAll(t, e)
	require.Equal(t, before-keys, rows(t, e, tableVersions))
	require.NoError(t, e.store.Close())
}
