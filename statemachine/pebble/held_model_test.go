package pebble

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/enginetest"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
)

// lagging compares an engine with a B-tree. Commits and folds also happen in the middle of its reads.
type lagging struct {
	t     *testing.T
	rng   *rand.Rand
	keys  int
	e     *Engine
	model *btree.Engine
}

func (l *lagging) key() []byte {
	if l.rng.IntN(4) == 0 {
		return numberedKey(0) // Its versions fill several pages.
	}
	return numberedKey(l.rng.IntN(l.keys))
}

// commit commits some revisions, and now and then compacts all but the last few hundred.
func (l *lagging) commit() {
	batches := []statemachine.Batch{l.e.Begin(), l.model.Begin()}
	for range 1 + l.rng.IntN(40) {
		first, deletes, lease := l.rng.IntN(l.keys), l.rng.IntN(4) == 0, l.rng.Uint64N(3)
		keys := [][]byte{l.key()}
		if l.rng.IntN(20) == 0 {
			keys = nil
			for n := range l.rng.IntN(400) {
				keys = append(keys, numberedKey(first+n))
			}
		}
		value := fmt.Appendf(nil, "%*d", 1<<l.rng.IntN(9), l.rng.Uint32())
		for _, b := range batches {
			b.Advance()
			for _, key := range keys {
				var err error
				if deletes {
					_, err = b.Delete(key)
				} else {
					_, err = b.Put(key, value, lease)
				}
				require.NoError(l.t, err)
			}
			require.NoError(l.t, b.(statemachine.AttributeBatch).SetAttribute([]byte{byte(first % 8)}, value))
		}
	}
	rev := l.e.Revision() - min(l.e.Revision(), 1<<l.rng.IntN(10))
	compacts, applied := l.rng.IntN(8) == 0 && rev > l.e.Compacted(), l.e.Applied()+1
	for _, b := range batches {
		if compacts {
			require.NoError(l.t, b.Compact(rev))
		}
		require.NoError(l.t, b.Commit(applied))
	}
}

// disturb commits or folds, once in about n calls.
func (l *lagging) disturb(n int) {
	if l.rng.IntN(n) != 0 {
		return
	}
	l.commit()
	if folded, last := l.e.held.extent(); l.rng.IntN(2) == 0 {
		_, err := l.e.fold(folded.commit + l.rng.Uint64N(last.commit-folded.commit+2))
		require.NoError(l.t, err)
	}
}

func (l *lagging) compareViews() {
	rev := l.e.Revision() - statemachine.Revision(l.rng.Uint64N(uint64(l.e.Revision()-l.e.Compacted())+1))
	opts := statemachine.RangeOptions{From: l.key(), Reverse: l.rng.IntN(2) == 0}
	from := l.e.Compacted() + 1 + statemachine.Revision(l.rng.IntN(300))
	key := l.key()
	var found [2][]string
	views := [2]statemachine.View{mustView(l.t, l.model, rev), mustView(l.t, l.e, rev)}
	for i, v := range views {
		note := func(x any) bool {
			found[i] = append(found[i], fmt.Sprint(x))
			if i == 1 {
				l.disturb(400)
			}
			return len(found[i])%1000 != 0
		}
		require.NoError(l.t, v.Range(opts, func(item statemachine.Item) bool { return note(item) }))
		require.NoError(l.t, v.Events(from, func(ev statemachine.Event) bool { return note(ev) }))
		item, exists, err := v.Get(key)
		require.NoError(l.t, err)
		note([]any{item, exists})
		require.NoError(l.t, v.Close())
	}
	require.Equal(l.t, found[0], found[1], "revision %d", rev)
}

// compareLeaseKeys requires the keys of one commit, although later ones are folded during the call.
func (l *lagging) compareLeaseKeys() {
	var want, got []string
	v := mustView(l.t, l.model, statemachine.Latest)
	require.NoError(l.t, v.Range(statemachine.RangeOptions{}, func(item statemachine.Item) bool {
		if item.Lease == 1 {
			want = append(want, string(item.Key))
		}
		return true
	}))
	require.NoError(l.t, v.Close())
	own, err := l.e.view(statemachine.Latest)
	require.NoError(l.t, err)
	require.NoError(l.t, own.LeaseKeys(1, nil, func(key []byte) bool {
		got = append(got, string(key))
		l.disturb(100)
		return true
	}))
	require.NoError(l.t, own.Close())
	require.Equal(l.t, want, got)
}

// compareSnapshots reads a snapshot after further commits and folds.
func (l *lagging) compareSnapshots() {
	want, modelErr := l.model.Image()
	got, err := l.e.Image()
	require.NoError(l.t, errors.Join(modelErr, err))
	for range 4 {
		l.disturb(1)
	}
	require.Equal(l.t, enginetest.Chunks(l.t, want), enginetest.Chunks(l.t, got))
}

func TestReadsAgreeWithAModelWhileFoldsOvertakeThem(t *testing.T) {
	t.Parallel()
	rng := enginetest.Seeded(t)
	for _, memTableBytes := range []int64{64 << 10, 512 << 10} {
		s, err := Open("store", Options{FS: vfs.NewMem(), CacheBytes: 1 << 20, MemTableBytes: memTableBytes})
		require.NoError(t, err)
		s.cache = newCache(16<<10, newHeads(2<<10))
		var engines []*lagging
		for group, keys := range []int{30, 3000} {
			e, err := s.Engine(uint64(group), 1)
			require.NoError(t, err)
			engines = append(engines, &lagging{t, rng, keys, e, btree.New()})
		}
		steps := tier.Pick(300, 3000)
		if testing.Short() {
			steps = 100
		}
		for step := range steps {
			l := engines[rng.IntN(len(engines))]
			l.commit()
			switch step % 20 {
			case 3, 8, 13:
				l.compareViews()
			case 16:
				l.compareLeaseKeys()
			case 19:
				l.compareSnapshots()
			}
		}
		require.NoError(t, s.Close())
		require.NotZero(t, s.spill.created, "some versions were read from files")
		load := &s.health.load
		parts := []*atomic.Int64{&load.versions, &load.entries, &load.keyBytes, &load.pageBytes, &load.fileBytes}
		for _, used := range parts {
			require.Zero(t, used.Load())
		}
	}
}
