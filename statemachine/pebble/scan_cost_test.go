package pebble

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
)

// churn changes an engine and a model alike, and counts the work of the engine's scans.
type churn struct {
	t     *testing.T
	e     *Engine
	model statemachine.Engine
	// steps and scans are totals.
	steps, scans int
	// stored is set if all commits reach Pebble before each read.
	stored bool
}

func newChurn(t *testing.T) *churn {
	// Without compactions, Pebble keeps all its tombstones.
	s, err := openStore("store", Options{FS: vfs.NewMem(), CacheBytes: 4 << 20, NoCompactions: true})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	e, err := s.Engine(1, 1)
	require.NoError(t, err)
	return &churn{t: t, e: e, model: btree.New()}
}

// whileHeldAndStored runs a test for commits that the engine holds, and for those that Pebble has.
func whileHeldAndStored(t *testing.T, test func(*testing.T, *churn)) {
	t.Parallel()
	for name, stored := range map[string]bool{"held": false, "stored": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newChurn(t)
			c.stored = stored
			test(t, c)
		})
	}
}

// store passes all commits to Pebble. It flushes only now and then, because each flush adds a table to every scan.
func (c *churn) store() {
	require.NoError(c.t, c.e.foldUpTo(allCommits, nil))
	if c.scans%256 == 0 {
		require.NoError(c.t, c.e.Flush())
	}
}

// change puts and deletes keys in one revision.
func (c *churn) change(puts, deletes []string) {
	for _, e := range []statemachine.Engine{c.e, c.model} {
		b := e.Begin()
		b.Advance()
		for _, key := range puts {
			_, err := b.Put([]byte(key), nil, 0)
			require.NoError(c.t, err)
		}
		for _, key := range deletes {
			_, err := b.Delete([]byte(key))
			require.NoError(c.t, err)
		}
		require.NoError(c.t, b.Commit(e.Applied()+1))
	}
}

// read reads up to limit keys, some revisions behind, and then runs the searches that this has caused.
func (c *churn) read(opts statemachine.RangeOptions, limit int, behind statemachine.Revision) {
	if c.stored {
		c.store()
	}
	rev := c.e.Revision() - min(behind, c.e.Revision()-1)
	s := c.e.scan(c.e.scope, opts, rev)
	var got, want []string
	for len(got) < limit {
		item, ok, err := s.next()
		require.NoError(c.t, err)
		if !ok {
			break
		}
		got = append(got, fmt.Sprint(string(item.Key), "@", item.Mod))
	}
	c.scans++
	if s.iter != nil {
		c.steps += s.steps()
	}
	require.NoError(c.t, s.close())
	searchAll(c.t, c.e)

	v := mustView(c.t, c.model, rev)
	require.NoError(c.t, v.Range(opts, func(item statemachine.Item) bool {
		want = append(want, fmt.Sprint(string(item.Key), "@", item.Mod))
		return len(want) < limit
	}))
	require.NoError(c.t, v.Close())
	require.Equal(c.t, want, got)
}

// meanSteps returns the steps per scan since its last call.
func (c *churn) meanSteps() int {
	mean := c.steps / c.scans
	c.steps, c.scans = 0, 0
	return mean
}

func (c *churn) sweep() {
	compactTo(c.t, c.e, c.e.Revision())
	sweepAll(c.t, c.e)
}

// TestAScanCostsWhatItReturns passes 6,000 keys through a table that stays small.
func TestAScanCostsWhatItReturns(t *testing.T) {
	t.Parallel()
	ascending := func(n int) string { return fmt.Sprintf("q/%06d", n) }
	descending := func(n int) string { return ascending(999_999 - n) }
	random := func(n int) string { return fmt.Sprintf("q/%08x", uint32(n)*2654435761) }
	priorities := func(n int) string { return fmt.Sprintf("q/%d/%06d", n%3, n) }
	for name, p := range map[string]struct {
		key func(n int) string
		// Each round puts burst keys, and deletes all but the last live ones.
		burst, live, limit int
		reverse, sweep     bool
		behind             statemachine.Revision
	}{
		"the head":                      {key: ascending, burst: 5, live: 10, limit: 1},
		"the tail in reverse":           {key: descending, burst: 5, live: 10, limit: 1, reverse: true},
		"a count":                       {key: ascending, burst: 5, live: 10, limit: 100},
		"a count in reverse":            {key: ascending, burst: 5, live: 10, limit: 100, reverse: true},
		"a queue that runs empty":       {key: ascending, burst: 5, limit: 1},
		"a stack":                       {key: ascending, burst: 5, limit: 1, reverse: true},
		"random keys":                   {key: random, burst: 5, live: 10, limit: 100},
		"priorities":                    {key: priorities, burst: 30, limit: 1},
		"swept history":                 {key: ascending, burst: 20, live: 10, limit: 100, sweep: true},
		"swept history in reverse":      {key: ascending, burst: 20, live: 10, limit: 100, sweep: true, reverse: true},
		"a reader just behind":          {key: ascending, burst: 5, live: 10, limit: 1, behind: 4},
		"a reader behind, random keys":  {key: random, burst: 5, live: 10, limit: 100, behind: 4},
		"a reader many searches behind": {key: ascending, burst: 5, live: 10, limit: 1, behind: 80},
	} {
		t.Run(name, func(t *testing.T) {
			whileHeldAndStored(t, func(t *testing.T, c *churn) {
				var live []string
				for n := 0; n < 6000; {
					var puts []string
					for ; len(puts) < p.burst; n++ {
						puts = append(puts, p.key(n))
					}
					c.change(puts, nil)
					live = append(live, puts...)
					done := max(len(live)-p.live, 0)
					c.change(nil, live[:done])
					live = live[done:]
					if p.sweep {
						c.sweep()
					}
					opts := withPrefix("q/")
					opts.Reverse = p.reverse
					c.read(opts, p.limit, p.behind)
					if n == 3000 {
						c.meanSteps()
					}
				}
				mean := c.meanSteps()
				t.Log(mean)
				require.Less(t, mean, 700) // Passing the deleted keys takes at least 4,500.
			})
		})
	}
}

func TestManyQueuesStayCheap(t *testing.T) {
	whileHeldAndStored(t, func(t *testing.T, c *churn) {
		const queues, length = 400, 150
		for q := range queues {
			var keys []string
			for n := range length {
				keys = append(keys, fmt.Sprintf("%03d/%03d", q, n))
			}
			c.change(keys, nil)
			c.change(nil, keys[:length-1])
		}
		for _, most := range []int{3 * length, 2 * seekSteps} {
			for q := range queues {
				c.read(withPrefix(fmt.Sprintf("%03d/", q)), 1, 0)
			}
			require.Less(t, c.meanSteps(), most)
		}
	})
}

// TestAHotKeyDoesNotSlowAScan, in either direction, before and after its versions are swept.
func TestAHotKeyDoesNotSlowAScan(t *testing.T) {
	whileHeldAndStored(t, func(t *testing.T, c *churn) {
		c.change([]string{"a", "z"}, nil)
		for range 2000 {
			c.change([]string{"hot", "hotter"}, nil)
		}
		for _, behind := range []statemachine.Revision{1000, 0, 0} {
			for _, reverse := range []bool{false, true} {
				opts := statemachine.RangeOptions{Reverse: reverse}
				c.read(opts, 10, behind)
				c.meanSteps()
				c.read(opts, 10, behind)
				require.Less(t, c.meanSteps(), slowScanSteps)
			}
			if behind == 0 {
				c.sweep()
			}
		}
	})
}

// TestAnOldReaderSkipsOlderDeletes: the gap is found after its revision, as after a restart.
func TestAnOldReaderSkipsOlderDeletes(t *testing.T) {
	whileHeldAndStored(t, func(t *testing.T, c *churn) {
		for n := range 1000 {
			key := []string{string(numberedKey(n))}
			c.change(key, nil)
			c.change(nil, key)
		}
		for range 10 {
			c.change([]string{"other"}, nil)
		}
		c.read(statemachine.RangeOptions{}, 1, 5)
		require.Greater(t, c.meanSteps(), 900)
		c.read(statemachine.RangeOptions{}, 1, 5)
		require.Less(t, c.meanSteps(), minGapSteps)
	})
}

// TestGapsStayWithinTheirMemory while a deleted range is filled again.
func TestGapsStayWithinTheirMemory(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(7, 8))
	var g gaps
	g.push(gap{keyRange: keyRange{from: []byte{}}, steps: 1 << 20})
	var keys [][]byte
	for range 20_000 {
		keys = append(keys, fmt.Appendf(nil, "%016x", r.Uint64()))
		g.cut(only(keys[len(keys)-1]))
	}
	size := 0
	for _, x := range g.sorted {
		size += x.size()
	}
	require.Equal(t, size, g.size)
	require.LessOrEqual(t, size, maxGapBytes)
	require.Greater(t, size, maxGapBytes/2)
	for _, key := range keys {
		require.False(t, g.has(key))
	}
}

// TestASearchSurvivesManyPuts: they only cost it the range between the first and the last.
func TestASearchSurvivesManyPuts(t *testing.T) {
	t.Parallel()
	s := gapSearch{keyRange: keyRange{from: []byte{}}}
	var found gaps
	found.push(gap{keyRange: s.keyRange})
	order := rand.New(rand.NewPCG(9, 10)).Perm(2 * maxSearchPuts)
	for _, n := range order {
		s.notePut(numberedKey(100 + n))
	}
	require.Len(t, s.puts, maxSearchPuts)
	for _, put := range s.puts {
		found.cut(put)
	}
	for _, n := range order {
		require.False(t, found.has(numberedKey(100+n)))
	}
	require.True(t, found.has(numberedKey(99)))
}

// TestASearchCostsWhatWasDeleted: a commit deletes keys on both sides of many others, which have gaps between them.
func TestASearchCostsWhatWasDeleted(t *testing.T) {
	t.Parallel()
	c := newChurn(t)
	const runs, length = 20, largeDelete / 2
	for n := range runs {
		from := n * (length + largeDelete)
		changeKeys(t, c.e, from, from+length+largeDelete, true)
		changeKeys(t, c.e, from+length, from+length+largeDelete, false)
		searchAll(t, c.e)
	}
	require.Len(t, c.e.gaps.layers[0].sorted, runs)
	var ends []string
	for n := range largeDelete / 2 {
		ends = append(ends, fmt.Sprint("!", n), fmt.Sprint("~", n))
	}
	c.change(ends, nil)
	c.change(nil, ends)

	searches := &c.e.store.health.searches
	before := searches.Load()
	searchAll(t, c.e)
	require.EqualValues(t, largeDelete/length, searches.Load()-before, "runs of live keys that were read")
}

// TestASlowReverseScanIsSearchedWhereItWas: it ends just after a gap, and more keys than a search passes precede that.
func TestASlowReverseScanIsSearchedWhereItWas(t *testing.T) {
	t.Parallel()
	e := newChurn(t).e
	const live = 2 * maxSearchKeys
	const last = live + largeDelete
	changeKeys(t, e, 0, last+1000, true)
	changeKeys(t, e, live, last, false)
	changeKeys(t, e, last+1, last+1000, false)
	_, err := e.searchGaps()
	require.NoError(t, err)
	<-e.gaps.suspects // The second delete stays unknown.
	firstKey(t, e, true)
	searchAll(t, e)
	require.True(t, e.gaps.layers[0].has(numberedKey(last+500)))
	key, steps := firstKey(t, e, true)
	require.EqualValues(t, numberedKey(last), key)
	require.Less(t, steps, minGapSteps)
}
