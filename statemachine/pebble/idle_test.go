package pebble

import (
	"bytes"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
)

// idleList returns the idle iterators, with the most recently used last.
func idleList(s *Store) (list []*pebble.Iterator) {
	s.idle.mu.Lock()
	defer s.idle.mu.Unlock()
	for _, iter := range s.idle.list {
		list = append(list, iter.Iterator)
	}
	return list
}

// firstItems describes up to limit items of a range.
func firstItems(t *testing.T, v statemachine.View, opts statemachine.RangeOptions, limit int) (items []string) {
	require.NoError(t, v.Range(opts, func(item statemachine.Item) bool {
		items = append(items, fmt.Sprintf("%s@%d=%x", item.Key, item.Mod, item.Value))
		return len(items) < limit
	}))
	return items
}

// latestItems describes all items in the engine.
func latestItems(t *testing.T, e statemachine.Engine) []string {
	v := mustView(t, e, statemachine.Latest)
	defer func() { require.NoError(t, v.Close()) }()
	return firstItems(t, v, statemachine.RangeOptions{}, 1<<30)
}

// putNumbers commits keys with the numbers in [first, end).
func putNumbers(t *testing.T, e statemachine.Engine, first, end int) {
	b := e.Begin()
	b.Advance()
	for n := first; n < end; n++ {
		_, err := b.Put(fmt.Appendf(nil, "%05d", n), nil, 0)
		require.NoError(t, err)
	}
	require.NoError(t, b.Commit(e.Applied()+1))
}

func TestRangesWithReusedIteratorsAgreeWithTheModel(t *testing.T) {
	t.Parallel()
	r := seeded(t)
	e, model := tinyCacheEngine(t, 16<<10), btree.New()
	randomKey := func() []byte { return fmt.Append(nil, r.IntN(300)) }
	reused := 0
	for range 300 {
		writeBoth(t, r, 0, randomKey, e, model)
		switch r.IntN(20) {
		case 0:
			require.NoError(t, e.Flush())
		case 1:
			sweepAll(t, e)
		}
		for range 8 {
			// A past revision may need no drain, so its iterator lacks writes that the next range must see.
			rev := max(e.Compacted(), e.Revision()-min(e.Revision(), statemachine.Revision(r.IntN(2)*r.IntN(20))))
			got, want := mustView(t, e, rev), mustView(t, model, rev)
			opts := statemachine.RangeOptions{From: randomKey(), Reverse: r.IntN(2) == 0, KeysOnly: r.IntN(2) == 0}
			if to := randomKey(); bytes.Compare(opts.From, to) < 0 {
				opts.To = to
			}
			limit := 1 << r.IntN(7)
			before := idleList(e.store)
			require.Equal(t, firstItems(t, want, opts, limit), firstItems(t, got, opts, limit), "%+v at %d", opts, rev)
			if after := idleList(e.store); len(before) > 0 && len(after) > 0 {
				if before[len(before)-1] == after[len(after)-1] {
					reused++
				}
			}
			clear(opts.From) // The iterator must not refer to the caller's memory.
			clear(opts.To)

			key := randomKey() // A get must not use an iterator that has the bounds of a range.
			wantItem, _, _ := want.Get(key)
			gotItem, _, err := got.Get(key)
			require.NoError(t, err)
			sameItem(t, wantItem, gotItem, 0)
			require.NoError(t, got.Close())
			require.NoError(t, want.Close())
		}
	}
	require.Greater(t, reused, 100)
}

func TestRangesSeeARestoreAndADrop(t *testing.T) {
	t.Parallel()
	e, model := tinyCacheEngine(t, 16<<10), btree.New()
	putNumbers(t, model, 0, 10)
	require.Empty(t, latestItems(t, e))
	require.Len(t, idleList(e.store), 1)
	snapshot, err := model.Image()
	require.NoError(t, err)
	require.NoError(t, e.Restore(snapshot))
	require.NoError(t, snapshot.Close())
	require.Equal(t, latestItems(t, model), latestItems(t, e))

	require.NoError(t, e.Close())
	require.NoError(t, e.store.Drop(1, 1))
	e, err = e.store.Engine(1, 1)
	require.NoError(t, err)
	require.Empty(t, latestItems(t, e))
	putNumbers(t, e, 20, 21)
	require.Len(t, latestItems(t, e), 1)
}

// Closing the store at the end fails if an iterator is still open.
func TestIdleIteratorsAreLimited(t *testing.T) {
	t.Parallel()
	e := tinyCacheEngine(t, 1<<20)
	putNumbers(t, e, 0, 10)
	v := mustView(t, e, statemachine.Latest)
	var nest func(depth int)
	nest = func(depth int) {
		found := 0
		require.NoError(t, v.Range(statemachine.RangeOptions{}, func(statemachine.Item) bool {
			if found == 5 && depth > 0 {
				nest(depth - 1)
			}
			found++
			return true
		}))
		require.Equal(t, 10, found)
	}
	nest(2 * e.store.idle.limit)
	require.Len(t, idleList(e.store), e.store.idle.limit)
}

func TestAnIteratorServesALimitedNumberOfSteps(t *testing.T) {
	t.Parallel()
	e := tinyCacheEngine(t, 1<<20)
	putNumbers(t, e, 0, 1)
	e.store.idle.clear() // The put has searched for its key.
	e.scope.leaves.close()
	ranges := 0
	for ranges == 0 || len(idleList(e.store)) > 0 {
		require.Len(t, latestItems(t, e), 1)
		ranges++
		require.LessOrEqual(t, ranges, maxIteratorSteps/seekSteps)
	}
	require.Greater(t, ranges, 100)
}

func TestIdleIteratorsKeepNoObsoleteFiles(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := tinyCacheEngine(t, 1<<20)
		s := e.store
		compact := func() {
			require.NoError(t, s.db.Compact(t.Context(), e.lower, e.upper, false))
			synctest.Wait()
		}
		overwrite := func() {
			putNumbers(t, e, 0, 10)
			require.NoError(t, e.Flush())
			synctest.Wait()
		}
		e.scope.leaves.close()
		overwrite()
		overwrite()
		latestItems(t, e)
		require.Len(t, idleList(s), 1)
		compact()
		require.Zero(t, s.db.Metrics().Table.ZombieCount)

		overwrite()
		v := mustView(t, e, statemachine.Latest)
		require.NoError(t, v.Range(statemachine.RangeOptions{}, func(statemachine.Item) bool {
			compact()
			require.NotZero(t, s.db.Metrics().Table.ZombieCount)
			return false
		}))
		synctest.Wait()
		require.Zero(t, s.db.Metrics().Table.ZombieCount, "the iterator was in use during the compaction")
	})
}
