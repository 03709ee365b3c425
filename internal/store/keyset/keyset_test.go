package keyset

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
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

func countPages[V any](s *Set[V]) (pages int) {
	for p := s.last; p != nil; p = p.previous {
		pages++
	}
	return pages
}

// The keys need an index of three levels. Removing most of them, in any order, leaves few pages at each level.
func TestALargeSetShrinksWithItsKeys(t *testing.T) {
	const keys, kept = 30_000, 100
	key := func(n int) []byte { return fmt.Appendf(nil, "key/%07d%s", n, strings.Repeat("x", n%2*1000)) }
	shuffled := rand.New(rand.NewPCG(3, 4)).Perm(keys)
	for name, nth := range map[string]func(int) int{
		"ascending":  func(i int) int { return i },
		"descending": func(i int) int { return keys - 1 - i },
		"random":     func(i int) int { return shuffled[i] },
	} {
		set := New[int]()
		for i := range keys {
			set.Add(key(nth(i)), nth(i))
		}
		require.NotNil(t, set.index.index, name)
		for i := range keys {
			if n := nth(i); n%kept != 0 {
				set.Remove(key(n))
			}
		}
		for n := range keys {
			value, found := set.Get(key(n))
			if found != (n%kept == 0) || (found && value != n) {
				t.Fatalf("%s: key %d has %d, %v", name, n, value, found)
			}
		}
		require.Less(t, countPages(set), keys/kept/8, name)
		require.Less(t, countPages(set.index), 4, name)
	}
}

func TestKeysLargerThanAPageNeedFewIndexes(t *testing.T) {
	set := New[int]()
	for n := range 2 * PageKeys {
		set.Add(fmt.Append(nil, strings.Repeat("x", pageBytes), n), n)
	}
	require.Nil(t, set.index.index.index)
}

func BenchmarkAdd(b *testing.B) {
	var key []byte
	set := New[uint32]()
	for i := uint32(0); b.Loop(); i++ {
		if i%250_000 == 0 {
			set = New[uint32]()
		}
		key = strconv.AppendUint(append(key[:0], "table/"...), uint64(i*2654435761), 16)
		set.Add(key, i)
	}
}
