package enginetest

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// partCounter is a view or batch that counts keys without reading each.
type partCounter interface {
	CountPart(from, to []byte) (count int, rest []byte, err error)
}

// descender is a batch that reads a range backwards.
type descender interface {
	Descend(from, to []byte, fn func(statemachine.Item) bool) error
}

// countOf counts the keys of a view or batch in [from, to), with CountPart if it has that.
func countOf(source any, from, to []byte) (count int, err error) {
	each := func(statemachine.Item) bool {
		count++
		return true
	}
	switch source := source.(type) {
	case partCounter:
		for {
			part, rest, err := source.CountPart(from, to)
			count += part
			if err != nil || rest == nil {
				return count, err
			}
			if bytes.Compare(rest, from) <= 0 {
				return 0, fmt.Errorf("the part from %q ends at %q, expected a later key", from, rest)
			}
			from = rest
		}
	case statemachine.View:
		err = source.Range(statemachine.RangeOptions{From: from, To: to, KeysOnly: true}, each)
	case statemachine.Batch:
		err = source.Range(from, to, each)
	}
	return count, err
}

// compareCount compares a count of two views, or of two batches. The engine must not keep the bounds.
func compareCount(e, m any, from, to []byte) error {
	ownFrom, ownTo := bytes.Clone(from), bytes.Clone(to)
	got, gotErr := countOf(e, ownFrom, ownTo)
	Spoil(ownFrom)
	Spoil(ownTo)
	want, wantErr := countOf(m, from, to)
	return differ(fmt.Sprintf("count of [%q, %q)", from, to), got, want, gotErr, wantErr)
}

// compareDescending compares the last keys of a range in two batches, if the engine's can read backwards.
func compareDescending(b, m statemachine.Batch, from, to []byte, limit int) error {
	if _, ok := b.(descender); !ok {
		return nil
	}
	scan := func(b statemachine.Batch) (all []string, err error) {
		err = b.(descender).Descend(from, to, func(item statemachine.Item) bool {
			all = append(all, itemText(item))
			return len(all) < limit
		})
		return all, err
	}
	got, gotErr := scan(b)
	want, wantErr := scan(m)
	return differLists(fmt.Sprintf("descending [%q, %q) limit %d", from, to, limit), got, want, gotErr, wantErr)
}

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

// testCounts compares the counts and reverse ranges of many keys with a model: in batches, in views that stay open, at
// past revisions, and after compactions, restores, restarts and batches that are never committed.
func testCounts(t testing.TB, open Opener) {
	rng := Seeded(t)
	x := newExplorer(rng, open.Open(t))
	x.fresh = func() statemachine.Engine {
		e := open.Open(t)
		v := driver{t, e}.view(statemachine.Latest)
		_, err := countOf(v, nil, nil) // The restore must make the engine forget this count.
		require.NoError(t, errors.Join(err, v.Close()))
		return e
	}
	if re, ok := open.(Reopener); ok {
		x.reopen = func(e statemachine.Engine, crash bool) statemachine.Engine {
			require.NoError(t, changeRun(rng, e.Begin(), NewModel().Begin()))
			if crash {
				return re.Crash(t, e, rng)
			}
			return re.Reopen(t, e)
		}
	}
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
			require.NoError(t, compareCounted(rng, v), "round %d, revision %d", round, v.model.Revision())
		}
		for len(x.views) > 2 {
			require.NoError(t, x.closeView())
		}
	}
	require.NoError(t, x.forget())
}

// changeRun puts or deletes neighboring keys in a new revision of each batch.
func changeRun(rng *rand.Rand, batches ...statemachine.Batch) (err error) {
	first, length, deletes := rng.IntN(countedKeys), 1<<(3+rng.IntN(8)), rng.IntN(3) == 0
	for _, b := range batches {
		b.Advance()
		for n := first; n < first+length && err == nil; n++ {
			if deletes {
				_, err = b.Delete(countedKey(n % countedKeys))
			} else {
				_, err = b.Put(countedKey(n%countedKeys), nil, 0)
			}
		}
	}
	return err
}

// commitRuns commits a few revisions of changeRun, and reads the batch after each.
func (x *explorer) commitRuns() error {
	b, m := x.engine.Begin(), x.model.Begin()
	for range 1 + x.rng.IntN(3) {
		from, to := countedRange(x.rng)
		err := cmp.Or(changeRun(x.rng, b, m), compareCount(b, m, from, to), compareDescending(b, m, from, to, 50))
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

// compareCounted compares the count of a random range, and its last keys.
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
	return cmp.Or(compareCount(v.engine, v.model, from, to),
		differLists(fmt.Sprintf("reverse [%q, %q)", from, to), got, want, gotErr, wantErr))
}

// testCountsWhileWriting has readers count each revision while the next ones are committed and compacted.
func testCountsWhileWriting(t testing.TB, open Opener) {
	rng := Seeded(t)
	x := newExplorer(rng, open.Open(t))
	views := make(chan viewPair, 2)
	var readers sync.WaitGroup
	defer readers.Wait()
	defer close(views)
	for range 3 {
		own := rand.New(rand.NewPCG(rng.Uint64(), 0))
		readers.Go(func() {
			for v := range views {
				err := cmp.Or(compareCounted(own, v), compareCounted(own, v))
				if err = errors.Join(err, v.engine.Close(), v.model.Close()); err != nil {
					t.Error(err)
				}
			}
		})
	}
	for range 30 {
		require.NoError(t, x.commitRuns())
		require.NoError(t, x.openView())
		for _, v := range x.views {
			views <- v
		}
		x.views = nil
	}
}
