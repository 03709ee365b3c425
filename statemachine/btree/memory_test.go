package btree

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

func liveHeap() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // The first one leaves the pools.
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

func TestMemoryIsCloseToTheHeap(t *testing.T) {
	for _, test := range []struct{ keys, keyBytes, valueBytes, stride int }{
		{30_000, 16, 0, 1}, {20_000, 60, 20, 7919}, {5_000, 16, 1024, 1}, {200, 16, 33_000, 1},
	} {
		before, e := liveHeap(), New()
		b := e.Begin()
		b.Advance()
		key := func(i int) []byte { return fmt.Appendf(nil, "%0*d", test.keyBytes, i*test.stride%test.keys) }
		for i := range test.keys {
			_, err := b.Put(key(i), make([]byte, test.valueBytes), 0)
			require.NoError(t, err)
		}
		require.NoError(t, b.Commit(1))
		full := e.Memory()
		heap := liveHeap() - before
		t.Logf("%+v: estimated %d bytes, found %d", test, full.Live, heap)
		require.InEpsilon(t, heap, full.Live, 0.2, "%+v", test)
		require.Equal(t, Memory{Live: int64(test.keys) * Footprint(test.keyBytes, test.valueBytes)}, full)

		b = e.Begin()
		revision := b.Advance()
		for i := range test.keys {
			_, err := b.Delete(key(i))
			require.NoError(t, err)
		}
		require.NoError(t, b.Commit(2))
		deleted := e.Memory()
		require.Zero(t, deleted.Live)
		require.Equal(t, deleted.Retired, deleted.History)

		b = e.Begin()
		require.NoError(t, b.Compact(revision))
		require.NoError(t, b.Commit(3))
		for e.Reclaim() {
		}
		require.Equal(t, Memory{Retired: deleted.Retired}, e.Memory())
	}
}

func TestMemoryIncludesWhatASnapshotKeeps(t *testing.T) {
	e := New()
	overwrite := func() {
		b := e.Begin()
		revision := b.Advance()
		for i := range 8 {
			_, err := b.Put([]byte{byte(i)}, make([]byte, 1<<20), 0)
			require.NoError(t, err)
		}
		require.NoError(t, b.Compact(revision))
		require.NoError(t, b.Commit(e.Applied()+1))
	}
	overwrite()
	snapshot, err := e.Image()
	require.NoError(t, err)
	overwrite()
	for range 2 { // It collects all versions, and releases its pin.
		_, err = snapshot.Next()
		require.NoError(t, err)
	}
	e.Reclaim()
	require.Greater(t, e.Memory().History, int64(4<<20))
	require.NoError(t, snapshot.Close())
	require.Zero(t, e.Memory().History)
}

func TestCloseFreesTheKeysButDoesNotDisturbARunningRead(t *testing.T) {
	const keys, valueBytes = 100, 50_000
	e := New()
	b := e.Begin()
	b.Advance()
	for i := range keys {
		_, err := b.Put([]byte{byte(i)}, make([]byte, valueBytes), 0)
		require.NoError(t, err)
	}
	require.NoError(t, b.Commit(1))
	full := liveHeap()

	view, err := e.View(statemachine.Latest)
	require.NoError(t, err)
	seen := 0
	require.NoError(t, view.Range(statemachine.RangeOptions{}, func(statemachine.Item) bool {
		seen++
		return e.Close() == nil
	}))
	require.Equal(t, keys, seen)
	require.NoError(t, view.Close())
	require.Greater(t, full-liveHeap(), int64(keys*valueBytes))
	require.ErrorIs(t, e.GetIf(nil, []byte{0}, statemachine.Latest, new(Lookup), nil), statemachine.ErrClosed)
	require.EqualValues(t, 1, e.Applied())
}
