//go:build long

package btree

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/interleave"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/smtest"
)

func TestEveryOrder(t *testing.T) {
	interleave.Test(t,
		interleave.Case{Name: "a view is opened while history goes", Switches: 1, Try: viewWhileHistoryGoes},
		interleave.Case{Name: "a key is copied while its memory is reused", Switches: 1, Try: getWhileHistoryGoes},
		interleave.Case{Name: "a snapshot is begun while history goes", Switches: 1, Try: imageWhileHistoryGoes},
		interleave.Case{Name: "a key is looked for while its shard is rebuilt", Switches: 2, Try: getWhileKeysCome},
		interleave.Case{Name: "events are read while their blocks go", Switches: 1, Try: eventsWhileHistoryGoes},
	)
}

// commit writes keys at one revision, each with that for its value, and compacts up to there if
// asked to.
func commit(t *testing.T, e *Engine, compact bool, keys ...string) {
	b := e.Begin()
	rev := b.Advance()
	for _, key := range keys {
		_, err := b.Put([]byte(key), []byte{byte(rev)}, 0)
		require.NoError(t, err)
	}
	if compact {
		require.NoError(t, b.Compact(rev))
	}
	require.NoError(t, b.Commit(e.Applied()+1))
}

// withOneKey returns an engine that reuses memory and holds the key k.
func withOneKey(t *testing.T) *Engine {
	e := New()
	e.ReuseMemory()
	commit(t, e, false, "k")
	return e
}

// viewWhileHistoryGoes: what a view reads stays, however far compaction is when it is opened.
func viewWhileHistoryGoes(t *testing.T, together func(...func())) {
	e := withOneKey(t)
	together(func() {
		v, err := e.View(statemachine.Latest)
		require.NoError(t, err)
		item, found, err := v.Get([]byte("k"))
		require.NoError(t, err)
		require.True(t, found, "at revision %d", v.Revision())
		require.Equal(t, []byte{byte(v.Revision())}, item.Value)
		require.NoError(t, v.Close())
	}, func() {
		commit(t, e, true, "k")
		commit(t, e, true, "k")
	})
}

// getWhileHistoryGoes: Get returns the value of its revision, however far compaction is.
func getWhileHistoryGoes(t *testing.T, together func(...func())) {
	e := withOneKey(t)
	together(func() {
		var got Lookup
		require.NoError(t, e.Get(nil, []byte("k"), statemachine.Latest, &got))
		require.Equal(t, []byte{byte(got.Revision)}, got.Item.Value)
	}, func() {
		commit(t, e, true, "k")
		commit(t, e, true, "k")
	})
}

// imageWhileHistoryGoes: a snapshot holds its newest revision, however far compaction is.
func imageWhileHistoryGoes(t *testing.T, together func(...func())) {
	e := withOneKey(t)
	together(func() {
		img, err := e.Image()
		require.NoError(t, err)
		head, last := smtest.Last(t, img)
		require.Equal(t, head.Revision, last.Item.Mod)
		require.Equal(t, []byte{byte(last.Item.Mod)}, last.Item.Value)
	}, func() {
		commit(t, e, true, "k")
		commit(t, e, true, "k")
	})
}

// getWhileKeysCome: a key that is there is found while others are added and removed around it.
func getWhileKeysCome(t *testing.T, together func(...func())) {
	e := withOneKey(t)
	together(func() {
		v, err := e.View(statemachine.Latest)
		require.NoError(t, err)
		_, found, err := v.Get([]byte("k"))
		require.NoError(t, err)
		require.True(t, found)
		require.NoError(t, v.Close())
	}, func() {
		at := e.table.shard(e.table.hash([]byte("k")))
		for range 2 {
			at.Store(at.Load().rebuilt())
		}
	})
}

// eventsWhileHistoryGoes: a view returns every event above the revision that was compacted when it
// was opened.
func eventsWhileHistoryGoes(t *testing.T, together func(...func())) {
	e := New()
	e.ReuseMemory()
	for range blockEvents - 1 {
		commit(t, e, false, "k")
	}
	commit(t, e, true, "k")
	together(func() {
		v, err := e.View(statemachine.Latest)
		require.NoError(t, err)
		next := v.(*view).state.epoch.compacted + 1
		if next <= v.Revision() {
			require.NoError(t, v.Events(next, func(ev statemachine.Event) bool {
				require.Equal(t, next, ev.Item.Mod)
				next++
				return true
			}))
			require.Equal(t, v.Revision()+1, next)
		}
		require.NoError(t, v.Close())
	}, func() {
		commit(t, e, false, "k")
		commit(t, e, true, "k")
		commit(t, e, true, "k")
	})
}
