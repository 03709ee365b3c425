package btree

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/internal/store/keyset"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// numberedKey returns the empty key for 0.
func numberedKey(n int) []byte {
	if n == 0 {
		return []byte{}
	}
	return fmt.Appendf(nil, "%06d", n)
}

// changeKeys puts or deletes the keys in [first, end), in a new revision.
func changeKeys(t *testing.T, b statemachine.Batch, first, end int, put bool) {
	b.Advance()
	var err error
	for n := first; n < end && err == nil; n++ {
		if put {
			_, err = b.Put(numberedKey(n), nil, 0)
		} else {
			_, err = b.Delete(numberedKey(n))
		}
	}
	require.NoError(t, err)
}

func commitKeys(t *testing.T, e *Engine, first, end int, put bool) {
	b := e.Begin()
	changeKeys(t, b, first, end, put)
	require.NoError(t, b.Commit(e.Applied()+1))
}

func openView(t *testing.T, e *Engine, revision statemachine.Revision) *view {
	v, err := e.View(revision)
	require.NoError(t, err)
	return v.(*view)
}

// countInParts calls between after each part but the last.
func countInParts(t *testing.T, v *view, from, to []byte, between func()) (total int) {
	for {
		count, rest, err := v.CountPart(from, to)
		require.NoError(t, err)
		total += count
		if rest == nil {
			return total
		}
		require.Greater(t, string(rest), string(from))
		from = rest
		between()
	}
}

func TestCountAgreesWithRange(t *testing.T) {
	seed := tier.Seed()
	if s := os.Getenv("LEDGERKV_SEED"); s != "" {
		var err error
		seed, err = strconv.ParseUint(s, 10, 64)
		require.NoError(t, err, "LEDGERKV_SEED")
	}
	t.Logf("LEDGERKV_SEED=%d", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	const keys = 3000
	number := func() int { return max(r.IntN(keys)-50, 0) }
	bound := func() []byte {
		if r.IntN(4) == 0 {
			return nil
		}
		return numberedKey(number())
	}
	// Long runs of keys split pages and empty them.
	write := func(b statemachine.Batch) {
		first := number()
		changeKeys(t, b, first, first+1+r.IntN(1<<r.IntN(10)), r.IntN(5) < 3)
	}
	e := New()
	for range tier.Pick(300, 10_000) {
		// The views are opened before the batch, and read while it is open or after it has compacted their revision.
		views := []*view{openView(t, e, statemachine.Latest)}
		for range 3 {
			behind := min(statemachine.Revision(r.IntN(1<<r.IntN(7))), e.Revision()-e.Compacted())
			views = append(views, openView(t, e, e.Revision()-behind))
		}
		b := e.Begin()
		check := func(v *view, between func()) {
			from, to := bound(), bound()
			want := 0
			require.NoError(t, v.Range(statemachine.RangeOptions{From: from, To: to}, func(statemachine.Item) bool {
				want++
				return true
			}))
			require.Equal(t, want, countInParts(t, v, from, to, between), "[%q, %q) at %d", from, to, v.revision)
		}
		write(b)
		for _, v := range views {
			check(v, func() {
				if r.IntN(10) == 0 {
					write(b)
				}
			})
		}
		if r.IntN(40) == 0 {
			require.NoError(t, b.Compact(e.Revision()))
		}
		require.NoError(t, b.Commit(e.Applied()+1))
		for _, v := range views {
			check(v, func() {})
			require.NoError(t, v.Close())
		}
		if r.IntN(20) == 0 {
			e = restoredCopy(t, e)
		}
	}
}

func restoredCopy(t *testing.T, e *Engine) *Engine {
	snapshot, err := e.Image()
	require.NoError(t, err)
	restored := New()
	require.NoError(t, restored.Restore(snapshot))
	require.NoError(t, snapshot.Close())
	return restored
}

// The test removes all keys from the hash table, so that the count misses each key that it tries to read.
func TestCountReadsOnlyTheChangedPages(t *testing.T) {
	const keys, changes = 100 * keyset.PageKeys, 5
	e := New()
	commitKeys(t, e, 0, keys, true)
	for name, e := range map[string]*Engine{"written": e, "restored": restoredCopy(t, e)} {
		v := openView(t, e, statemachine.Latest)
		commitKeys(t, e, 0, keys/10, true) // An overwrite changes no page.
		for i := range changes {
			commitKeys(t, e, i*keys/changes, i*keys/changes+1, false)
		}
		require.Equal(t, keys, countInParts(t, v, nil, nil, func() {}), name)
		v.contents.table = newTable()
		require.Equal(t, keys-changes*keyset.PageKeys, countInParts(t, v, nil, nil, func() {}), name)
	}
}

func TestPartsOfACountAreBounded(t *testing.T) {
	const keys = (countPages + 10) * keyset.PageKeys
	e := New()
	commitKeys(t, e, 0, keys, true)
	v := openView(t, e, statemachine.Latest)
	count, _, err := v.CountPart(nil, nil)
	require.NoError(t, err)
	require.Equal(t, countPages*keyset.PageKeys, count)

	commitKeys(t, e, 0, keys, false) // One page is left, with the whole range.
	count, _, err = v.CountPart(nil, nil)
	require.NoError(t, err)
	require.Equal(t, countKeys, count)
	require.Equal(t, keys, countInParts(t, v, nil, nil, func() {}))

	require.NoError(t, e.Close())
	_, _, err = v.CountPart(nil, nil)
	require.ErrorIs(t, err, statemachine.ErrClosed)
}
