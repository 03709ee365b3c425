package pebble

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
)

func TestOnceTheHeadsAreLoadedNoWriteOrComparisonSearchesPebble(t *testing.T) {
	t.Parallel()
	const keys = 30_000 // The caches start with space for 22,000.
	s, err := openStore("store", Options{FS: vfs.NewMem(), CacheBytes: 1 << 20, CacheGrowthBytes: 6 << 20})
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close()) }()
	var e *Engine
	put := func(from, to int, version uint64) {
		var part [][]byte
		for n := from; n < to; n++ {
			part = append(part, numberedKey(n))
		}
		b := e.Begin().(*batch)
		requireVersions(t, b, part, version)
		require.NoError(t, b.Commit(e.Applied()+1))
	}
	e, err = s.Engine(1, 1)
	require.NoError(t, err)
	put(0, keys, 1)
	require.NoError(t, e.Close())
	e, err = s.Engine(1, 1)
	require.NoError(t, err)

	put(0, minHeadSearches/2, 2)
	require.NoError(t, e.loadHeadsIfDue())
	require.False(t, e.scope.heads.tried.Load(), "a few searches are cheaper than a load")
	put(minHeadSearches/2, 2*minHeadSearches, 2)
	require.Len(t, s.filter, 1)
	require.NoError(t, e.loadHeadsIfDue())

	misses := e.scope.misses.Load()
	put(2*minHeadSearches, keys, 2)
	put(keys, 2*keys, 1)
	b := e.Begin().(*batch)
	for n := range 3 * keys {
		_, found, err := b.Head(numberedKey(n))
		require.NoError(t, err)
		require.Equal(t, n < 2*keys, found)
		_, found, err = b.ValueSize(numberedKey(n))
		require.NoError(t, err)
		require.Equal(t, n < 2*keys, found)
	}
	require.Equal(t, misses, e.scope.misses.Load())
}

// Writes go on during the load. Without growth, the heads overflow before it or after it.
func TestLoadedHeadsAgreeWithTheModel(t *testing.T) {
	t.Parallel()
	seed := tier.Seed()
	r := rand.New(rand.NewPCG(seed, 3))
	for _, c := range []struct {
		growth int64
		loadAt int
	}{{0, 5}, {0, 200}, {1 << 20, 5}, {1 << 20, 200}} {
		e, model := tinyCacheEngine(t, 32<<10), btree.New()
		e.store.cache.heads = newHeads(12 << 10)
		e.store.cache.allowGrowth(c.growth, c.growth)
		randomKey := func() []byte { return fmt.Append(nil, r.IntN(800)) }
		loaded := make(chan error, 1)
		for step := range 500 {
			if step == c.loadAt {
				require.NoError(t, e.Close()) // The cache and the heads then know no key.
				var err error
				e, err = e.store.Engine(1, 1)
				require.NoError(t, err)
				go func() { loaded <- e.loadHeads() }()
			}
			if step == c.loadAt+5 { // An early load must end before the heads overflow.
				require.NoError(t, <-loaded)
			}
			writeBoth(t, r, seed, randomKey, e, model)
			b, expected := e.Begin().(*batch), mustView(t, model, statemachine.Latest)
			for range 8 {
				key := randomKey()
				want, exists, _ := expected.Get(key)
				got, found, err := b.Head(key)
				require.NoError(t, err)
				require.Equal(t, exists, found, "seed %d", seed)
				got.Key, got.Value = want.Key, want.Value
				sameItem(t, want, got, seed)
				size, found, err := b.ValueSize(key)
				require.NoError(t, err)
				require.Equal(t, []any{len(want.Value), exists}, []any{size, found}, "seed %d", seed)
			}
			require.NoError(t, b.Commit(e.Applied()))
			require.NoError(t, expected.Close())
		}
		if c.growth > 0 {
			require.True(t, e.scope.heads.loaded.Load(), "seed %d", seed)
		}
	}
}

func TestHeadsThatAreLoadedBeforeAnyEvictionAreUsed(t *testing.T) {
	t.Parallel()
	e := tinyCacheEngine(t, 32<<10)
	changeKeys(t, e, 0, 10, true)
	require.NoError(t, e.Close())
	e, err := e.store.Engine(1, 1)
	require.NoError(t, err)
	require.NoError(t, e.loadHeads())
	requireVersions(t, e.Begin().(*batch), [][]byte{numberedKey(1)}, 2)
}
