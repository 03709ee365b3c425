package pebble

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// TestRecordsAreSortedStably uses keys that are prefixes of each other, that differ only in zeros or
// after a long common prefix, and that are equal.
func TestRecordsAreSortedStably(t *testing.T) {
	t.Parallel()
	for _, n := range []int{0, 1, fewRecords, fewRecords + 1, fewWords, fewWords + 1, 5000} {
		requireSorted(t, n, []byte{0, 0, suffixEnd})
		requireSorted(t, n, []byte{0, 1, 2, 0x0f, 0x10, 0x7f, 0x80, 0xfe, 0xff})
	}
}

// requireSorted sorts n records whose keys end in random letters of an alphabet.
func requireSorted(t *testing.T, n int, alphabet []byte) {
	type record struct{ key, value []byte }
	r, ns := rand.New(rand.NewPCG(1, 2)), makeNamespace(1, 1)
	var b pebble.Batch
	var want []record
	for i := range n {
		key := bytes.Repeat([]byte("p"), []int{0, 3, 2 * maxSortDepth}[r.IntN(3)])
		for range r.IntN(12) {
			key = append(key, alphabet[r.IntN(len(alphabet))])
		}
		if r.IntN(4) == 0 {
			key = ns.appendUnversionedKey(nil, heldAttributes, key)
		} else {
			key = ns.appendVersionKey(nil, key, statemachine.Revision(r.IntN(3)))
		}
		want = append(want, record{key, fmt.Append(nil, i)})
		require.NoError(t, b.Set(key, want[i].value, nil))
	}
	slices.SortStableFunc(want, func(a, b record) int { return compare(a.key, b.key) })

	repr, err := new(recordSorter).batch(b.Reader())
	require.NoError(t, err)
	var got []record
	for reader := batchrepr.Read(repr); len(reader) > 0; {
		_, key, value, _, err := reader.Next()
		require.NoError(t, err)
		got = append(got, record{key, value})
	}
	require.Equal(t, want, got)
}
