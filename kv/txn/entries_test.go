package txn

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEntrySetAgreesWithAMap(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	key := func() []byte { return fmt.Append(nil, random.IntN(1000)) }
	var set entrySet
	want := map[string]*entry{}
	for range 2000 {
		k := key()
		require.True(t, want[string(k)] == set.find(k))
		if random.IntN(20) == 0 {
			r := interval{k, append(slices.Clip(k), '5')}
			var found []string
			for _, e := range set.within(r) {
				found = append(found, string(e.key))
			}
			outside := func(k string) bool { return k < string(r.from) || k >= string(r.to) }
			require.Equal(t, fmt.Sprint(slices.DeleteFunc(slices.Sorted(maps.Keys(want)), outside)), fmt.Sprint(found))
		}
		want[string(k)] = set.entry(k)
		require.Equal(t, len(want), set.size())
	}
}
