package pebble

import (
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// TestHeads: find returns the newest version that was kept, however often keys were evicted, and
// finds most of the keys that fit.
func TestHeads(t *testing.T) {
	t.Parallel()
	const room = 1 << 10
	for _, keys := range []int{room * 9 / 10, 10 * room} {
		h, rng := newHeads(room*headBytes), rand.New(rand.NewPCG(1, uint64(keys)))
		var scratch []byte
		kept := map[string]statemachine.Event{}
		found := 0
		const rounds = 100_000
		for rev := range statemachine.Revision(rounds) {
			engine, key := rng.Uint32N(2), fmt.Append(nil, rng.IntN(keys/2))
			name := fmt.Sprintf("%d %s", engine, key)
			want, known := kept[name]
			if ev, ok := h.find(engine, key, &scratch); ok {
				require.True(t, known)
				require.Equal(t, want, ev)
				found++
			}
			ev := statemachine.Event{Deleted: rng.IntN(4) == 0, Item: statemachine.Item{Mod: rev + 1}}
			if !ev.Deleted {
				ev.Item.Create, ev.Item.Version = 1+statemachine.Revision(rng.Uint64N(uint64(rev)+1)), 1+rng.Uint64N(math.MaxUint32)
			}
			kept[name] = ev
			h.keep(engine, key, &ev, &scratch)
		}
		share := float64(found) / float64(rounds-len(kept))
		if keys <= room {
			require.Greater(t, share, 0.98)
		} else {
			require.InDelta(t, 0.1, share, 0.05)
		}
	}
}

// TestHeadsOfManyVersions: a version count that does not fit is forgotten, not truncated.
func TestHeadsOfManyVersions(t *testing.T) {
	t.Parallel()
	h := newHeads(1)
	var scratch []byte
	ev := statemachine.Event{Item: statemachine.Item{Key: []byte("a"), Create: 1, Mod: 2, Version: math.MaxUint32}}
	h.keep(1, ev.Item.Key, &ev, &scratch)
	_, ok := h.find(1, ev.Item.Key, &scratch)
	require.True(t, ok)
	ev.Item.Mod, ev.Item.Version = 3, math.MaxUint32+1
	h.keep(1, ev.Item.Key, &ev, &scratch)
	_, ok = h.find(1, ev.Item.Key, &scratch)
	require.False(t, ok)
}

func TestHeadsReturnAKeyOnlyWithItsLease(t *testing.T) {
	t.Parallel()
	h, rng := newHeads(32*headBytes), rand.New(rand.NewPCG(1, 2))
	var scratch []byte
	var kept [24]statemachine.Event
	leased := 0
	for rev := range statemachine.Revision(2000) {
		i := rng.IntN(len(kept))
		if ev, ok := h.find(1, []byte{byte(i)}, &scratch); ok {
			require.Equal(t, kept[i], ev)
			leased += int(min(ev.Item.Lease, 1))
		}
		kept[i].Item = statemachine.Item{Create: 1, Mod: rev + 1, Version: 1, Lease: rng.Uint64N(3)}
		h.keep(1, []byte{byte(i)}, &kept[i], &scratch)
	}
	require.Greater(t, leased, 100)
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

func TestGrowingHeadsKeepTheLatestVersions(t *testing.T) {
	t.Parallel()
	const keys = 3 * shardBytes / headBytes // Half of them have a lease, and so two heads.
	h := growingHeads(64 * shardBytes)
	var scratch []byte
	version := func(n int, round uint64) statemachine.Event {
		item := statemachine.Item{Create: 1, Mod: statemachine.Revision(round*keys) + statemachine.Revision(n)}
		item.Version = round
		item.Lease = uint64(n%2) * round
		return statemachine.Event{Item: item}
	}
	for round := uint64(1); round <= 2; round++ {
		for n := range keys {
			h.keep(1, fmt.Append(nil, n), new(version(n, round)), &scratch)
		}
		found := 0
		for n := range keys {
			ev, ok := h.find(1, fmt.Append(nil, n), &scratch)
			if !ok {
				continue
			}
			found++
			if !reflect.DeepEqual(ev, version(n, round)) {
				t.Fatalf("key %d in round %d: found %+v", n, round, ev)
			}
		}
		require.Greater(t, found, keys*9/10)
	}
	require.Equal(t, 8*shardBytes, sizeOfHeads(h))
}

func TestHeadsOfDeletedKeysMakeWay(t *testing.T) {
	t.Parallel()
	const live, passing = 1000, 4 * shardBytes / headBytes
	h := growingHeads(64 * shardBytes)
	var scratch []byte
	for n := range live + passing {
		ev := statemachine.Event{Item: statemachine.Item{Create: 1, Mod: 1, Version: 1}}
		h.keep(1, fmt.Append(nil, n), &ev, &scratch)
		if n >= live {
			h.keep(1, fmt.Append(nil, n), &statemachine.Event{Deleted: true, Item: statemachine.Item{Mod: 2}}, &scratch)
		}
	}
	require.Equal(t, 2*shardBytes, sizeOfHeads(h))
	for n := range live {
		_, ok := h.find(1, fmt.Append(nil, n), &scratch)
		require.True(t, ok, "key %d", n)
	}
}
