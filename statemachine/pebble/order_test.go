package pebble

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/interleave"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/smtest"
)

func TestEveryOrder(t *testing.T) {
	t.Parallel()
	o := orders{store: openOrders(t)}
	interleave.Test(t,
		interleave.Case{Name: "a view is opened while history goes", Switches: 1, Try: o.viewWhileHistoryGoes},
		interleave.Case{Name: "a snapshot is begun while history goes", Switches: 1, Try: o.imageWhileHistoryGoes},
		interleave.Case{Name: "a commit begins to wait while a compaction ends", Switches: 1, Try: admitWhileCompacted},
		interleave.Case{Name: "a view is closed while its engine is", Switches: 1, Try: o.closeBoth},
	)
}

// orders are tried in one store, each with an engine of its own.
type orders struct {
	store *Store
	group uint64
}

// openOrders opens a store that sweeps only where a test does: a loop of its own holds a lock that
// the goroutines of an order then can't get.
func openOrders(t *testing.T) *Store {
	s, err := openStore("orders", Options{FS: vfs.NewMem(), CacheBytes: 1 << 20})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

func (o *orders) engine(t *testing.T) *Engine {
	o.group++
	e, err := o.store.Engine(o.group, 1)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, e.Close()) })
	return e
}

// commitKey writes a key at one revision, with that for its value, and compacts up to there.
func commitKey(t *testing.T, e *Engine, compact bool) {
	b := e.Begin()
	rev := b.Advance()
	_, err := b.Put([]byte("k"), []byte{byte(rev)}, 0)
	require.NoError(t, err)
	if compact {
		require.NoError(t, b.Compact(rev))
	}
	require.NoError(t, b.Commit(e.Applied()+1))
}

// viewWhileHistoryGoes: what a view reads stays, however far compaction is when it is opened.
func (o *orders) viewWhileHistoryGoes(t *testing.T, together func(...func())) {
	e := o.engine(t)
	commitKey(t, e, false)
	together(func() {
		v, err := e.View(statemachine.Latest)
		require.NoError(t, err)
		item, found, err := v.Get([]byte("k"))
		require.NoError(t, err)
		require.True(t, found, "at revision %d", v.Revision())
		require.Equal(t, []byte{byte(v.Revision())}, item.Value)
		require.NoError(t, v.Close())
	}, func() {
		commitKey(t, e, true)
		_, err := e.sweepStep()
		require.NoError(t, err)
	})
}

// imageWhileHistoryGoes: a snapshot holds its newest revision, however far compaction is.
func (o *orders) imageWhileHistoryGoes(t *testing.T, together func(...func())) {
	e := o.engine(t)
	commitKey(t, e, false)
	together(func() {
		img, err := e.Image()
		require.NoError(t, err)
		head, last := smtest.Last(t, img)
		require.Equal(t, head.Revision, last.Item.Mod)
		require.Equal(t, []byte{byte(last.Item.Mod)}, last.Item.Value)
	}, func() {
		commitKey(t, e, true)
		_, err := e.sweepStep()
		require.NoError(t, err)
	})
}

// admitWhileCompacted: a commit that waits for compactions goes on once there were enough.
func admitWhileCompacted(t *testing.T, together func(...func())) {
	h := newHealth("dir", Options{}.withDefaults())
	h.sublevels.Store(stopSublevels)
	together(func() { require.NoError(t, h.admit(patient)) }, func() {
		h.sublevels.Store(0)
		h.signal()
	})
}

// closeBoth: an engine that is closed ends its views, and each is ended once.
func (o *orders) closeBoth(t *testing.T, together func(...func())) {
	e := o.engine(t)
	commitKey(t, e, false)
	together(func() {
		v, err := e.View(statemachine.Latest)
		if err == nil {
			_, found, failed := v.Get([]byte("k"))
			require.True(t, found || failed != nil)
			err = v.Close()
		}
		require.True(t, err == nil || err == statemachine.ErrClosed, "%v", err)
	}, func() {
		require.NoError(t, e.Close())
	})
	require.Nil(t, e.reader())
}
