package space_test

import (
	"fmt"
	"iter"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/node"
)

// pausedWatch is a watch whose caller has stopped reading.
type pausedWatch struct {
	next  func() (kv.WatchBatch, error, bool)
	first kv.Revision
}

func pauseWatch(t *testing.T, store *kv.Store) pausedWatch {
	next, stop := iter.Pull2(store.Watch(t.Context(), kv.WatchOptions{Progress: true}))
	t.Cleanup(stop)
	batch, err, _ := next()
	require.NoError(t, err)
	return pausedWatch{next, batch.Revision + 1}
}

// requireChanges reads n changes, which must have consecutive revisions.
func (w pausedWatch) requireChanges(t *testing.T, n int) {
	for want := w.first; want < w.first+kv.Revision(n); {
		batch, err, _ := w.next()
		require.NoError(t, err)
		for _, e := range batch.Events {
			require.Equal(t, want, e.Item.ModRevision)
			want++
		}
	}
}

// putLarge writes n revisions of 128 KiB.
func putLarge(t *testing.T, store *kv.Store, n int) {
	for range n {
		_, err := store.Put(t.Context(), []byte("k"), make([]byte, 128<<10))
		require.NoError(t, err)
	}
}

func manyStores(n int) (groups []kv.GroupOptions) {
	for i := range n {
		groups = append(groups, kv.StoreGroup(node.GroupID(i+1), fmt.Sprint("s", i)))
	}
	return groups
}

// openStores returns n stores of a host on Pebble.
func openStores(t *testing.T, n int, limit int64) (stores []*kv.Store) {
	host, err := kv.OpenHost(t.Context(), kv.HostOptions{
		Node: node.Options{Dir: t.TempDir()}, Engine: kv.Pebble, MemoryLimit: limit, Groups: manyStores(n),
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, host.Close()) })
	for i := range n {
		stores = append(stores, host.Store(fmt.Sprint("s", i)))
	}
	return stores
}

// heapFrom returns about how much of the live heap the function with the given name has allocated.
func heapFrom(function string) (bytes int64) {
	runtime.GC()
	runtime.GC()
	n, _ := runtime.MemProfile(nil, false)
	records := make([]runtime.MemProfileRecord, n+1000)
	n, _ = runtime.MemProfile(records, false)
	for _, r := range records[:n] {
		for frames, more := runtime.CallersFrames(r.Stack()), true; more; {
			var frame runtime.Frame
			if frame, more = frames.Next(); frame.Function == "github.com/ledgerkv/ledgerkv/"+function {
				bytes += r.InUseBytes()
				break
			}
		}
	}
	return bytes
}

// profileAllAllocations makes heapFrom exact for large objects. The test must not be parallel.
func profileAllAllocations(t *testing.T) {
	rate := runtime.MemProfileRate
	runtime.MemProfileRate = 4 << 10
	t.Cleanup(func() { runtime.MemProfileRate = rate })
}

func TestStoresWithStuckWatchesShareTheMemoryForChanges(t *testing.T) {
	profileAllAllocations(t)
	const windows = "internal/store/watch.(*window).add"
	before := heapFrom(windows)
	stores := openStores(t, 8, 128<<20)
	quiet := pauseWatch(t, stores[0])
	putLarge(t, stores[0], 4)
	require.NoError(t, stores[0].Compact(t.Context(), quiet.first+3))
	var busy []pausedWatch
	for _, store := range stores[1:] {
		busy = append(busy, pauseWatch(t, store))
		putLarge(t, store, 24)
	}
	require.InDelta(t, 6<<20, heapFrom(windows)-before, 3<<20)
	quiet.requireChanges(t, 4)
	for _, w := range busy {
		w.requireChanges(t, 24)
	}
}

func TestAStoreKeepsItsWholeWindowIfTheOthersNeedNone(t *testing.T) {
	stores := openStores(t, 4, 128<<20)
	for _, store := range stores[1:] {
		w := pauseWatch(t, store)
		putLarge(t, store, 24)
		w.requireChanges(t, 24)
	}
	w := pauseWatch(t, stores[0])
	putLarge(t, stores[0], 31)
	require.NoError(t, stores[0].Compact(t.Context(), w.first+30))
	w.requireChanges(t, 31)
}

func TestWithoutAMemoryLimitSlowWatchesOutlastCompactInAllStores(t *testing.T) {
	const changes = 100
	var watches []pausedWatch
	for _, store := range openStores(t, 8, -1) {
		w := pauseWatch(t, store)
		putLarge(t, store, changes)
		require.NoError(t, store.Compact(t.Context(), w.first+changes-1))
		watches = append(watches, w)
	}
	for _, w := range watches {
		w.requireChanges(t, changes)
	}
}

func TestCompactionWaitsForAWatchWhoseWindowOtherStoresTake(t *testing.T) {
	t.Parallel()
	keep := []time.Duration{100 * time.Millisecond, 5 * time.Second} // A follower needs 2 s to tell the leader.
	for role, watching := range map[string]int{"leader": 0, "follower": 1} {
		t.Run(role, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := kvtest.NewWith(t, 2, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
					opts.MemoryLimit = 128 << 20
					opts.Groups[0].KeepHistory = keep[watching]
					opts.Groups = append(opts.Groups[:1], manyStores(4)[1:]...)
				}})
				c.SetLeader(0)
				store := c.Store(watching)
				w := pauseWatch(t, store)
				putLarge(t, store, 24)
				time.Sleep(time.Minute)
				for i := 1; i < 4; i++ {
					other := store.Host().Store(fmt.Sprint("s", i))
					pauseWatch(t, other)
					putLarge(t, other, 24)
				}
				w.requireChanges(t, 24)

				time.Sleep(time.Minute)
				_, err := store.Range(t.Context(), kv.RangeOptions{Revision: w.first})
				require.ErrorIs(t, err, kv.ErrCompacted)
			})
		})
	}
}

func TestGroupsShareTheMemoryForTheirNewestEntries(t *testing.T) {
	profileAllAllocations(t)
	const tails = "ledger.(*tail).grow"
	before := heapFrom(tails)
	// In real time, a slow machine would leave the first logs idle for so long that they release their entries.
	synctest.Test(t, func(t *testing.T) {
		for _, store := range openStores(t, 16, -1) {
			putLarge(t, store, 32)
		}
		require.InDelta(t, 26<<20, heapFrom(tails)-before, 8<<20)
	})
}

func TestIdleStoresKeepNothingOfTheirLargestBatch(t *testing.T) {
	profileAllAllocations(t)
	const stores = 8
	before := map[string]int64{}
	for _, function := range []string{
		"internal/store/kvmachine.AppendPut", "internal/base/wire.(*Reader).Body",
		"ledger.(*scanner).fill", "ledger.(*tail).grow",
		"statemachine/pebble.(*overlay).set", "statemachine/pebble.(*overlay).copy",
	} {
		before[function] = heapFrom(function)
	}
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 2, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			opts.Engine, opts.MemoryLimit = kv.Pebble, 64<<20
			opts.Groups = append(opts.Groups[:1], manyStores(stores + 1)[1:]...)
		}})
		var puts []kv.Op
		for i := range 4000 {
			puts = append(puts, kv.Put(fmt.Append(nil, i), nil))
		}
		for i := 1; i <= stores; i++ {
			store := c.Store(0).Host().Store(fmt.Sprint("s", i))
			_, err := store.Txn(t.Context(), kv.Do(puts...))
			require.NoError(t, err)
			_, err = store.Put(t.Context(), []byte("large"), make([]byte, 1<<20))
			require.NoError(t, err)
		}
		time.Sleep(3 * time.Second)
		for function, bytes := range before {
			assert.Less(t, heapFrom(function)-bytes, int64(3<<20), function)
		}
	})
}

func TestCompactionDoesNotWaitForAWatchThatItHasOvertaken(t *testing.T) {
	t.Parallel()
	for role, watching := range map[string]int{"leader": 0, "follower": 1} {
		t.Run(role, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := kvtest.NewWith(t, 2, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
					opts.MemoryLimit = 128 << 20
					opts.Groups[0].KeepHistory = 5 * time.Second
					opts.Groups = append(opts.Groups[:1], manyStores(2)[1:]...)
				}})
				c.SetLeader(0)
				store := c.Store(watching)
				w := pauseWatch(t, store)
				putLarge(t, store, 4)
				require.NoError(t, store.Compact(t.Context(), w.first+1))
				time.Sleep(time.Minute)
				_, err := store.Range(t.Context(), kv.RangeOptions{Revision: w.first + 2})
				require.ErrorIs(t, err, kv.ErrCompacted)
				w.requireChanges(t, 4)
			})
		})
	}
}
