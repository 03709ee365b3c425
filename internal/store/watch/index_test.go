package watch

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
)

// TestTheIndexFindsWhomAKeyConcerns compares it with a look at every interval.
func TestTheIndexFindsWhomAKeyConcerns(t *testing.T) {
	seed := tier.Seed()
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	text := func() []byte {
		b := make([]byte, rng.IntN(4))
		for i := range b {
			b[i] = byte('a' + rng.IntN(3))
		}
		return b
	}
	var x index
	var all []*subject
	for range 3000 {
		if len(all) > 0 && rng.IntN(5) < 2 {
			i := rng.IntN(len(all))
			x.remove(all[i])
			all = slices.Delete(all, i, i+1)
		} else {
			i := interval{from: text(), to: text()}
			if rng.IntN(4) == 0 {
				i.to = nil
			}
			if s := x.get(i); !slices.Contains(all, s) {
				all = append(all, s)
			}
		}
		key := text()
		var expected []*subject
		for _, s := range all {
			if bytes.Compare(s.from, key) <= 0 && (s.to == nil || bytes.Compare(key, s.to) < 0) {
				expected = append(expected, s)
			}
		}
		slices.SortFunc(expected, func(a, b *subject) int { return a.compare(b.interval) })
		var found []*subject
		x.visit(key, func(s *subject) { found = append(found, s) })
		require.Equal(t, len(expected), len(found))
		for i := range expected {
			require.Same(t, expected[i], found[i])
		}
	}
}
