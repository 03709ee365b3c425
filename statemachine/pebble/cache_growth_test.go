package pebble

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
)

func TestAGrowingCacheAgreesWithTheModel(t *testing.T) {
	t.Parallel()
	seed := tier.Seed()
	r := rand.New(rand.NewPCG(seed, 2))
	e, model := tinyCacheEngine(t, 16<<10), btree.New()
	e.store.cache.allowGrowth(32<<10+2<<10, 2<<10)
	e.store.cache.mostWords = 48 << 10 / 8
	randomKey := func() []byte { return fmt.Append(nil, r.IntN(4), "/", r.IntN(300)) }
	for step := range 600 {
		writeBoth(t, r, seed, randomKey, e, model)
		if step%200 == 199 {
			e.scope.coldDirectory.Store(new([]byte("1/")))
			require.NoError(t, e.warm())
		}
		view, expected := mustView(t, e, statemachine.Latest), mustView(t, model, statemachine.Latest)
		for range 8 {
			key := randomKey()
			want, _, _ := expected.Get(key)
			got, _, err := view.Get(key)
			require.NoError(t, err)
			sameItem(t, want, got, seed)
		}
		require.NoError(t, view.Close())
		require.NoError(t, expected.Close())
	}
	require.Len(t, e.store.cache.shards[0].memory.words, e.store.cache.mostWords, "seed %d", seed)
	require.Equal(t, 2, e.store.cache.heads.shards[0].parts, "seed %d", seed)
}

func TestValuesAndHeadsGrowWithinOneBudget(t *testing.T) {
	t.Parallel()
	const first = 3 << 10
	for _, c := range []struct {
		name                           string
		budget, ofHeads, values, heads int
		readFirst                      bool
	}{
		{name: "no growth", values: first, heads: first},
		{name: "writes first", budget: 7 * first, ofHeads: 3 * first, values: 4 * first, heads: 4 * first},
		{name: "reads first", budget: 7 * first, ofHeads: 3 * first, values: 8 * first, heads: first, readFirst: true},
		{name: "plenty", budget: 30 * first, ofHeads: 30 * first, values: 16 * first, heads: maxHeadParts * first},
	} {
		cache := newCache(first, newHeads(first))
		cache.allowGrowth(int64(c.budget), int64(c.ofHeads))
		for _, read := range []bool{c.readFirst, !c.readFirst} {
			for n := range 5000 {
				k := cache.keyOf(&cacheScope{number: 1}, fmt.Append(nil, read, n))
				ev := statemachine.Event{Item: statemachine.Item{Create: 1, Mod: 1, Version: 1}}
				if read {
					cache.noteCold(k, 0)
					cache.fill(k, &ev, cache.shards[0].evictions)
				} else {
					cache.write(k, &ev, 1, false)
				}
			}
		}
		require.Equal(t, c.values, 8*len(cache.shards[0].memory.words), c.name)
		require.Equal(t, c.heads, sizeOfHeads(cache.heads), c.name)
	}
}

// uncachedTable returns an engine whose cache may grow, and holds none of the rows or their index entries.
func uncachedTable(t *testing.T, cacheBytes int64, rows int) *Engine {
	e := tinyCacheEngine(t, 16<<10)
	e.store.cache.allowGrowth(8<<20, 0)
	b := e.Begin()
	b.Advance()
	for _, directory := range []string{"t/index/", "t/row/"} {
		for i := range rows {
			_, err := b.Put(fmt.Append(nil, directory, i), nil, 0)
			require.NoError(t, err)
		}
	}
	require.NoError(t, b.Commit(1))
	require.Len(t, e.store.cache.shards[0].memory.words, 16<<10/8, "writes don't make it grow")
	foldAll(t, e)
	e.store.cache = newCache(cacheBytes, newHeads(cacheBytes/8))
	e.store.cache.allowGrowth(8<<20, 0)
	return e
}

// getAndWarm reads rows until the engine asks for their directory, and then loads that.
func getAndWarm(t *testing.T, e *Engine) {
	view := mustView(t, e, statemachine.Latest)
	for i := 0; e.scope.coldDirectory.Load() == nil; i++ {
		_, found, err := view.Get(fmt.Append(nil, "t/row/", i))
		require.NoError(t, err)
		require.True(t, found)
	}
	require.NoError(t, view.Close())
	require.NoError(t, e.warm())
}

func TestColdGetsLoadTheirDirectory(t *testing.T) {
	t.Parallel()
	const rows = 2 * warmAfter
	e := uncachedTable(t, 2*shardBytes, rows)
	getAndWarm(t, e)
	for i := range rows {
		_, _, _, cached := e.GetCached(nil, fmt.Append(nil, "t/row/", i))
		require.True(t, cached, "row %d", i)
	}
	_, _, _, cached := e.GetCached(nil, []byte("t/index/0"))
	require.False(t, cached)
}

func TestLoadingADirectoryFillsOnlyTheCachesFirstSize(t *testing.T) {
	t.Parallel()
	for _, first := range []int64{shardBytes, shardBytes / 4} { // The gets alone outgrow the smaller one.
		e := uncachedTable(t, first, 4*warmAfter)
		getAndWarm(t, e)
		shard := &e.store.cache.shards[0]
		require.Equal(t, shardBytes, 8*len(shard.memory.words))
		require.Equal(t, first == shardBytes, shard.isFull())
	}
}
