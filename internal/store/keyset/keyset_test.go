package keyset

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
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
	set, want := New[int](), map[string]int{}
	for round := range 60 {
		for range 1000 {
			if k := key(); round%20 < 4 {
				want[k] = cmp.Or(want[k], round+1)
				require.Equal(t, want[k], set.Add([]byte(k), round+1))
			} else {
				set.Remove([]byte(k))
				delete(want, k)
			}
		}
		sorted := slices.Sorted(maps.Keys(want))
		bound := key()
		value, has := set.Get([]byte(bound))
		require.Equal(t, want[bound], value)
		require.Equal(t, want[bound] != 0, has)
		var found []string
		collect := func(key []byte, value int) bool {
			require.NotNil(t, key)
			require.Equal(t, want[string(key)], value)
			found = append(found, string(key))
			return true
		}
		set.Descend([]byte(bound), collect)
		slices.Reverse(found)
		set.Ascend([]byte(bound), collect)
		require.Equal(t, sorted, found)
		found = nil
		set.Descend(nil, collect)
		slices.Reverse(found)
		require.Equal(t, sorted, found)
	}
}
