package pebble

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// idleStore is an engine with idleBytes of values in its tables. It needs a synctest bubble.
type idleStore struct {
	*Engine
	t    *testing.T
	fs   *vfs.MemFS
	full atomic.Bool
	// sweeperOnly disables the compactions that Pebble starts by itself, from the next open on.
	sweeperOnly bool
}

const (
	idleKeys  = 1000
	idleBytes = 4 << 20
)

func newIdleStore(t *testing.T) *idleStore {
	s := &idleStore{t: t, fs: vfs.NewCrashableMem()}
	s.open()
	random, value := rand.NewChaCha8([32]byte{}), make([]byte, idleBytes/idleKeys)
	b := s.Begin()
	b.Advance()
	for i := range idleKeys {
		_, _ = random.Read(value)
		_, err := b.Put(fmt.Append(nil, i), value, 0)
		require.NoError(t, err)
	}
	require.NoError(t, b.Commit(1))
	require.NoError(t, s.Flush())
	return s
}

func (s *idleStore) open() {
	disk := errorfs.InjectorFunc(func(op errorfs.Op) error {
		if s.full.Load() && op.Kind == errorfs.OpFileWrite && filepath.Ext(op.Path) == ".sst" {
			return syscall.ENOSPC
		}
		return nil
	})
	opts := Options{FS: errorfs.Wrap(s.fs, disk), MemTableBytes: 1 << 20, NoCompactions: s.sweeperOnly}
	store, err := Open("store", opts)
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = store.Close() })
	store.noCompactions = false
	s.Engine, err = store.Engine(1, 1)
	require.NoError(s.t, err)
	synctest.Wait()
}

// deleteKeys deletes the first n keys, compacts the history, and waits for the sweeper.
func (s *idleStore) deleteKeys(n int) {
	b := s.Begin()
	b.Advance()
	for i := range n {
		_, err := b.Delete(fmt.Append(nil, i))
		require.NoError(s.t, err)
	}
	require.NoError(s.t, b.Commit(s.Applied()+1))
	compactTo(s.t, s.Engine, s.Revision())
	synctest.Wait()
}

func (s *idleStore) tableBytes() (bytes int64) {
	for _, t := range s.store.tables() {
		bytes += t.size
	}
	return bytes
}

func (s *idleStore) requireEmptyAfter(wait time.Duration) {
	time.Sleep(wait)
	synctest.Wait()
	size, settled := s.Size()
	require.True(s.t, settled)
	require.Less(s.t, size, uint64(idleBytes/100))
	require.Less(s.t, s.tableBytes(), int64(idleBytes/100))
}

func TestAnIdleStoreReturnsTheSpaceOfDeletedKeys(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newIdleStore(t)
		s.deleteKeys(idleKeys)
		size, settled := s.Size()
		require.False(t, settled)
		require.InEpsilon(t, idleBytes, size, 0.1)
		s.requireEmptyAfter(2 * settleInterval)
	})
}

// requireNoCompaction requires that the sweeper settles the engine after some changes, and leaves its tables alone.
func requireNoCompaction(t *testing.T, change func(*idleStore)) {
	synctest.Test(t, func(t *testing.T) {
		s := newIdleStore(t)
		require.NoError(t, s.store.Close())
		s.sweeperOnly = true
		s.open()
		change(s)
		time.Sleep(time.Hour)
		_, settled := s.Size()
		require.True(t, settled)
		require.Zero(t, s.store.db.Metrics().Compact.Count)
	})
}

func TestAFewDeletesCauseNoCompaction(t *testing.T) {
	t.Parallel()
	requireNoCompaction(t, func(s *idleStore) { s.deleteKeys(idleKeys / 50) })
}

// Most records that are deleted here are small, and the large ones all stay.
func TestSteadyUpdatesDoNotCompactAllTables(t *testing.T) {
	t.Parallel()
	requireNoCompaction(t, func(s *idleStore) {
		for range 40 {
			b := s.Begin()
			b.Advance()
			for i := range 50 {
				_, err := b.Put(fmt.Append(nil, "heartbeat", i), nil, 0)
				require.NoError(t, err)
			}
			require.NoError(t, b.Commit(s.Applied()+1))
			compactTo(t, s.Engine, s.Revision())
			synctest.Wait()
		}
	})
}

func TestSpaceIsReturnedAfterAFullDisk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newIdleStore(t)
		s.full.Store(true) // first, because the deletes can fill a write buffer, which Pebble then flushes
		s.deleteKeys(idleKeys)
		time.Sleep(3 * settleInterval)
		_, settled := s.Size()
		require.False(t, settled)
		s.full.Store(false)
		s.requireEmptyAfter(settleRetry)
	})
}

// The deletes are on disk, so the next process has nothing to sweep. Pebble's own compactions could
// shrink the engine to less than a write buffer, which the sweeper leaves alone.
func TestSpaceIsReturnedAfterACrash(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newIdleStore(t)
		require.NoError(t, s.store.Close())
		s.sweeperOnly = true
		s.open()
		s.deleteKeys(idleKeys)
		require.NoError(t, s.Flush())
		s.fs = s.fs.CrashClone(vfs.CrashCloneCfg{})
		s.open()
		require.Greater(t, s.tableBytes(), int64(idleBytes/2))
		s.requireEmptyAfter(2 * settleInterval)
	})
}

// The compaction before it has installed its tables, but frees its slot only after the cancellation.
func TestCloseWhileACompactionIsQueued(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newIdleStore(t)
		require.NoError(t, s.store.Close())
		s.sweeperOnly = true // Pebble's own compactions could leave nothing to queue.
		s.open()
		s.deleteKeys(idleKeys / 50)
		require.NoError(t, s.Flush())
		synctest.Wait()
		granted, slot := s.store.compactions.TrySchedule()
		require.True(t, granted)
		s.store.loops.Go(func() { // Close waits for it.
			assert.ErrorIs(t, s.compactTables(), context.Canceled)
			slot.Done()
		})
		synctest.Wait()
		require.NoError(t, s.store.Close())
	})
}
