package pebble

import (
	"fmt"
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

// largeValue is twice a memtable of a shallowStore, and half its MergeBytes.
const largeValue = 128 << 10

// shallowStore is an engine that may merge only two large values. It needs a synctest bubble.
type shallowStore struct {
	*Engine
	// failCompactions fills the disk while a compaction runs.
	failCompactions atomic.Bool
}

func newShallowStore(t *testing.T) *shallowStore {
	s := &shallowStore{}
	disk := errorfs.InjectorFunc(func(op errorfs.Op) error {
		isTable := op.Kind == errorfs.OpFileWrite && filepath.Ext(op.Path) == ".sst"
		if isTable && s.failCompactions.Load() && s.store.health.compacting.Load() > 0 {
			return syscall.ENOSPC
		}
		return nil
	})
	store, err := Open("store",
		Options{FS: errorfs.Wrap(vfs.NewMem(), disk), MemTableBytes: largeValue / 2, MergeBytes: 2 * largeValue})
	require.NoError(t, err)
	t.Cleanup(func() { _ = store.Close() })
	s.Engine, err = store.Engine(1, 1)
	require.NoError(t, err)
	return s
}

// rewrite puts values under four keys, and returns the most sublevels that L0 had.
func (s *shallowStore) rewrite(t *testing.T, puts, size int) (deepest int32) {
	for i := range puts {
		b := s.Begin()
		b.Advance()
		_, err := b.Put(fmt.Append(nil, i%4), make([]byte, size), 0)
		assert.NoError(t, err)
		assert.NoError(t, b.Commit(s.Applied()+1))
		synctest.Wait()
		deepest = max(deepest, s.store.db.Metrics().Levels[0].Sublevels)
	}
	return deepest
}

func TestLargeValuesDoNotPileUpInL0(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShallowStore(t)
		require.LessOrEqual(t, s.rewrite(t, 40, largeValue), int32(minSublevels))
		require.Greater(t, s.rewrite(t, 800, 4<<10), int32(2*minSublevels), "small values are compacted seldom again")
	})
}

func TestLargeValuesWaitForACompactionThatFindsNoSpace(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShallowStore(t)
		s.failCompactions.Store(true)
		done := make(chan struct{})
		go func() {
			defer close(done)
			s.rewrite(t, 20, largeValue)
		}()
		time.Sleep(time.Second)
		require.EqualValues(t, minSublevels, s.Durable())
		require.Less(t, int(s.Applied()), 15)
		require.ErrorIs(t, s.store.Waits(), ErrNoSpace)
		s.failCompactions.Store(false)
		<-done
		require.NoError(t, s.Flush())
		require.EqualValues(t, 20, s.Durable())
	})
}

// Each flush overlaps only the one before it. So each adds a sublevel, but no key is in more than two tables.
func TestCommitsGoOnAfterFlushesThatOverlapInAChain(t *testing.T) {
	t.Parallel()
	for _, mergeBytes := range []int64{0, (ownSublevels + 1) * largeValue * 9 / 8} {
		synctest.Test(t, func(t *testing.T) {
			store, err := Open("store", Options{FS: vfs.NewMem(), MergeBytes: mergeBytes})
			require.NoError(t, err)
			defer func() { _ = store.Close() }()
			watchdog := time.AfterFunc(time.Minute, store.Stop)
			defer watchdog.Stop()
			put := func(e *Engine) {
				b := e.Begin()
				b.Advance()
				_, err := b.Put([]byte("key"), make([]byte, largeValue), 0)
				require.NoError(t, err)
				require.NoError(t, b.Commit(e.Applied()+1), "MergeBytes %d", mergeBytes)
			}
			previous, err := store.Engine(1, 1)
			require.NoError(t, err)
			for group := range uint64(2 * stopSublevels) {
				next, err := store.Engine(group+2, 1)
				require.NoError(t, err)
				put(previous)
				put(next)
				require.NoError(t, next.Flush())
				synctest.Wait()
				previous = next
			}
		})
	}
}
