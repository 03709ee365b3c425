package pebble

import (
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
)

func mustBuildFilter(t *testing.T, e *Engine) {
	built, err := e.buildFilter(minFilterWords * 4)
	require.NoError(t, err)
	require.True(t, built)
}

// withPrefix returns the range of the keys with a prefix, whose last byte is not 0xff.
func withPrefix(prefix string) statemachine.RangeOptions {
	to := []byte(prefix)
	to[len(to)-1]++
	return statemachine.RangeOptions{From: []byte(prefix), To: to}
}

// listKeys returns the keys of a range, and the revisions of their versions.
func listKeys(t *testing.T, v statemachine.View, opts statemachine.RangeOptions) (all []string) {
	require.NoError(t, v.Range(opts, func(item statemachine.Item) bool {
		all = append(all, fmt.Sprint(string(item.Key), "@", item.Mod))
		return true
	}))
	return all
}

// insertUnique checks that nothing is under a new value, first in a view and then in the batch that
// puts it, as a table does.
func insertUnique(t *testing.T, e *Engine, n int) {
	value := fmt.Sprintf("users/email/%x ", uint32(n)*2654435761)
	opts := withPrefix(value)
	v := mustView(t, e, statemachine.Latest)
	require.Empty(t, listKeys(t, v, opts))
	_, found, err := v.Get(numberedKey(n))
	require.NoError(t, err)
	require.False(t, found)
	require.NoError(t, v.Close())

	b := e.Begin()
	require.NoError(t, b.Range(opts.From, opts.To, func(statemachine.Item) bool { panic("the value is taken") }))
	b.Advance()
	for _, key := range [][]byte{numberedKey(n), fmt.Append(nil, value, n)} {
		_, err = b.Put(key, nil, 0)
		require.NoError(t, err)
	}
	require.NoError(t, b.Commit(e.Applied()+1))
}

// TestChecksForUniquenessRarelyReachPebble, also when the keys outgrow the first filter.
func TestChecksForUniquenessRarelyReachPebble(t *testing.T) {
	t.Parallel()
	e := tinyCacheEngine(t, 64<<10)
	const rows = 10_000
	var searches int64
	var misses uint64
	for n := range rows {
		if n == rows/2 {
			searches, misses = e.store.health.searches.Load(), e.scope.misses.Load()
		}
		insertUnique(t, e, n)
		require.NoError(t, e.buildFilterIfDue())
	}
	require.Less(t, e.store.health.searches.Load()-searches, int64(rows/20))
	require.Less(t, e.scope.misses.Load()-misses, uint64(rows/20))
	require.Greater(t, len(e.scope.filter.ready.Load().words), minFilterWords)
}

func TestPutsAloneBuildNoFilter(t *testing.T) {
	t.Parallel()
	e := tinyCacheEngine(t, 64<<10)
	changeKeys(t, e, 0, 4*minVainSearches, true)
	require.NoError(t, e.buildFilterIfDue())
	require.Nil(t, e.scope.filter.ready.Load())
}

// TestFiltersShareTheirMemory: an engine whose keys don't fit gets none, and does not try again at once.
func TestFiltersShareTheirMemory(t *testing.T) {
	t.Parallel()
	first := tinyCacheEngine(t, 64<<10)
	first.store.filterWords = 2 * minFilterWords
	for group, keys := range []int{10, 2 * uselessWord * minFilterWords, 10, 10} {
		e, err := first.store.Engine(2+uint64(group), 1)
		require.NoError(t, err)
		changeKeys(t, e, 0, keys, true)
		e.scope.filter.vain.Store(2 * minVainSearches)
		require.NoError(t, e.buildFilterIfDue())
		require.Equal(t, group%2 == 0, e.scope.filter.ready.Load() != nil, "engine %d", group)
		require.False(t, e.scope.filter.due())
	}
	require.Zero(t, first.store.freeFilterWords(first))
}

// TestFilteredReadsAgreeWithTheModel reads keys and directories at revisions from before and after a
// build, including keys that lived only within a batch.
func TestFilteredReadsAgreeWithTheModel(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(5, 6))
	e, model := tinyCacheEngine(t, 16<<10), btree.New()
	var written []string
	for step := range 300 {
		batches := []statemachine.Batch{e.Begin(), model.Begin()}
		for range 1 + r.IntN(6) {
			key, put := fmt.Sprintf("%d/%d %d", r.IntN(400), r.IntN(3), r.IntN(3)), r.IntN(2) == 0
			if step > 0 && r.IntN(2) == 0 {
				key = written[len(written)-1-r.IntN(min(len(written), 4))]
			}
			written = append(written, key)
			var under [2][]string
			for i, b := range batches {
				b.Advance()
				var err error
				if put {
					_, err = b.Put([]byte(key), nil, 0)
				} else {
					_, err = b.Delete([]byte(key))
				}
				require.NoError(t, err)
				opts := withPrefix(key[:len(key)-1])
				require.NoError(t, b.Range(opts.From, opts.To, func(item statemachine.Item) bool {
					under[i] = append(under[i], fmt.Sprint(string(item.Key), item.Version))
					return true
				}))
			}
			require.Equal(t, under[1], under[0], "step %d", step)
		}
		for _, b := range batches {
			require.NoError(t, b.Commit(statemachine.Index(step+1)))
		}
		if step%25 == 5 {
			mustBuildFilter(t, e)
		}
		for range 10 {
			rev := e.Revision() - statemachine.Revision(r.IntN(min(len(written), 20)))
			key := written[len(written)-1-r.IntN(min(len(written), 30))]
			got, want := mustView(t, e, rev), mustView(t, model, rev)
			for _, opts := range []statemachine.RangeOptions{
				withPrefix(key[:len(key)-1]), withPrefix(key[:len(key)-2]), withPrefix(key[:len(key)-3]),
				{From: []byte(key), To: successor([]byte(key))},
			} {
				require.Equal(t, listKeys(t, want, opts), listKeys(t, got, opts), "step %d", step)
			}
			wantItem, _, _ := want.Get([]byte(key))
			item, _, err := got.Get([]byte(key))
			require.NoError(t, err)
			require.Equal(t, wantItem.Mod, item.Mod, "step %d", step)
			require.NoError(t, got.Close())
			require.NoError(t, want.Close())
		}
	}
}

// TestKeysCreatedDuringARebuildAreFound, by the old filter until the build ends, and then by the new one.
func TestKeysCreatedDuringARebuildAreFound(t *testing.T) {
	t.Parallel()
	e := tinyCacheEngine(t, 16<<10)
	mustBuildFilter(t, e)
	// A build has begun while the engine is empty, so its scan adds nothing.
	x := &e.scope.filter
	x.building = &keyFilter{words: make([]atomic.Uint64, minFilterWords), since: e.Revision()}
	const keys = 500 // more than the cache holds
	changeKeys(t, e, 0, keys, true)
	for i, f := range []*keyFilter{x.ready.Load(), x.building} {
		x.ready.Store(f)
		v := mustView(t, e, statemachine.Latest)
		missing := 0
		for n := range keys {
			if _, found, err := v.Get(numberedKey(n)); err != nil || !found {
				missing++
			}
		}
		require.NoError(t, v.Close())
		require.Zero(t, missing, "keys missing with filter %d", i)
	}
}
