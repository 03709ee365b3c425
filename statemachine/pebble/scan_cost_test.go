package pebble

import (
	"fmt"
	"slices"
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

// read reads up to limit keys, some revisions behind.
func (c *churn) read(opts statemachine.RangeOptions, limit int, behind statemachine.Revision) {
	if c.stored {
		c.store()
	}
	rev := c.e.Revision() - min(behind, c.e.Revision()-1)
	var got, want []string
	r := rangeRead{RangeOptions: opts, engine: c.e, scope: c.e.scope, rev: rev}
	require.NoError(c.t, r.run(func(item statemachine.Item) bool {
		got = append(got, fmt.Sprint(string(item.Key), "@", item.Mod))
		return len(got) < limit
	}))
	c.scans++
	c.steps += r.steps
	c.e.store.trimLeaves()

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
		"the head":                     {key: ascending, burst: 5, live: 10, limit: 1},
		"the tail in reverse":          {key: descending, burst: 5, live: 10, limit: 1, reverse: true},
		"a count":                      {key: ascending, burst: 5, live: 10, limit: 100},
		"a count in reverse":           {key: ascending, burst: 5, live: 10, limit: 100, reverse: true},
		"a queue that runs empty":      {key: ascending, burst: 5, limit: 1},
		"a stack":                      {key: ascending, burst: 5, limit: 1, reverse: true},
		"random keys":                  {key: random, burst: 5, live: 10, limit: 100},
		"priorities":                   {key: priorities, burst: 30, limit: 1},
		"swept history":                {key: ascending, burst: 20, live: 10, limit: 100, sweep: true},
		"swept history in reverse":     {key: ascending, burst: 20, live: 10, limit: 100, sweep: true, reverse: true},
		"a reader just behind":         {key: ascending, burst: 5, live: 10, limit: 1, behind: 4},
		"a reader behind, random keys": {key: random, burst: 5, live: 10, limit: 100, behind: 4},
		"a reader far behind":          {key: ascending, burst: 5, live: 10, limit: 1, behind: 80},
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
				require.Less(t, mean, 100) // Passing the deleted keys takes at least 4,500.
				leaves, records := countLeaves(c.e)
				require.Less(t, leaves, 64)
				require.LessOrEqual(t, records, 2*recentDeletes+maxLeafKeys)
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
				require.Less(t, c.meanSteps(), 2*seekSteps)
			}
			if behind == 0 {
				c.sweep()
			}
		}
	})
}

// TestAnOldReaderSkipsOlderDeletes: the leaf is loaded after its revision, as after a restart.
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
		require.Less(t, c.meanSteps(), 2*seekSteps)
	})
}

// TestAReaderBehindLargeDeletesPassesOnlyRecentOnes: each delete is larger than what the leaves keep.
func TestAReaderBehindLargeDeletesPassesOnlyRecentOnes(t *testing.T) {
	t.Parallel()
	c := newChurn(t)
	const rounds, size = 40, 2 * recentDeletes
	for round := range rounds {
		for _, put := range []bool{true, false} {
			changeKeys(t, c.e, round*size, (round+1)*size, put)
			changeKeys(t, c.model, round*size, (round+1)*size, put)
			c.read(statemachine.RangeOptions{}, 1, 0)
			c.read(statemachine.RangeOptions{}, 1, 0)
		}
		c.read(statemachine.RangeOptions{}, 1, 1)
	}
	require.Less(t, c.steps/rounds, 12*size) // Passing all takes 40 times size.
}

// TestOldVersionsCostARangeNothing, also while the keys are being written.
func TestOldVersionsCostARangeNothing(t *testing.T) {
	whileHeldAndStored(t, func(t *testing.T, c *churn) {
		var keys []string
		for n := range 100 {
			keys = append(keys, string(numberedKey(n)))
		}
		for round := range 30 {
			for part := range slices.Chunk(keys, 20) {
				c.change(part, nil)
				c.read(statemachine.RangeOptions{Reverse: round%2 == 0}, 200, 0)
			}
			if round == 0 {
				c.meanSteps()
			}
		}
		require.Zero(t, c.steps)
	})
}

func TestPagesFromBeforeALargeDeletePassEachKeyOnce(t *testing.T) {
	whileHeldAndStored(t, func(t *testing.T, c *churn) {
		const keys, page = 8000, 100
		for _, e := range []statemachine.Engine{c.e, c.model} {
			changeKeys(t, e, 0, keys, true)
			changeKeys(t, e, 0, keys, false)
		}
		for _, readsLatest := range []bool{false, true} {
			if readsLatest {
				c.read(statemachine.RangeOptions{}, 1, 0)
			}
			c.steps = 0
			for from := 0; from < keys; from += page {
				c.read(statemachine.RangeOptions{From: numberedKey(from)}, page, 1)
			}
			require.Less(t, c.steps, 4*keys)
		}
	})
}
