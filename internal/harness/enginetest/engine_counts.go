package enginetest

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// countedKeys is enough for an engine to count a range in many parts.
const countedKeys = 3000

func countedKey(n int) []byte { return fmt.Appendf(nil, "n/%05d", n) }

// countedRange returns random bounds. Some recur, so that an engine can answer from what it remembers.
func countedRange(rng *rand.Rand) (from, to []byte) {
	switch rng.IntN(4) {
	case 0:
		return nil, nil
	case 1:
		return countedKey(500 * rng.IntN(3)), countedKey(countedKeys - 500*rng.IntN(3))
	}
	first := rng.IntN(countedKeys)
	return countedKey(first), countedKey(first + rng.IntN(countedKeys))
}

// newCountingExplorer returns an explorer whose restores follow reads, and whose restarts interrupt a batch.
func newCountingExplorer(t testing.TB, open Opener) *explorer {
	x := newExplorer(Seeded(t), open.Open(t))
	x.fresh = func() statemachine.Engine {
		e := open.Open(t)
		v := viewPair{driver{t, e}.view(statemachine.Latest), driver{t, NewModel()}.view(statemachine.Latest)}
		// The restore must make the engine forget these results.
		require.NoError(t, compareCount(v.engine, v.model, nil, nil))
		require.NoError(t, compareEach(v, countedRun(0, countedKeys/10), countedKeys))
		require.NoError(t, v.engine.Close())
		return e
	}
	if re, ok := open.(Reopener); ok {
		x.reopen = func(e statemachine.Engine, crash bool) statemachine.Engine {
			require.NoError(t, x.changeRun(e.Begin(), x.model.Begin()))
			if crash {
				return re.Crash(t, e, x.rng)
			}
			return re.Reopen(t, e)
		}
	}
	return x
}

// testCounts compares the counts, reverse ranges and gets of many keys with a model: in batches, in views that stay
// open, at past revisions, and after compactions, restores, restarts and batches that are never committed.
func testCounts(t testing.TB, open Opener) {
	x := newCountingExplorer(t, open)
	for round := range 24 {
		require.NoError(t, x.commitRuns(), "round %d", round)
		switch round % 12 {
		case 5:
			require.NoError(t, x.restore())
		case 9:
			require.NoError(t, errors.Join(x.flush(), x.end()))
		}
		require.NoError(t, errors.Join(x.openView(), x.openView()))
		for _, v := range x.views {
			require.NoError(t, compareCounted(x.rng, v), "round %d, revision %d", round, v.model.Revision())
		}
		for len(x.views) > 2 {
			require.NoError(t, x.closeView())
		}
	}
	require.NoError(t, x.forget())
}

// countedRun returns neighboring keys.
func countedRun(first, length int) [][]byte {
	keys := make([][]byte, length)
	for i := range keys {
		keys[i] = countedKey((first + i) % countedKeys)
	}
	return keys
}

// changeRun puts or deletes neighboring keys in a new revision.
func (x *explorer) changeRun(b, m statemachine.Batch) error {
	return x.changeAll(b, m, countedRun(x.rng.IntN(countedKeys), 1<<(3+x.rng.IntN(8))), x.rng.IntN(3) == 0)
}

// overwriteLast changes the last keys in many revisions, so that a reverse range meets keys with few and many versions.
func (x *explorer) overwriteLast(b, m statemachine.Batch) error {
	for range x.rng.IntN(20) {
		length := 1 + x.rng.IntN(6)
		if err := x.changeAll(b, m, countedRun(countedKeys-length, length), x.rng.IntN(10) == 0); err != nil {
			return err
		}
	}
	return nil
}

// changeAll puts or deletes keys in a new revision, and compares what the batches return.
func (x *explorer) changeAll(b, m statemachine.Batch, keys [][]byte, deletes bool) (err error) {
	b.Advance()
	rev := m.Advance()
	x.prefetch(keys)
	lease := x.rng.Uint64N(3)
	for i, key := range keys {
		// Only some, because the read may fill a cache that the write would have missed.
		if i%4 == 3 {
			if err := compareLease(b, m, key); err != nil {
				return err
			}
		}
		if deletes {
			err = compareDelete(b, m, key)
		} else {
			err = comparePut(b, m, key, fmt.Append(nil, rev, i), lease)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// commitRuns commits a few runs of keys, and reads the batch after each.
func (x *explorer) commitRuns() error {
	b, m := x.engine.Begin(), x.model.Begin()
	for range 1 + x.rng.IntN(3) {
		from, to := countedRange(x.rng)
		err := cmp.Or(x.changeRun(b, m), x.overwriteLast(b, m),
			compareCount(b, m, from, to), compareDescending(b, m, from, to, 50))
		if err != nil {
			return fmt.Errorf("in the batch: %w", err)
		}
	}
	if rev := x.model.Revision(); x.rng.IntN(4) == 0 {
		if err := errors.Join(b.Compact(rev), m.Compact(rev)); err != nil {
			return err
		}
	}
	applied := x.model.Applied() + 1
	return errors.Join(b.Commit(applied), m.Commit(applied))
}

// compareCounted compares the count of a random range, its last keys, and gets of random keys.
func compareCounted(rng *rand.Rand, v viewPair) error {
	from, to := countedRange(rng)
	last := func(v statemachine.View) (all []string, err error) {
		err = v.Range(statemachine.RangeOptions{From: from, To: to, Reverse: true}, func(item statemachine.Item) bool {
			all = append(all, itemText(item))
			return len(all) < 50
		})
		return all, err
	}
	got, gotErr := last(v.engine)
	want, wantErr := last(v.model)
	keys := make([][]byte, 1+rng.IntN(80))
	for i := range keys {
		keys[i] = countedKey(rng.IntN(countedKeys))
	}
	return cmp.Or(compareCount(v.engine, v.model, from, to), compareEach(v, keys, 1+rng.IntN(160)),
		differLists(fmt.Sprintf("reverse [%q, %q)", from, to), got, want, gotErr, wantErr))
}

// testCountsWhileWriting has readers compare revisions while the next ones are committed and compacted: in a new
// engine, in a restored one, and after a restart. So readers and the writer also meet in what is not cached yet.
func testCountsWhileWriting(t testing.TB, open Opener) {
	x := newCountingExplorer(t, open)
	x.readWhileWriting(t)
	require.NoError(t, x.restore())
	x.readWhileWriting(t)
	require.NoError(t, x.end())
	x.readWhileWriting(t)
}

// readWhileWriting commits batches, and passes a view to concurrent readers before each.
func (x *explorer) readWhileWriting(t testing.TB) {
	views := make(chan viewPair, 2)
	var readers sync.WaitGroup
	defer readers.Wait()
	defer close(views)
	for range 3 {
		own := rand.New(rand.NewPCG(x.rng.Uint64(), 0))
		readers.Go(func() {
			for v := range views {
				err := cmp.Or(compareCounted(own, v), compareCounted(own, v))
				if err = errors.Join(err, v.engine.Close(), v.model.Close()); err != nil {
					t.Error(err)
				}
			}
		})
	}
	for range 12 {
		require.NoError(t, x.openView())
		for _, v := range x.views {
			views <- v
		}
		x.views = nil
		require.NoError(t, x.commitRuns())
	}
}
