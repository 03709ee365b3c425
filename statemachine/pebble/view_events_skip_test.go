package pebble

import (
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

func TestSkipEventsFindsTheFirstEventOfARange(t *testing.T) {
	t.Parallel()
	keys := []string{"a", "b", "b\x00", "ba", "c", "d"}
	random := rand.New(rand.NewPCG(1, 2))
	e := openHeld(t, vfs.NewMem())
	write := func(revisions int) {
		b := e.Begin()
		for range revisions {
			b.Advance()
			key := []byte(keys[min(random.IntN(40), len(keys)-1)])
			_, err := b.Put(key, nil, 0)
			require.NoError(t, err)
			if random.IntN(3) == 0 {
				b.Advance()
				_, err = b.Delete(key)
				require.NoError(t, err)
			}
		}
		require.NoError(t, b.Commit(e.Applied()+1))
	}
	for round := range 8 {
		write(1 + random.IntN(pageSlots))
		v, err := e.view(statemachine.Latest)
		require.NoError(t, err)
		write(10) // The view must not report these.
		if round%3 == 1 {
			foldAll(t, e)
		}
		for range 200 {
			since := v.revision - statemachine.Revision(random.Uint64N(uint64(v.revision))>>random.IntN(12))
			r := keyRange{from: []byte(keys[random.IntN(len(keys))])}
			if i := random.IntN(len(keys) + 1); i < len(keys) {
				r.to = []byte(keys[i])
			}
			want := v.revision + 1
			require.NoError(t, v.Events(since, func(ev statemachine.Event) bool {
				if string(ev.Item.Key) >= string(r.from) && !r.endsBy(ev.Item.Key) {
					want = ev.Item.Mod
				}
				return want > v.revision
			}))
			next, ok, err := v.SkipEvents(since, r.from, r.to)
			require.NoError(t, err)
			require.True(t, ok)
			require.Equal(t, want, next, "%q from revision %d", r, since)
		}
		require.NoError(t, v.Close())
	}
}

func TestSkipEventsDeclinesMoreKeysThanItsLimit(t *testing.T) {
	t.Parallel()
	for _, keys := range []int{maxSkipKeys - 1, maxSkipKeys, maxSkipKeys + 1, 2 * maxSkipKeys} {
		e := tinyCacheEngine(t, 1<<20)
		changeKeys(t, e, 0, keys, true)
		changeKeys(t, e, keys, keys+1, true) // This key is outside the range.
		changeKeys(t, e, keys-1, keys, true)
		v, err := e.view(statemachine.Latest)
		require.NoError(t, err)
		want := 3
		if keys > maxSkipKeys {
			want = 2
		}
		for _, where := range []string{"held", "stored"} {
			next, ok, err := v.SkipEvents(2, nil, numberedKey(keys))
			require.NoError(t, err)
			require.Equal(t, keys <= maxSkipKeys, ok, "%d %s keys", keys, where)
			require.EqualValues(t, want, next, "%d %s keys", keys, where)
			foldAll(t, e)
		}
		_, _, err = v.SkipEvents(0, nil, nil)
		require.ErrorIs(t, err, statemachine.ErrCompacted)
		require.NoError(t, v.Close())
	}
}
