package pebble

import (
	"fmt"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/require"
)

// coldEngine returns an engine whose keys are only on disk, each in its own block, and a batch that
// has had to search for a key. From then on, each read of a file calls onRead.
func coldEngine(t *testing.T, onRead func() error) (e *Engine, b *batch, keys [][]byte) {
	var armed atomic.Bool
	disk := errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileReadAt && armed.Load() {
			return onRead()
		}
		return nil
	})
	s, err := openStore("store", Options{FS: errorfs.Wrap(vfs.NewMem(), disk), NoCompactions: true})
	require.NoError(t, err)
	t.Cleanup(func() { _ = s.Close() })
	e, err = s.Engine(1, 1)
	require.NoError(t, err)
	b = e.Begin().(*batch)
	b.Advance()
	for i := range 65 {
		keys = append(keys, fmt.Append(nil, i))
		_, err := b.Put(keys[i], make([]byte, 4<<10), 0)
		require.NoError(t, err)
	}
	require.NoError(t, b.Commit(1))
	require.NoError(t, e.Flush())
	require.NoError(t, e.Close())
	e, err = s.Engine(1, 1)
	require.NoError(t, err)
	b = e.Begin().(*batch)
	requireVersions(t, b, keys[:1], 2)
	synctest.Wait()
	armed.Store(true)
	return e, b, keys[1:]
}

// requireVersions puts keys in a new revision, and checks their version count.
func requireVersions(t *testing.T, b *batch, keys [][]byte, version uint64) {
	t.Helper()
	b.Advance()
	for _, key := range keys {
		item, err := b.Put(key, nil, 0)
		require.NoError(t, err)
		require.Equal(t, version, item.Version, "%s", key)
	}
}

func TestPrefetchedWritesWaitForTheDiskTogether(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e, b, keys := coldEngine(t, func() error {
			time.Sleep(time.Millisecond)
			return nil
		})
		began := time.Now()
		e.Prefetch(keys)
		requireVersions(t, b, keys, 2)
		require.Equal(t, time.Duration(len(keys)/maxPrefetchers)*time.Millisecond, time.Since(began))
	})
}

func TestPrefetchHidesNoWrite(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e, b, keys := coldEngine(t, func() error { return nil })
		added := [][]byte{[]byte("new")}
		requireVersions(t, b, keys, 2)
		e.Prefetch(append(keys, added[0], added[0], nil))
		requireVersions(t, b, keys, 3)
		requireVersions(t, b, added, 1)
		require.NoError(t, b.Commit(2))
		e.Prefetch(keys) // without a batch
		b = e.Begin().(*batch)
		e.Prefetch(keys)
		requireVersions(t, b, keys, 4)
		requireVersions(t, b, added, 2)
	})
}

func TestAFailedPrefetchDoesNotMakeKeysNew(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var recovered atomic.Bool
		e, b, keys := coldEngine(t, func() error {
			if recovered.Load() {
				return nil
			}
			return syscall.ENOMEM
		})
		e.Prefetch(keys)
		recovered.Store(true)
		requireVersions(t, b, keys, 2)
	})
}

func TestPrefetchNeitherWaitsForAShardNorKeepsOne(t *testing.T) {
	t.Parallel()
	e := tinyCacheEngine(t, 4*shardBytes)
	keys := [][]byte{nil}
	for i := range 3 * prefetchKeys {
		keys = append(keys, fmt.Append(nil, i))
	}
	shards := e.store.cache.shards
	for version := uint64(1); version <= 2; version++ {
		b := e.Begin().(*batch)
		b.cold = false // Reading from Pebble does wait.
		shards[0].mu.Lock()
		e.Prefetch(keys)
		shards[0].mu.Unlock()
		for i := range shards {
			require.True(t, shards[i].mu.TryLock())
			shards[i].mu.Unlock()
		}
		requireVersions(t, b, keys[1:], version)
		require.NoError(t, b.Commit(e.Applied()+1))
	}
}
