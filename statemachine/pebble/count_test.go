package pebble

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/enginetest"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

func rowName(n int) string { return fmt.Sprintf("r/%06d", n) }

func rowNames(first, end int) (names []string) {
	for n := first; n < end; n++ {
		names = append(names, rowName(n))
	}
	return names
}

func rowsBetween(first, end int) keyRange {
	return keyRange{[]byte(rowName(first)), []byte(rowName(end))}
}

// count compares a count with the model's range, and returns how many reads it took.
func (c *churn) count(r keyRange, rev statemachine.Revision) (reads int) {
	c.t.Helper()
	got, want := 0, 0
	v := mustView(c.t, c.model, rev)
	require.NoError(c.t, v.Range(statemachine.RangeOptions{From: r.from, To: r.to}, func(statemachine.Item) bool {
		want++
		return true
	}))
	for more := true; more; more = r.from != nil {
		part := counter{engine: c.e, scope: c.e.scope, rev: v.Revision()}
		keys, rest, err := part.countPart(r)
		require.NoError(c.t, err)
		require.LessOrEqual(c.t, part.reads, countSteps)
		got += keys
		reads += part.reads
		r.from = rest
	}
	require.NoError(c.t, v.Close())
	require.Equal(c.t, want, got)
	return reads
}

func TestOnlyTheFirstCountReadsItsRange(t *testing.T) {
	t.Parallel()
	c := newChurn(t)
	c.change(append(rowNames(0, 10_000), "a", "z"), nil)
	table := keyRange{[]byte("r/"), []byte("r0")}
	require.Greater(t, c.count(table, statemachine.Latest), 10_000/spanKeys)
	require.Zero(t, c.count(table, statemachine.Latest))

	past := c.e.Revision()
	c.change([]string{rowName(100) + "x", rowName(5000)}, []string{rowName(9000)})
	require.Zero(t, c.count(table, statemachine.Latest), "commits keep the counts")
	require.Equal(t, 2, c.count(table, past), "only the spans that have changed since are read")
	require.Zero(t, c.count(table, statemachine.Latest), "a past revision has cost no count")

	require.Equal(t, 2, c.count(rowsBetween(1234, 8765), statemachine.Latest), "only the ends of another range are read")
	require.Zero(t, c.count(rowsBetween(1234, 8765), statemachine.Latest))
}

func TestASpanThatHasGrownIsSplit(t *testing.T) {
	t.Parallel()
	c := newChurn(t)
	c.change(rowNames(0, 10), nil)
	c.count(keyRange{}, statemachine.Latest)
	c.change(rowNames(10, 5000), nil)
	reads := 0
	for n := range 4 { // Each count is one commit behind, as in a transaction on a busy table.
		c.change(rowNames(5000+n, 5001+n), nil)
		reads = c.count(keyRange{}, c.e.Revision()-1)
	}
	require.Equal(t, 1, reads)
}

func TestCountsOfFewKeysLeaveNoSpans(t *testing.T) {
	t.Parallel()
	c := newChurn(t)
	c.change(rowNames(0, 1000), nil)
	for n := range 100 {
		c.count(rowsBetween(9*n, 9*n+3), statemachine.Latest)
	}
	require.Zero(t, c.e.counts.size.Load())
}

func TestAKeyThatCameAndWentInABatchIsCountedInBetween(t *testing.T) {
	t.Parallel()
	c := newChurn(t)
	c.change([]string{"stays", "returns"}, nil)
	for _, key := range []string{"passes", "returns"} {
		c.count(keyRange{}, statemachine.Latest)
		for _, e := range []statemachine.Engine{c.e, c.model} {
			b := e.Begin()
			for range 2 {
				b.Advance()
				existed, err := b.Delete([]byte(key))
				if err == nil && !existed {
					_, err = b.Put([]byte(key), nil, 0)
				}
				require.NoError(t, err)
			}
			require.NoError(t, b.Commit(e.Applied()+1))
		}
		c.count(keyRange{}, c.e.Revision()-1)
		c.count(keyRange{}, statemachine.Latest)
	}
}

func TestABatchCountsItsOwnWrites(t *testing.T) {
	t.Parallel()
	c := newChurn(t)
	c.change(rowNames(0, 2*countSteps*spanKeys), nil)
	b := c.e.Begin()
	b.Advance()
	for _, key := range []string{"a", rowName(7), "z"} {
		_, err := b.Put([]byte(key), nil, 0)
		require.NoError(t, err)
	}
	for _, want := range [][]int{{countSteps * spanKeys, countSteps * spanKeys, 2}, {2*countSteps*spanKeys + 2}} {
		var parts []int
		for rest := []byte{}; rest != nil; {
			keys, next, err := b.(*batch).CountPart(rest, nil)
			require.NoError(t, err)
			parts = append(parts, keys)
			rest = next
		}
		require.Equal(t, want, parts)
	}
}

func TestACountOfThePastIsNotTakenForThePresent(t *testing.T) {
	t.Parallel()
	c := newChurn(t)
	c.change(rowNames(0, 1000), nil)
	c.change(nil, rowNames(10, 20))
	c.count(keyRange{}, 1)
	c.count(keyRange{}, statemachine.Latest)
}

func TestARestoreForgetsTheCountOfTheEmptyEngine(t *testing.T) {
	t.Parallel()
	c := newChurn(t)
	c.count(keyRange{}, statemachine.Latest)
	source := newChurn(t)
	source.change(rowNames(0, 10), nil)
	source.change(rowNames(10, 20), nil)
	img, err := source.e.Image()
	require.NoError(t, err)
	require.NoError(t, c.e.Restore(enginetest.Source(enginetest.Chunks(t, img))))
	c.model = source.model
	for _, rev := range []statemachine.Revision{1, 2, 1} {
		c.count(keyRange{}, rev)
	}
}

func TestAReopenedEngineCountsItsPastRevisions(t *testing.T) {
	t.Parallel()
	c := newChurn(t)
	c.change(rowNames(0, 10), nil)
	c.change(rowNames(10, 20), nil)
	require.NoError(t, c.e.Close())
	var err error
	c.e, err = c.e.store.Engine(1, 1)
	require.NoError(t, err)
	for _, rev := range []statemachine.Revision{1, 2, 1} {
		c.count(keyRange{}, rev)
	}
}

func TestAReadOfASpanThatWasSplitMeanwhileIsIgnored(t *testing.T) {
	t.Parallel()
	c := newChurn(t)
	c.change(rowNames(0, 200), nil)
	c.count(keyRange{to: []byte(rowName(100))}, statemachine.Latest)
	require.Zero(t, c.e.counts.learn(keyRange{to: []byte(rowName(150))}, 150, 1), "it adds no span")
	c.count(keyRange{}, statemachine.Latest)
	c.count(keyRange{to: []byte(rowName(100))}, statemachine.Latest)
}

func TestJoinedSpansKnowOnlyWhatBothKnew(t *testing.T) {
	t.Parallel()
	c := newChurn(t)
	c.change(rowNames(0, 200), nil)
	c.e.counts.reset(c.e.Revision()) // As after a restart, no commit has told the index of these keys.
	lower := keyRange{to: []byte(rowName(100))}
	c.count(lower, statemachine.Latest)
	c.e.counts.halve()
	c.count(keyRange{}, statemachine.Latest)

	c.count(lower, statemachine.Latest)
	c.change(rowNames(200, 201), nil)
	c.e.counts.halve()
	require.Zero(t, c.count(keyRange{}, statemachine.Latest))
	c.count(keyRange{}, 1)
}

func TestTheSpansOfAllEnginesShareOneLimit(t *testing.T) {
	t.Parallel()
	rng := enginetest.Seeded(t)
	first, second := newChurn(t), newChurn(t)
	store := first.e.store
	store.spans.limit = 2 << 10
	var err error
	second.e, err = store.Engine(2, 1)
	require.NoError(t, err)
	for _, c := range []*churn{first, second} {
		c.change(rowNames(0, 2000), nil)
		for range 150 {
			n := rng.IntN(2000)
			c.changeRun(rng, n)
			c.count(rowsBetween(n/2, n/2+rng.IntN(2000)), max(c.e.Revision()-statemachine.Revision(rng.IntN(3)), 1))
			var size int64
			for _, e := range store.open() {
				for _, s := range e.counts.spans[1:] {
					size += spanBytes(s.low)
				}
			}
			require.LessOrEqual(t, size, store.spans.limit)
		}
		c.count(keyRange{}, statemachine.Latest)
	}
}

// changeRun puts or deletes a few rows from number n on.
func (c *churn) changeRun(rng *rand.Rand, n int) {
	if names := rowNames(n, n+rng.IntN(50)); rng.IntN(2) == 0 {
		c.change(names, nil)
	} else {
		c.change(nil, names)
	}
}

func TestAPartOfACountReadsFewLargeItems(t *testing.T) {
	t.Parallel()
	c := newChurn(t)
	b := c.e.Begin()
	b.Advance()
	for _, name := range rowNames(0, 5) {
		_, err := b.Put([]byte(name), []byte(strings.Repeat("v", countBytes/2)), 0)
		require.NoError(t, err)
	}
	require.NoError(t, b.Commit(1))
	foldAll(t, c.e) // A count does not read held values.
	part := counter{engine: c.e, scope: c.e.scope, rev: 1}
	keys, rest, err := part.countPart(keyRange{})
	require.NoError(t, err)
	require.Equal(t, 2, keys)
	require.Equal(t, rowName(2), string(rest))
}

func TestAReverseRangeFindsEachVersionOfOverwrittenKeys(t *testing.T) {
	t.Parallel()
	c := newChurn(t)
	const revisions = 2*fewVersions + 3
	for n := range revisions { // Key i begins at revision i, so every number of versions occurs.
		if n%7 == 6 {
			c.change(rowNames(n/2, n+1), rowNames(0, n/2))
		} else {
			c.change(rowNames(0, n+1), nil)
		}
	}
	for behind := range statemachine.Revision(revisions) {
		c.read(statemachine.RangeOptions{Reverse: true}, revisions, behind)
	}
}

func TestAReverseRangeDoesNotSeekForOverwrittenKeys(t *testing.T) {
	t.Parallel()
	c := newChurn(t)
	for range 3 {
		c.change(rowNames(0, 100), nil)
	}
	c.read(statemachine.RangeOptions{Reverse: true}, 100, 0)
	require.Less(t, c.meanSteps(), 3*100+4*seekSteps)
}
