package pebble

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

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

func searchAll(t *testing.T, e *Engine) {
	for searched := true; searched; {
		var err error
		searched, err = e.searchGaps()
		require.NoError(t, err)
	}
}

// firstKey returns the first live key, and how many records the scan has passed to find it.
func firstKey(t *testing.T, e *Engine, reverse bool) (key string, steps int) {
	s := e.scan(e.scope, statemachine.RangeOptions{Reverse: reverse}, e.Revision())
	item, _, err := s.next()
	require.NoError(t, err)
	key, steps = string(item.Key), s.steps()
	require.NoError(t, s.close())
	return key, steps
}

// TestAScanSkipsALargeDelete: before and after the history is compacted, and from the second scan on
// if the delete is not known, as after a restart.
func TestAScanSkipsALargeDelete(t *testing.T) {
	t.Parallel()
	for _, reverse := range []bool{false, true} {
		e := tinyCacheEngine(t, 1<<20)
		changeKeys(t, e, 0, 6001, true)
		require.NoError(t, e.Flush())
		changeKeys(t, e, 0, 3000, false)
		changeKeys(t, e, 3001, 6001, false)
		requireFast := func() {
			t.Helper()
			searchAll(t, e)
			key, steps := firstKey(t, e, reverse)
			require.Equal(t, "003000", key)
			require.Less(t, steps, minGapSteps)
		}
		requireFast()

		e.gaps.layers = [gapLayers]gaps{}
		_, steps := firstKey(t, e, reverse)
		require.Greater(t, steps, 2000)
		requireFast()

		compactTo(t, e, e.Revision())
		sweepAll(t, e)
		firstKey(t, e, reverse) // In reverse it looks ahead, into Pebble's tombstones on the other side.
		requireFast()
	}
}

// TestTheHeadOfAQueueStaysCheap: keys are deleted one by one at the front, and added at the end.
func TestTheHeadOfAQueueStaysCheap(t *testing.T) {
	t.Parallel()
	e := tinyCacheEngine(t, 1<<20)
	changeKeys(t, e, 0, 1, true)
	for n := range 6000 {
		changeKeys(t, e, n+1, n+2, true)
		changeKeys(t, e, n, n+1, false)
		if n%20 == 0 {
			key, steps := firstKey(t, e, false)
			require.EqualValues(t, numberedKey(n+1), key)
			require.Less(t, steps, 2*slowScanSteps)
			searchAll(t, e)
		}
	}
	require.LessOrEqual(t, len(e.gaps.layers[0].sorted), 2)
}

// TestRangesOverGapsAgreeWithTheModel puts keys into gaps, and reads at revisions from before them.
func TestRangesOverGapsAgreeWithTheModel(t *testing.T) {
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
	most := 0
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
		searchAll(t, e)
		most = max(most, len(e.gaps.layers[0].sorted))
		opts := statemachine.RangeOptions{Reverse: r.IntN(2) == 0}
		if r.IntN(2) == 0 {
			opts.From, opts.To = numberedKey(r.IntN(keys/2)), numberedKey(r.IntN(2*keys))
		}
		for _, rev := range []statemachine.Revision{e.Revision(), 1 + statemachine.Revision(r.IntN(step+1))} {
			require.Equal(t, list(model, rev, opts), list(e, rev, opts), "step %d, revision %d", step, rev)
		}
	}
	require.Greater(t, most, 1)
}

// TestAGapDoesNotHideAShortLivedKey: one batch puts a key into a gap, and deletes it a revision later.
func TestAGapDoesNotHideAShortLivedKey(t *testing.T) {
	t.Parallel()
	e := tinyCacheEngine(t, 1<<20)
	changeKeys(t, e, 0, largeDelete, true)
	changeKeys(t, e, 0, largeDelete, false)
	searchAll(t, e)
	require.Len(t, e.gaps.layers[0].sorted, 1)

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

// TestASearchDoesNotDelayTheSweeper: one engine's history is removed while another's search is stuck.
func TestASearchDoesNotDelayTheSweeper(t *testing.T) {
	t.Parallel()
	s, err := Open("store", Options{FS: vfs.NewMem(), CacheBytes: 1 << 20})
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close()) }()
	searched, err := s.Engine(1, 1)
	require.NoError(t, err)
	swept, err := s.Engine(2, 1)
	require.NoError(t, err)

	searched.creating.Lock()
	defer searched.creating.Unlock()
	searched.queueGapSearch(suspect{keyRange{from: []byte{}}, maxSearchKeys})
	require.Eventually(t, func() bool { return len(searched.gaps.suspects) == 0 }, time.Minute, time.Millisecond)
	commitKey(t, swept, true)
	require.Eventually(t, func() bool {
		done, floor := swept.floor()
		return done.revision == floor
	}, time.Minute, time.Millisecond)
}
