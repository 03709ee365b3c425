package watch_test

import (
	"runtime"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// sharing is what a pool sees of a hub.
type sharing struct {
	release func(keep int64)
	bytes   int64
}

func (m *applying) share() *sharing {
	s := new(sharing)
	m.hub.Share(func(release func(int64)) func(int64) {
		s.release = release
		return func(bytes int64) { s.bytes += bytes }
	})
	return s
}

func TestASharedWindowFirstGivesUpWhatAllWatchersHaveRead(t *testing.T) {
	m := newApplying()
	pool := m.share()
	slow, fast := m.open(t, model.WatchOptions{Revision: 1}), m.open(t, model.WatchOptions{Revision: 1})
	m.apply("a")
	slow.read()
	m.apply("a")
	fast.read()
	both := pool.bytes
	pool.release(both)
	require.Equal(t, both/2, pool.bytes)
	require.EqualValues(t, 2, m.hub.OldestCursor())
	slow.read()
	require.Zero(t, m.reads)
	require.Zero(t, m.hub.OldestCursor())

	slow.Close()
	fast.Close()
	require.Zero(t, pool.bytes)
}

func TestOnlyAWatcherThatTheWindowWouldServeAloneAsksForTheHistory(t *testing.T) {
	m := newApplying()
	m.valueBytes = 300 << 10
	m.hub.LimitWindow(1 << 20)
	pool := m.share()
	m.open(t, model.WatchOptions{Revision: 1})
	for range 3 {
		m.apply("a")
		pool.release(0)
		require.Zero(t, pool.bytes)
		require.EqualValues(t, 1, m.hub.OldestCursor())
	}
	m.apply("a", "a", "a")
	require.Zero(t, m.hub.OldestCursor())
	m.hub.Close()
	require.Zero(t, pool.bytes)
}

func TestHubsDoNotKeepTheBufferOfTheirLargestBatch(t *testing.T) {
	live := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	before := live()
	var machines []*applying
	for range 8 {
		m := newApplying()
		m.open(t, model.WatchOptions{Prefix: []byte("b"), Revision: 1})
		m.apply(slices.Repeat([]string{"a"}, 10_000)...)
		m.events = nil
		machines = append(machines, m)
	}
	require.Less(t, live()-before, int64(1<<20))
	runtime.KeepAlive(machines)
}
