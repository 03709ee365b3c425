package watch_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/store/watch"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Watchers of one interval share it, so it must not be the memory of the first of them.
func TestWatchersShareNoSliceOfTheirCallers(t *testing.T) {
	m, prefix := newMachine(), []byte("jobs/")
	first, err := m.hub.Watch(model.WatchOptions{Prefix: prefix, Revision: 1}, func() {})
	require.NoError(t, err)
	second, err := m.hub.Watch(model.WatchOptions{Prefix: []byte("jobs/"), Revision: 1}, func() {})
	require.NoError(t, err)
	first.Close()
	copy(prefix, "mail/")
	m.changes = m.hub.Collect()
	m.put("jobs/1")
	m.publish()
	batch, _, err := second.Next()
	require.NoError(t, err)
	require.Len(t, batch.Events, 1)
}

// largePast is a history in which every key had a value of 1 MiB before.
type largePast struct {
	*past
	item model.Item
	read int
}

func (p *largePast) Previous(events []model.Event, more func(*model.Item) bool) error {
	for i := range events {
		events[i].Previous = &p.item
		p.read++
		if !more(&p.item) {
			break
		}
	}
	return nil
}

// A revision is never split. If its previous values exceed the limit, the watch fails there, after
// it has delivered all earlier revisions and without reading the rest of the values.
func TestPreviousValuesOfOneRevisionAreLimited(t *testing.T) {
	m := newMachine()
	history := &largePast{past: m.past, item: model.Item{Value: make([]byte, 1<<20-1<<10)}}
	m.hub = watch.NewHub(history)
	w, err := m.hub.Watch(model.WatchOptions{Revision: 1, Previous: true}, func() {})
	require.NoError(t, err)
	m.changes = m.hub.Collect()
	for _, size := range []int{64, 1, 1000} {
		var keys []string
		for i := range size {
			keys = append(keys, fmt.Sprint(i))
		}
		m.put(keys...)
	}
	m.publish()

	for i, size := range []int{64, 1} {
		batch, _, err := w.Next()
		require.NoError(t, err)
		require.Equal(t, size, len(batch.Events))
		require.EqualValues(t, i+1, batch.Revision)
	}
	history.read = 0
	_, _, err = w.Next()
	require.ErrorIs(t, err, model.ErrTooLarge)
	require.ErrorContains(t, err, "revision 3")
	require.Equal(t, 65, history.read)

	w, err = m.hub.Watch(model.WatchOptions{Revision: w.Cursor()}, func() {})
	require.NoError(t, err)
	batch, _, err := w.Next()
	require.NoError(t, err)
	require.Equal(t, 1000, len(batch.Events), "without previous values")
}

func TestPreviousValuesMayFillTheirLimitExactly(t *testing.T) {
	const fit = 64
	item := model.Item{Value: make([]byte, kvlimit.MaxWatchPreviousBytes/fit-kvlimit.ItemOverheadBytes)}
	for _, size := range []int{fit - 1, fit, fit + 1} {
		m := newMachine()
		m.hub = watch.NewHub(&largePast{past: m.past, item: item})
		w, err := m.hub.Watch(model.WatchOptions{Revision: 1, Previous: true}, func() {})
		require.NoError(t, err)
		m.changes = m.hub.Collect()
		var keys []string
		for i := range size {
			keys = append(keys, fmt.Sprint(i))
		}
		m.put(keys...)
		m.publish()

		batch, _, err := w.Next()
		if size > fit {
			require.ErrorIs(t, err, model.ErrTooLarge)
			continue
		}
		require.NoError(t, err)
		require.Len(t, batch.Events, size)
		require.NotNil(t, batch.Events[size-1].Previous)
	}
}
