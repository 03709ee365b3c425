//go:build long

package pebble

import (
	"bytes"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/enginetest"
	"github.com/ledgerkv/ledgerkv/internal/harness/interleave"
	"github.com/ledgerkv/ledgerkv/internal/store/image"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

func TestEveryOrder(t *testing.T) {
	t.Parallel()
	o := orders{store: openOrders(t)}
	interleave.Test(t,
		interleave.Case{Name: "a view is opened while history goes", Switches: 1, Try: o.viewWhileHistoryGoes},
		interleave.Case{Name: "a snapshot is begun while history goes", Switches: 1, Try: o.imageWhileHistoryGoes},
		interleave.Case{Name: "a commit begins to wait while a compaction ends", Switches: 1, Try: admitWhileCompacted},
		interleave.Case{Name: "a view is closed while its engine is", Switches: 1, Try: o.closeBoth},
		interleave.Case{Name: "a cached key is read during a commit", Switches: 1, Try: o.getDuringCommit},
		interleave.Case{Name: "a key is read while a newer version passes through the cache", Switches: 1,
			Try: o.missDuringEviction},
		interleave.Case{Name: "a key is read while the cache is preloaded", Switches: 1, Try: o.missDuringPreload},
		interleave.Case{Name: "a key is put into a range that is loaded", Switches: 1, Try: putDuringLoad},
		interleave.Case{Name: "a key is put while the filter is built", Switches: 1, Try: putDuringFilterBuild},
		interleave.Case{Name: "an engine is dropped during a sweep", Switches: 1, Try: dropDuringSweep},
	)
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
		head, last := lastChange(t, img)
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
	together(func() { require.NoError(t, h.waitWhile(h.isBehind, noFailureLimit)) }, func() {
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

// requireLatest reads the key of commitKey in both ways, and checks it against the read's revision.
func requireLatest(t *testing.T, e *Engine) {
	if item, rev, _, ok := e.GetCached(nil, []byte("k")); ok {
		require.Equal(t, []byte{byte(rev)}, item.Value)
	}
	v := mustView(t, e, statemachine.Latest)
	item, _, err := v.Get([]byte("k"))
	require.NoError(t, err)
	require.Equal(t, []byte{byte(v.Revision())}, item.Value)
	require.NoError(t, v.Close())
}

// emptyCache replaces the store's cache with a new one, as a restart would.
func (o *orders) emptyCache(t *testing.T) {
	for _, e := range o.store.open() {
		foldAll(t, e)
	}
	o.store.cache = newCache(16<<10, newHeads(1))
}

func (o *orders) getDuringCommit(t *testing.T, together func(...func())) {
	e := o.engine(t)
	commitKey(t, e, false)
	together(func() { requireLatest(t, e) }, func() { commitKey(t, e, false) })
}

// missDuringEviction: the version that a reader has found in Pebble is not cached once it is outdated.
func (o *orders) missDuringEviction(t *testing.T, together func(...func())) {
	e := o.engine(t)
	commitKey(t, e, false)
	o.emptyCache(t)
	c := o.store.cache
	k := c.keyOf(e.scope, []byte("k"))
	together(func() { requireLatest(t, e) }, func() {
		commitKey(t, e, false)
		foldAll(t, e)
		s := c.lock(k)
		s.remove(s.find(k))
		s.evictions++
		s.mu.Unlock()
	})
	requireLatest(t, e)
}

// missDuringPreload: a key that was not loaded yet when it was searched for does not count as missing.
func (o *orders) missDuringPreload(t *testing.T, together func(...func())) {
	e := o.engine(t)
	commitKey(t, e, false)
	o.emptyCache(t)
	e.scope.misses.Store(preloadAfter)
	together(func() { requireLatest(t, e) }, func() { require.NoError(t, e.preload()) })
	require.True(t, e.scope.covers(e.Revision()))
}

// putDuringLoad: the new leaf does not hide the key.
// It has a store of its own, because a shared one would begin a new memtable within some order.
func putDuringLoad(t *testing.T, together func(...func())) {
	e := (&orders{store: openOrders(t)}).engine(t)
	together(func() { firstKey(t, e, false) }, func() { changeKeys(t, e, 7, 8, true) })
	key, _ := firstKey(t, e, false)
	require.EqualValues(t, numberedKey(7), key)
}

// putDuringFilterBuild: the filter has the key, from either the scan or the commit.
func putDuringFilterBuild(t *testing.T, together func(...func())) {
	e := (&orders{store: openOrders(t)}).engine(t)
	commitKey(t, e, false)
	together(func() {
		built, err := e.buildFilter(minFilterWords) // Shrinking a larger one has thousands of scheduling points.
		require.NoError(t, err)
		require.True(t, built)
	}, func() { changeKeys(t, e, 7, 8, true) })
	require.False(t, e.scope.lacks(numberedKey(7), e.Revision()))
}

// dropDuringSweep: the sweeper writes nothing into a namespace after it is erased.
func dropDuringSweep(t *testing.T, together func(...func())) {
	e := (&orders{store: openOrders(t)}).engine(t)
	commitKey(t, e, true)
	together(func() {
		if _, err := e.sweepStep(); err != nil {
			require.ErrorIs(t, err, statemachine.ErrClosed)
		}
	}, func() {
		require.NoError(t, e.Close())
		e.store.discard(e)
		_, err := e.store.erase(e.at, e.ns)
		require.NoError(t, err)
	})
	epochs, err := e.store.Epochs(e.at.group)
	require.NoError(t, err)
	require.Empty(t, epochs)
}

// lastChange reads a snapshot to its end and closes it. It returns the snapshot's header and the newest
// change (a put or delete) to the key that sorts last in the snapshot.
func lastChange(tb testing.TB, img statemachine.Image) (head image.Header, last statemachine.Event) {
	r, err := image.NewReader(enginetest.Source(enginetest.Chunks(tb, img)))
	require.NoError(tb, err)
	for {
		ev, err := r.Next()
		if err == io.EOF {
			return r.Header(), last
		}
		require.NoError(tb, err)
		last = ev
		last.Item.Key, last.Item.Value = bytes.Clone(ev.Item.Key), bytes.Clone(ev.Item.Value)
	}
}
