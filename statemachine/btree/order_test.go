package btree

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// A queue of 40 keys moves on, and starts over now and then, so that deleted keys come back.
func TestARangeConsidersOnlyKeysThatWereLiveAtItsRevisionOrLater(t *testing.T) {
	const length, lap, steps = 40, 2500, 3 * recentDeletes
	key := func(n int) []byte { return fmt.Appendf(nil, "%05d", n%lap) }
	e := New()
	for n := range steps {
		b := e.Begin()
		b.Advance()
		_, err := b.Put(key(n), nil, 0)
		require.NoError(t, err)
		if n >= length {
			_, err = b.Delete(key(n - length))
			require.NoError(t, err)
		}
		require.NoError(t, b.Commit(statemachine.Index(n+1)))
	}
	for _, behind := range []int{0, 1, 300, recentDeletes - 1, recentDeletes, recentDeletes + 1, 2 * lap} {
		revision := statemachine.Revision(steps - behind)
		var want []string
		for n := int(revision) - length; n < int(revision); n++ {
			want = append(want, string(key(n)))
		}
		slices.Sort(want)
		for _, reverse := range []bool{false, true} {
			v, err := e.View(revision)
			require.NoError(t, err)
			var found []string
			require.NoError(t, v.Range(statemachine.RangeOptions{Reverse: reverse}, func(item statemachine.Item) bool {
				found = append(found, string(item.Key))
				return true
			}))
			require.NoError(t, v.Close())
			require.Equal(t, want, found)
			slices.Reverse(want)
		}
		visited := 0
		w := walk{order: e.order, revision: revision}
		for keys := w.next(); len(keys) > 0; keys = w.next() {
			visited += len(keys)
		}
		if behind <= recentDeletes {
			require.Equal(t, length+behind, visited)
		}
	}
}
