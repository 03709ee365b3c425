package btree

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

func TestKeySetAgreesWithAMap(t *testing.T) {
	t.Run("short keys", func(t *testing.T) { compareKeySet(t, func(n int) string { return fmt.Sprint(n) }) })
	// Pages share long prefixes, hints tie, and a key that ends in zeros has the hint of a shorter one.
	t.Run("long prefixes", func(t *testing.T) {
		compareKeySet(t, func(n int) string {
			return fmt.Sprintf("%d/shared/%06d%s", n%3, n/12, strings.Repeat("\x00", n%4))
		})
	})
}

func compareKeySet(t *testing.T, format func(int) string) {
	random := rand.New(rand.NewPCG(1, 2))
	key := func() string {
		n := random.IntN(3000)
		if n%500 == 1 {
			return fmt.Sprint(n, strings.Repeat("x", pageBytes))
		}
		return strings.TrimPrefix(format(n), "0") // This includes the empty key.
	}
	set, want := newKeySet(), map[string]bool{}
	for round := range 60 {
		for range 1000 {
			if k := key(); round%20 < 4 {
				set.add([]byte(k))
				want[k] = true
			} else {
				set.remove([]byte(k))
				delete(want, k)
			}
		}
		sorted := slices.Sorted(maps.Keys(want))
		bound := key()
		var found []string
		collect := func(key []byte) bool {
			require.NotNil(t, key)
			found = append(found, string(key))
			return true
		}
		set.descend([]byte(bound), collect)
		slices.Reverse(found)
		set.ascend([]byte(bound), collect)
		require.Equal(t, sorted, found)
		found = nil
		set.descend(nil, collect)
		slices.Reverse(found)
		require.Equal(t, sorted, found)
	}
}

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
