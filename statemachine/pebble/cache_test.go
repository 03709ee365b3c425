package pebble

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
)

// tinyCacheEngine returns an engine whose cache has one shard of the given size, and a store without
// a sweeper.
func tinyCacheEngine(t *testing.T, cacheBytes int64) *Engine {
	s, err := openStore("store", Options{FS: vfs.NewMem(), CacheBytes: 1 << 20, MemTableBytes: 64 << 10})
	require.NoError(t, err)
	s.idle.limit = 3
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	s.cache = newCache(cacheBytes, newHeads(cacheBytes/8))
	e, err := s.Engine(1, 1)
	require.NoError(t, err)
	return e
}

func sameItem(t *testing.T, want, got statemachine.Item, seed uint64) {
	t.Helper()
	if !bytes.Equal(want.Key, got.Key) || !bytes.Equal(want.Value, got.Value) || want.Create != got.Create ||
		want.Mod != got.Mod || want.Version != got.Version || want.Lease != got.Lease {
		t.Fatalf("seed %d: expected %+v, found %+v", seed, want, got)
	}
}

// TestCachedReadsAgreeWithTheModel uses more keys than the cache holds, and keys and values that are
// too large for it. With few keys nothing is evicted, so the preloaded cache answers for missing keys.
func TestCachedReadsAgreeWithTheModel(t *testing.T) {
	t.Parallel()
	seeds := uint64(6)
	if !tier.Long || testing.Short() {
		seeds = 2
	}
	for seed := range seeds {
		r := rand.New(rand.NewPCG(seed, 1))
		keys, cacheBytes := 600, int64(16<<10)
		if seed%3 == 0 {
			cacheBytes = 1 << 20
		}
		e, model := tinyCacheEngine(t, cacheBytes), btree.New()
		randomKey := func() []byte {
			if n := r.IntN(keys); n%100 != 0 || cacheBytes > 16<<10 {
				return fmt.Append(nil, n)
			}
			return bytes.Repeat([]byte{byte(r.IntN(3))}, 500)
		}
		var held, heldModel statemachine.View
		for step := range 1500 {
			writeBoth(t, r, seed, randomKey, e, model)
			if step%50 == 0 {
				if held != nil {
					require.NoError(t, held.Close())
					require.NoError(t, heldModel.Close())
				}
				rev := max(e.Compacted(), e.Revision()-min(e.Revision(), statemachine.Revision(r.IntN(20))))
				held, heldModel = mustView(t, e, rev), mustView(t, model, rev)
				require.NoError(t, e.preload())
				sweepAll(t, e)
			}
			latest := mustView(t, model, statemachine.Latest)
			for range 8 {
				key := randomKey()
				if got, rev, _, ok := e.GetCached(nil, key); ok {
					want, _, _ := latest.Get(key)
					sameItem(t, want, got, seed)
					require.Equal(t, latest.Revision(), rev)
				}
				if step%4 == 0 {
					want, _, _ := heldModel.Get(key)
					got, _, err := held.Get(key)
					require.NoError(t, err)
					sameItem(t, want, got, seed)
				}
			}
			require.NoError(t, latest.Close())
		}
		require.Equal(t, seed%3 == 0, e.scope.covers(e.Revision()), "seed %d", seed)
	}
}

func mustView(t *testing.T, e statemachine.Engine, rev statemachine.Revision) statemachine.View {
	v, err := e.View(rev)
	require.NoError(t, err)
	return v
}

// writeBoth commits the same random batch to both engines, and compares what they return.
func writeBoth(t *testing.T, r *rand.Rand, seed uint64, randomKey func() []byte, e, model statemachine.Engine) {
	b, m := e.Begin(), model.Begin()
	writes := r.IntN(6)
	if r.IntN(100) == 0 {
		writes = 400 // more than the cache holds
	}
	for range writes {
		key, value := randomKey(), bytes.Repeat([]byte{byte(r.Uint32())}, r.IntN(1<<r.IntN(10)))
		var got, want statemachine.Item
		var err error
		require.Equal(t, m.Advance(), b.Advance())
		switch r.IntN(4) {
		case 0:
			got, _, err = b.Get(key)
			want, _, _ = m.Get(key)
		case 1:
			var existed bool
			existed, err = b.Delete(key)
			expected, _ := m.Delete(key)
			require.Equal(t, expected, existed, "seed %d", seed)
		default:
			lease := r.Uint64N(3)
			got, err = b.Put(key, value, lease)
			want, _ = m.Put(key, value, lease)
		}
		require.NoError(t, err)
		sameItem(t, want, got, seed)
	}
	if r.IntN(20) == 0 {
		rev := (e.Compacted() + e.Revision()) / 2
		require.NoError(t, b.Compact(rev))
		require.NoError(t, m.Compact(rev))
	}
	applied := e.Applied() + 1
	require.NoError(t, b.Commit(applied))
	require.NoError(t, m.Commit(applied))
}

// TestConcurrentReadsSeeTheirRevision: revision n writes n to the keys whose number is n modulo stride,
// so a read's revision determines its result.
func TestConcurrentReadsSeeTheirRevision(t *testing.T) {
	t.Parallel()
	const keys, stride, revisions = 400, 20, 300
	e := tinyCacheEngine(t, 16<<10)
	check := func(key int, item statemachine.Item, rev statemachine.Revision) {
		want := max(int(rev)-((int(rev)-key)%stride+stride)%stride, 0)
		if int(item.Mod) != want || want > 0 && binary.LittleEndian.Uint64(item.Value) != uint64(want) {
			t.Errorf("key %d at revision %d: expected the version of %d, found %+v", key, rev, want, item)
		}
	}
	var done atomic.Bool
	var readers sync.WaitGroup
	defer readers.Wait()
	defer done.Store(true)
	seed := seeded(t).Uint64()
	for i := range uint64(3) {
		r := rand.New(rand.NewPCG(seed, i))
		readers.Go(func() {
			for !done.Load() && !t.Failed() {
				key := r.IntN(keys)
				if item, rev, _, ok := e.GetCached(nil, fmt.Append(nil, key)); ok {
					check(key, item, rev)
					continue
				}
				v, err := e.View(statemachine.Latest)
				if err != nil {
					t.Error(err)
					return
				}
				item, _, err := v.Get(fmt.Append(nil, key))
				if check(key, item, v.Revision()); err != nil || v.Close() != nil {
					t.Errorf("reading key %d: %v", key, err)
				}
			}
		})
	}
	for range revisions {
		b := e.Begin()
		rev := b.Advance()
		for key := int(rev) % stride; key < keys; key += stride {
			_, err := b.Put(fmt.Append(nil, key), binary.LittleEndian.AppendUint64(nil, uint64(rev)), 0)
			require.NoError(t, err)
		}
		require.NoError(t, b.Compact(rev))
		require.NoError(t, b.Commit(statemachine.Index(rev)))
		if rev%100 == 0 {
			sweepAll(t, e)
		}
	}
}

// TestHotKeysStayCached: a pass over many other keys does not evict keys that are in use.
func TestHotKeysStayCached(t *testing.T) {
	t.Parallel()
	c := newCache(64<<10, newHeads(1))
	scope, ev := &cacheScope{number: 1}, &statemachine.Event{Item: statemachine.Item{Mod: 1, Value: make([]byte, 100)}}
	misses := 0
	for n := range 20_000 {
		for i, key := range [][]byte{fmt.Append(nil, "hot", n%50), fmt.Append(nil, "cold", n)} {
			k := c.keyOf(scope, key)
			if found, evictions := c.head(k, new(keyHead)); !found {
				require.True(t, c.fill(k, ev, evictions))
				misses += 1 - i
			}
		}
	}
	require.Less(t, misses, 200)
}

// TestRestoreForgetsMissingKeys: what was read of the empty engine does not hide the snapshot's keys.
func TestRestoreForgetsMissingKeys(t *testing.T) {
	t.Parallel()
	from, e := tinyCacheEngine(t, 1<<20), tinyCacheEngine(t, 1<<20)
	commitKey(t, from, false)
	exists := func() bool {
		v := mustView(t, e, statemachine.Latest)
		_, found, err := v.Get([]byte("k"))
		require.NoError(t, err)
		require.NoError(t, v.Close())
		return found
	}
	require.False(t, exists())
	snapshot, err := from.Image()
	require.NoError(t, err)
	require.NoError(t, e.Restore(snapshot))
	require.NoError(t, snapshot.Close())
	require.True(t, exists())
}

// TestAFailedCachedGetLeavesTheBuffer: the buffer may hold the key, which the caller needs again.
func TestAFailedCachedGetLeavesTheBuffer(t *testing.T) {
	t.Parallel()
	e := tinyCacheEngine(t, 1<<20)
	commitKey(t, e, false)
	before := e.current()
	commitKey(t, e, false)
	e.publish(before) // as if the second commit were not visible yet
	buf := []byte("...k")
	_, _, _, ok := e.GetCached(buf, buf[3:])
	require.False(t, ok)
	require.Equal(t, "...k", string(buf))
}

// The groups of a node apply concurrently, and evict each other's keys from the shared cache.
func TestEnginesOfAStoreWriteConcurrently(t *testing.T) {
	t.Parallel()
	const keys, stride, revisions = 200, 10, 100
	store := tinyCacheEngine(t, 16<<10).store
	var writers sync.WaitGroup
	defer writers.Wait()
	for group := range uint64(4) {
		e, err := store.Engine(2+group, 1)
		require.NoError(t, err)
		writers.Go(func() {
			for n := range revisions {
				b := e.Begin()
				rev := b.Advance()
				for key := n % stride; key < keys; key += stride {
					item, err := b.Put(fmt.Append(nil, key), []byte("value"), 0)
					assert.NoError(t, err)
					assert.Equal(t, uint64(n/stride+1), item.Version)
				}
				assert.NoError(t, b.Commit(statemachine.Index(rev)))
			}
		})
	}
}
