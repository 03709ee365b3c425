package pebble

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

func headKeyOf(h *heads, scope uint32, n int) *headKey {
	return new(h.keyOf(scope, fmt.Append(nil, n), new([]byte)))
}

// randomHead returns a head whose numbers have up to the given bits.
func randomHead(rng *rand.Rand, bits int) keyHead {
	number := func() uint64 { return rng.Uint64N(1 << rng.IntN(bits)) }
	h := keyHead{mod: 1 + statemachine.Revision(number()), deleted: rng.IntN(4) == 0}
	if !h.deleted {
		h.create = 1 + statemachine.Revision(rng.Uint64N(uint64(h.mod)))
		h.version = 1 + number()
		h.lease = number() * rng.Uint64N(2)
		h.size = 1 + rng.Uint32N(1<<rng.IntN(10))
	}
	return h
}

// TestHeads: find returns the newest version that was kept, however often keys were evicted, and
// finds the keys that fit.
func TestHeads(t *testing.T) {
	t.Parallel()
	const slots = 1 << 10
	for _, c := range []struct {
		keys, bits  int
		least, most float64
	}{
		{keys: slots * 7 / 10, bits: 20, least: 1, most: 1},
		{keys: 10 * slots, bits: 20, least: 0.05, most: 0.15},
		{keys: slots / 3, bits: 40, least: 1, most: 1}, // Many take two heads.
		{keys: 2 * slots, bits: 63, least: 0.1, most: 0.5},
	} {
		h, rng := newHeads(int64(slots*headBytes)), rand.New(rand.NewPCG(1, uint64(c.keys)))
		kept := map[headKey]keyHead{}
		found := 0
		const rounds = 50_000
		for range rounds {
			k := headKeyOf(h, rng.Uint32N(2), rng.IntN(c.keys/2))
			want, known := kept[*k]
			var got keyHead
			switch ok, absent := h.find(k, &got); {
			case ok:
				require.True(t, known)
				if got.size == 0 && (c.bits > 20 || want.lease != 0) {
					got.size = want.size
				}
				require.Equal(t, want, got)
				found++
			case absent && known:
				require.True(t, want.deleted)
				found++
			}
			kept[*k] = randomHead(rng, c.bits)
			h.keep(k, new(kept[*k]))
		}
		share := float64(found) / float64(rounds-len(kept))
		require.True(t, c.least <= share && share <= c.most, "%+v: %v", c, share)
	}
}

func TestAHeadThatIsTooLargeIsUnknown(t *testing.T) {
	t.Parallel()
	h := newHeads(1)
	k := headKeyOf(h, 1, 1)
	var got keyHead
	large := keyHead{create: 1, mod: 1 << 41, version: 1 << 13, lease: math.MaxUint64}
	h.keep(k, &large)
	found, _ := h.find(k, &got)
	require.True(t, found)
	require.Equal(t, large, got)

	large.mod = 1 << 42
	h.keep(k, &large)
	found, absent := h.find(k, &got)
	require.False(t, found)
	require.False(t, absent)
}

// growingHeads returns heads of two shards that may grow by a number of bytes.
func growingHeads(bytes int64) *heads {
	h := newHeads(2 * shardBytes)
	newCache(16<<10, h).allowGrowth(bytes, bytes)
	return h
}

func sizeOfHeads(h *heads) (bytes int) {
	for _, s := range h.shards {
		bytes += len(s.sets) * headWays * headBytes
	}
	return bytes
}

func TestGrowingHeadsLoseNothingAndWasteLittle(t *testing.T) {
	t.Parallel()
	const keys = 4 * shardBytes / headBytes // A quarter have a long lease, and so two heads.
	h := growingHeads(64 * shardBytes)
	first := sizeOfHeads(h)
	version := func(n int, round uint64) keyHead {
		latest := keyHead{create: 1, mod: statemachine.Revision(int(round)*keys + n), version: round}
		if n%4 == 0 {
			latest.lease = round << 60
		}
		return latest
	}
	for round := uint64(1); round <= 2; round++ {
		for n := range keys {
			h.keep(headKeyOf(h, 1, n), new(version(n, round)))
		}
		for n := range keys {
			var got keyHead
			if found, _ := h.find(headKeyOf(h, 1, n), &got); !found || got != version(n, round) {
				t.Fatalf("key %d in round %d: found %+v", n, round, got)
			}
		}
	}
	require.Equal(t, 3*first, sizeOfHeads(h))
}

func TestHeadsOfDeletedKeysMakeWay(t *testing.T) {
	t.Parallel()
	const live, passing = 1000, 4 * shardBytes / headBytes
	h := growingHeads(64 * shardBytes)
	first := sizeOfHeads(h)
	for n := range live + passing {
		k := headKeyOf(h, 1, n)
		h.keep(k, &keyHead{create: 1, mod: 1, version: 1, lease: math.MaxUint64 - 1})
		h.keep(k, &keyHead{create: 1, mod: 1 << 20, version: 2, lease: math.MaxUint64})
		if n >= live {
			h.keep(k, &keyHead{deleted: true, mod: 1 << 21})
		}
	}
	require.Equal(t, first, sizeOfHeads(h))
	for n := range live {
		found, _ := h.find(headKeyOf(h, 1, n), new(keyHead))
		require.True(t, found, "key %d", n)
	}
}

func TestALoadReusesTheSlotsOfEarlierDeletes(t *testing.T) {
	t.Parallel()
	h := newHeads(48 << 10)
	newCache(16<<10, h).allowGrowth(0, 0)
	for n := range 50_000 {
		h.keep(headKeyOf(h, 1, n), &keyHead{deleted: true, mod: 2})
	}
	h.setLoading(true)
	h.freeDeleted()
	for n := range 500 {
		require.True(t, h.fill(headKeyOf(h, 2, n), &keyHead{create: 1, mod: 1, version: 1}))
	}
}

func TestAKeyThatNeedsTwoHeadsKeepsItsSize(t *testing.T) {
	t.Parallel()
	restored := keyHead{create: 1, mod: 1 << 51, version: 2, size: 100}
	got, _ := readHeadBody(appendHeadBody(nil, &restored))
	require.Equal(t, restored, got)
}

// The load reads a key, and adds it only after the key was deleted and many others have come and gone.
func TestALoadDoesNotBringBackADeletedKey(t *testing.T) {
	t.Parallel()
	for _, growth := range []int64{0, 1 << 20} {
		h := newHeads(48 << 10)
		newCache(16<<10, h).allowGrowth(growth, growth)
		h.setLoading(true)
		const keys = 5000
		for n := range keys {
			h.keep(headKeyOf(h, 1, n), &keyHead{deleted: true, mod: 2})
		}
		for n := range keys {
			k := headKeyOf(h, 1, n)
			require.Equal(t, growth > 0, h.fill(k, &keyHead{create: 1, mod: 1, version: 1}))
			var got keyHead
			found, _ := h.find(k, &got)
			require.Equal(t, found, got.deleted)
		}
	}
}
