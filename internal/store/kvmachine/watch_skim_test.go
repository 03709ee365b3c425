package kvmachine

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/store/watch"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/pebble"
)

func TestAWatchOnPebbleReadsOnlyTheValuesOfItsKeys(t *testing.T) {
	t.Parallel()
	store, err := pebble.Open("store", pebble.Options{FS: vfs.NewMem()})
	require.NoError(t, err)
	defer store.Close()
	engine, err := store.Engine(1, 1)
	require.NoError(t, err)
	m := NewMachine(engine)
	defer m.Close()
	for _, key := range []string{"a", "b"} {
		entry := statemachine.Entry{Index: m.Applied() + 1, Body: AppendPut(nil, []byte(key), []byte("value"))}
		require.NoError(t, m.Apply([]statemachine.Entry{entry}, entry.Index, make([]statemachine.Result, 1)))
	}
	view, err := engine.View(statemachine.Latest)
	require.NoError(t, err)
	defer view.Close()
	values := map[string]string{}
	wanted := func(key []byte) bool { return string(key) == "b" }
	require.NoError(t, skimEvents(view, 1, wanted, func(e statemachine.Event) bool {
		values[string(e.Item.Key)] = string(e.Item.Value)
		return true
	}))
	require.Equal(t, map[string]string{"a": "", "b": "value"}, values)
}

// countedHistory counts the changes that a watch visits.
type countedHistory struct {
	watchHistory
	visited int
}

func (h *countedHistory) Since(since model.Revision, wanted func([]byte) bool) (model.WatchBatch, error) {
	batch, err := h.watchHistory.Since(since, wanted)
	h.visited += int(batch.Revision - since + 1) // Each revision has one.
	return batch, err
}

// backlog returns a machine on Pebble in which n revisions of other keys precede each of two puts to the key "rare".
func backlog(t testing.TB, n int) *Machine {
	store, err := pebble.Open("store", pebble.Options{FS: vfs.NewMem()})
	require.NoError(t, err)
	t.Cleanup(func() { _ = store.Close() })
	engine, err := store.Engine(1, 1)
	require.NoError(t, err)
	m := NewMachine(engine)
	t.Cleanup(func() { _ = m.Close() })
	for range 2 {
		entries := make([]statemachine.Entry, n+1)
		for i := range entries {
			key := fmt.Append(nil, "k/", i)
			if i == n {
				key = []byte("rare")
			}
			index := m.Applied() + 1 + statemachine.Index(i)
			entries[i] = statemachine.Entry{Index: index, Body: AppendPut(nil, key, nil)}
		}
		require.NoError(t, m.Apply(entries, entries[n].Index, make([]statemachine.Result, n+1)))
	}
	return m
}

// watchRare returns the revisions of the changes to the key "rare".
func watchRare(t testing.TB, history watch.History) (revisions []model.Revision) {
	w, err := watch.NewHub(history).Watch(model.WatchOptions{Prefix: []byte("rare"), Revision: 1}, func() {})
	require.NoError(t, err)
	defer w.Close()
	for {
		batch, ok, err := w.Next()
		require.NoError(t, err)
		if !ok {
			return revisions
		}
		for _, e := range batch.Events {
			revisions = append(revisions, e.Item.ModRevision)
		}
	}
}

func TestAWatchOfOneKeyOnPebbleSkipsTheBacklogOfOthers(t *testing.T) {
	t.Parallel()
	const n = 6 * visitedEvents
	history := &countedHistory{watchHistory: watchHistory{backlog(t, n)}}
	require.Equal(t, []model.Revision{n + 1, 2*n + 2}, watchRare(t, history))
	require.LessOrEqual(t, history.visited, 4*visitedEvents, "two steps for each change")
}
