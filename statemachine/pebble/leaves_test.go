package pebble

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/enginetest"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
)

func numberedKey(n int) []byte { return fmt.Appendf(nil, "%06d", n) }

// changeKeys puts or deletes the keys in [from, to) in one revision.
func changeKeys(t *testing.T, e statemachine.Engine, from, to int, put bool) {
	b := e.Begin()
	b.Advance()
	for n := from; n < to; n++ {
		var err error
		if put {
			_, err = b.Put(numberedKey(n), nil, 0)
		} else {
			_, err = b.Delete(numberedKey(n))
		}
		require.NoError(t, err)
	}
	require.NoError(t, b.Commit(e.Applied()+1))
}

// visitKeys visits a range of the latest revision until fn returns false, and returns the steps of its loads.
func visitKeys(t *testing.T, e *Engine, opts statemachine.RangeOptions, fn func(key []byte) bool) (steps int) {
	r := rangeRead{RangeOptions: opts, engine: e, scope: e.scope, rev: e.Revision()}
	require.NoError(t, r.run(func(item statemachine.Item) bool { return fn(item.Key) }))
	return r.steps
}

// firstKey returns the first live key, and how many records were passed outside of leaves to find it.
func firstKey(t *testing.T, e *Engine, reverse bool) (key string, steps int) {
	steps = visitKeys(t, e, statemachine.RangeOptions{Reverse: reverse}, func(first []byte) bool {
		key = string(first)
		return false
	})
	return key, steps
}

// readKeys reads the numbered keys in [from, to), and returns the steps of its loads.
func readKeys(t *testing.T, e *Engine, from, to int) (steps int) {
	opts := statemachine.RangeOptions{From: numberedKey(from), To: numberedKey(to)}
	return visitKeys(t, e, opts, func([]byte) bool { return true })
}

func countLeaves(e *Engine) (leaves, records int) {
	e.scope.leaves.byFrom.Ascend(nil, func(_ []byte, l *leaf) bool {
		leaves++
		records += len(l.slots)
		return true
	})
	return leaves, records
}

// TestOnlyTheFirstScanPassesALargeDelete, before and after the history is compacted.
func TestOnlyTheFirstScanPassesALargeDelete(t *testing.T) {
	t.Parallel()
	for _, reverse := range []bool{false, true} {
		e := tinyCacheEngine(t, 1<<20)
		changeKeys(t, e, 0, 6001, true)
		require.NoError(t, e.Flush())
		changeKeys(t, e, 0, 3000, false)
		changeKeys(t, e, 3001, 6001, false)
		_, steps := firstKey(t, e, reverse)
		require.Greater(t, steps, 2000)
		for range 2 {
			key, steps := firstKey(t, e, reverse)
			require.Equal(t, "003000", key)
			require.Zero(t, steps)
			compactTo(t, e, e.Revision())
			sweepAll(t, e)
		}
	}
}

func TestALongScanKeepsOnlyItsDeletedRuns(t *testing.T) {
	t.Parallel()
	const live, deleted = 2 * loadKeys, 40 * loadKeys
	e := newChurn(t).e
	changeKeys(t, e, 0, 3*live+deleted, true)
	readKeys(t, e, 0, 3*live+deleted-1)
	_, records := countLeaves(e)
	require.Zero(t, records)

	changeKeys(t, e, live, live+deleted, false)
	require.Greater(t, readKeys(t, e, 0, 3*live+deleted), deleted)
	require.Less(t, readKeys(t, e, 0, 3*live+deleted), 4*live)
	_, records = countLeaves(e)
	require.LessOrEqual(t, records, loadKeys)
}

func TestWritesAloneKeepNoLeaves(t *testing.T) {
	t.Parallel()
	e := newChurn(t).e
	readKeys(t, e, 0, 999_999)
	changeKeys(t, e, 0, 5000, true)
	_, records := countLeaves(e)
	require.LessOrEqual(t, records, 2*maxLeafKeys)
}

// TestLeavesStayWithinTheirMemory: one engine reads far more than fits, and another keeps reading the same keys.
func TestLeavesStayWithinTheirMemory(t *testing.T) {
	t.Parallel()
	for _, growth := range []int64{0, 4 << 20} {
		opts := Options{FS: vfs.NewMem(), CacheBytes: 1 << 20, CacheGrowthBytes: growth, MemTableBytes: 64 << 10}
		s, err := openStore("store", opts)
		require.NoError(t, err)
		var engines [2]*Engine
		for group := range engines {
			engines[group], err = s.Engine(uint64(group), 1)
			require.NoError(t, err)
			changeKeys(t, engines[group], 0, 25_000, true)
		}
		var most int64
		reloads := 0
		for from := 0; from < 25_000; from += 50 {
			readKeys(t, engines[0], from, from+50)
			require.Zero(t, readKeys(t, engines[0], from, from+50), "there was space for it")
			reloads += min(readKeys(t, engines[1], 0, 50), 1)
			most = max(most, s.leaves.used.Load())
			s.trimLeaves()
		}
		require.Less(t, reloads, 10)
		require.LessOrEqual(t, most, opts.leafBytes()+opts.leafGrowth())
		require.Greater(t, most, (opts.leafBytes()+opts.leafGrowth())/2)
		require.NoError(t, errors.Join(engines[0].Close(), engines[1].Close()))
		require.Zero(t, s.leaves.used.Load())
		require.NoError(t, s.Close())
	}
}

// TestTheHeadOfAQueueStaysCheapWhileMemoryIsTight: the leaves are full at its first read, and turn over before the next.
func TestTheHeadOfAQueueStaysCheapWhileMemoryIsTight(t *testing.T) {
	t.Parallel()
	e := tinyCacheEngine(t, 1<<20)
	changeKeys(t, e, 0, 20_000, true)
	for range 2 {
		changeKeys(t, e, 0, 10_000, false)
		changeKeys(t, e, 0, 2*recentDeletes, true)
		changeKeys(t, e, 0, 2*recentDeletes, false)
	}
	for _, trims := range []bool{false, true} {
		for from := 15_000; from < 20_000; from += 50 {
			readKeys(t, e, from, from+50)
			if trims {
				e.store.trimLeaves()
			}
		}
		_, steps := firstKey(t, e, false)
		require.Equal(t, trims, steps == 0)
	}
}

// TestALoadKeepsTheWritesThatOvertakeIt: if they are too many, it keeps the keys before them.
func TestALoadKeepsTheWritesThatOvertakeIt(t *testing.T) {
	t.Parallel()
	for _, written := range []int{10, 2 * maxClaimBytes / leafHeaderBytes} {
		for _, reverse := range []bool{false, true} {
			e := tinyCacheEngine(t, 1<<20)
			e.store.leaves.limit.Store(4 * maxClaimBytes)
			changeKeys(t, e, 0, 1, true)
			changeKeys(t, e, 999_999, 1_000_000, true)
			opts := statemachine.RangeOptions{Reverse: reverse}
			visitKeys(t, e, opts, func([]byte) bool {
				if e.Revision() == 2 {
					changeKeys(t, e, 1, 1+written, true)
				}
				return true
			})
			_, steps := firstKey(t, e, reverse)
			require.Zero(t, steps)
			keys := 0
			visitKeys(t, e, opts, func([]byte) bool {
				keys++
				return true
			})
			require.Equal(t, written+2, keys)
		}
	}
}

// TestShortRangesAgreeWithTheModel reads mostly from leaves, while commits, folds and evictions overtake the reads.
func TestShortRangesAgreeWithTheModel(t *testing.T) {
	t.Parallel()
	rng := enginetest.Seeded(t)
	for _, keys := range []int{40, 1500} {
		e := tinyCacheEngine(t, 16<<10)
		e.store.leaves.limit.Store(256 << 10)
		l := &lagging{t, rng, keys, e, btree.New()}
		for step := range tier.Pick(150, 1500) {
			l.commit()
			if step%10 == 0 {
				l.putLargeValue()
			}
			_, _, err := (&counter{engine: e, scope: e.scope, rev: e.Revision()}).read(keyRange{from: l.key()})
			require.NoError(t, err) // It may leave leaves without values.
			for range 8 {
				l.compareShortRanges()
			}
			e.store.trimLeaves()
		}
		_, records := countLeaves(e)
		require.NotZero(t, records)
	}
}

func (l *lagging) putLargeValue() {
	key, applied := l.key(), l.e.Applied()+1
	for _, b := range []statemachine.Batch{l.e.Begin(), l.model.Begin()} {
		b.Advance()
		_, err := b.Put(key, bytes.Repeat(key, maxLeafValue/4), 0)
		require.NoError(l.t, err)
		require.NoError(l.t, b.Commit(applied))
	}
}

func (l *lagging) compareShortRanges() {
	rev := l.e.Revision()
	if l.rng.IntN(2) == 0 {
		rev = max(rev-min(rev-1, 1<<l.rng.IntN(10)), l.e.Compacted())
	}
	opts := statemachine.RangeOptions{Reverse: l.rng.IntN(2) == 0, KeysOnly: l.rng.IntN(4) == 0}
	if l.rng.IntN(4) > 0 {
		opts.From = l.key()
	}
	if l.rng.IntN(4) > 0 {
		opts.To = l.key()
	}
	limit := 1 << l.rng.IntN(9)
	var found [2][]statemachine.Item
	views := [2]statemachine.View{mustView(l.t, l.model, rev), mustView(l.t, l.e, rev)}
	for i, v := range views {
		require.NoError(l.t, v.Range(opts, func(item statemachine.Item) bool {
			if i == 1 {
				l.disturb(400)
			}
			item.Key, item.Value = bytes.Clone(item.Key), bytes.Clone(item.Value)
			found[i] = append(found[i], item)
			return len(found[i]) < limit
		}))
		require.NoError(l.t, v.Close())
	}
	require.Equal(l.t, found[0], found[1], "revision %d", rev)
}

// TestRangesOverDeletesAgreeWithTheModel puts keys into deleted ranges, and reads at revisions from before them.
func TestRangesOverDeletesAgreeWithTheModel(t *testing.T) {
	t.Parallel()
	const keys = 3000
	r := rand.New(rand.NewPCG(3, 4))
	e, model := tinyCacheEngine(t, 1<<20), btree.New()
	list := func(e statemachine.Engine, rev statemachine.Revision, opts statemachine.RangeOptions) (all []string) {
		v := mustView(t, e, rev)
		require.NoError(t, v.Range(opts, func(item statemachine.Item) bool {
			all = append(all, string(item.Key))
			return true
		}))
		require.NoError(t, v.Close())
		return all
	}
	for step := range tier.Pick(20, 60) {
		from, size, put := r.IntN(keys), 1+r.IntN(3), true
		switch step % 10 {
		case 0:
			from, size = r.IntN(keys/2), keys/2
		case 1, 4:
			from, size, put = r.IntN(keys/2), keys/2, false
		}
		changeKeys(t, e, from, from+size, put)
		changeKeys(t, model, from, from+size, put)
		opts := statemachine.RangeOptions{Reverse: r.IntN(2) == 0}
		if r.IntN(2) == 0 {
			opts.From, opts.To = numberedKey(r.IntN(keys/2)), numberedKey(r.IntN(2*keys))
		}
		for _, rev := range []statemachine.Revision{e.Revision(), 1 + statemachine.Revision(r.IntN(step+1))} {
			require.Equal(t, list(model, rev, opts), list(e, rev, opts), "step %d, revision %d", step, rev)
		}
	}
}

// TestALeafDoesNotHideAShortLivedKey: one batch puts a key into an empty leaf, and deletes it a revision later.
func TestALeafDoesNotHideAShortLivedKey(t *testing.T) {
	t.Parallel()
	e := tinyCacheEngine(t, 1<<20)
	firstKey(t, e, false)
	first := e.scope.leaves.from(nil)
	require.NotNil(t, first)
	require.Same(t, first, e.scope.leaves.before(nil), "there is one leaf")

	b := e.Begin()
	rev := b.Advance()
	_, err := b.Put(numberedKey(7), nil, 0)
	require.NoError(t, err)
	b.Advance()
	_, err = b.Delete(numberedKey(7))
	require.NoError(t, err)
	require.NoError(t, b.Commit(e.Applied()+1))

	var keys []string
	v := mustView(t, e, rev)
	require.NoError(t, v.Range(statemachine.RangeOptions{}, func(item statemachine.Item) bool {
		keys = append(keys, string(item.Key))
		return true
	}))
	require.NoError(t, v.Close())
	require.Equal(t, []string{"000007"}, keys)
}
