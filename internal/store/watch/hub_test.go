package watch_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/internal/store/watch"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// past is a machine's history as a list.
type past struct {
	events   []model.Event
	revision model.Revision
	oldest   model.Revision
	// reads counts the calls of Since.
	reads int
}

func (p *past) Revision() model.Revision                             { return p.revision }
func (p *past) Oldest() model.Revision                               { return p.oldest }
func (p *past) Previous([]model.Event, func(*model.Item) bool) error { return nil }

func (p *past) Skip(since model.Revision, _, _ []byte) (model.Revision, bool, error) {
	return since, false, nil
}

func (p *past) Since(since model.Revision, wanted func([]byte) bool) (model.WatchBatch, error) {
	p.reads++
	if since < p.oldest {
		return model.WatchBatch{}, &model.RevisionError{Asked: since, Bound: p.oldest, Err: model.ErrCompacted}
	}
	batch := model.WatchBatch{Revision: min(since+2, p.revision)}
	for _, e := range p.events {
		if e.Item.ModRevision >= since && e.Item.ModRevision <= batch.Revision && wanted(e.Item.Key) {
			batch.Events = append(batch.Events, e)
		}
	}
	return batch, nil
}

// machine publishes to a hub as a state machine does.
type machine struct {
	*past
	hub     *watch.Hub
	changes *watch.Changes
}

func newMachine() *machine {
	m := &machine{past: &past{oldest: 1}}
	m.hub = watch.NewHub(m.past)
	return m
}

// put changes keys at the next revision.
func (m *machine) put(keys ...string) {
	m.revision++
	for _, key := range keys {
		e := model.Event{Item: model.Item{Key: []byte(key), Value: fmt.Appendf(nil, "%d", m.revision), ModRevision: m.revision}}
		m.events = append(m.events, e)
		m.changes.Put(e.Item.Key, e.Item.Value, statemachine.Item{Mod: statemachine.Revision(m.revision)})
	}
}

func (m *machine) publish() { m.hub.Publish(m.changes, statemachine.Revision(m.revision)) }

// follower is a watcher and what it has got.
type follower struct {
	*watch.Watcher
	opts model.WatchOptions
	// woken: it was told that there is something, after it had nothing.
	woken bool
	got   []model.Event
	upTo  model.Revision
}

func (f *follower) take(t *testing.T) (more bool) {
	batch, ok, err := f.Next()
	require.NoError(t, err)
	require.Equal(t, ok, len(batch.Events) > 0)
	f.got = append(f.got, batch.Events...)
	if batch.Revision >= f.opts.Revision {
		require.GreaterOrEqual(t, batch.Revision, f.upTo)
		f.upTo = batch.Revision
	}
	return ok
}

// TestWatchersGetEachChangeOnce has watchers come and go while a machine changes keys, with windows
// that hold much or little, and compares what they get with the history at each point.
func TestWatchersGetEachChangeOnce(t *testing.T) {
	seed := tier.Seed()
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	key := func() string { return string(rune('a' + rng.IntN(6))) }
	for range 40 {
		m := newMachine()
		m.hub.LimitWindow(rng.IntN(3000))
		var all []*follower
		for range 120 {
			switch rng.IntN(8) {
			case 0:
				f := &follower{opts: model.WatchOptions{Revision: 1 + model.Revision(rng.Uint64N(uint64(m.revision)+4)),
					From: []byte(key())}}
				if rng.IntN(2) == 0 {
					f.opts.To = []byte(key())
				}
				w, err := m.hub.Watch(f.opts, func() { f.woken = true })
				require.NoError(t, err)
				f.Watcher, f.woken = w, true
				all = append(all, f)
			case 1:
				if len(all) > 0 {
					i := rng.IntN(len(all))
					all[i].Close()
					all = slices.Delete(all, i, i+1)
				}
			case 2, 3, 4:
				m.changes = m.hub.Collect()
				for range 1 + rng.IntN(3) {
					m.put(key(), key()+key())
				}
				m.publish()
			default:
				for _, f := range all {
					if f.woken && rng.IntN(2) == 0 {
						f.woken = f.take(t)
					}
				}
			}
		}
		for _, f := range all {
			for f.woken {
				f.woken = f.take(t)
			}
			from, to := kvop.WatchBounds(f.opts)
			var expected []model.Event
			for _, e := range m.events {
				if k := e.Item.Key; e.Item.ModRevision >= f.opts.Revision && bytes.Compare(from, k) <= 0 &&
					(to == nil || bytes.Compare(k, to) < 0) {
					expected = append(expected, e)
				}
			}
			require.Equal(t, expected, f.got, "from %d", f.opts.Revision)
			f.take(t)
			require.Equal(t, max(m.revision, f.opts.Revision-1), max(f.upTo, f.opts.Revision-1))
		}
	}
}

// TestWhomNothingConcernsIsLeftAlone: a watcher that has caught up costs nothing while others' keys
// change, and is not sent back to the history for that.
func TestWhomNothingConcernsIsLeftAlone(t *testing.T) {
	m := newMachine()
	told := 0
	w, err := m.hub.Watch(model.WatchOptions{Prefix: []byte("a"), Revision: 1}, func() { told++ })
	require.NoError(t, err)
	other, err := m.hub.Watch(model.WatchOptions{Prefix: []byte("b"), Revision: 1}, func() {})
	require.NoError(t, err)
	defer other.Close()
	m.hub.LimitWindow(2000)
	_, ok, err := w.Next()
	require.False(t, ok)
	require.NoError(t, err)
	for range 1000 {
		m.changes = m.hub.Collect()
		m.put("b")
		m.publish()
	}
	require.Zero(t, told)
	for range 3 {
		m.changes = m.hub.Collect()
		m.put("a")
		m.publish()
	}
	require.Equal(t, 1, told)
	batch, ok, err := w.Next()
	require.NoError(t, err)
	require.True(t, ok)
	require.Len(t, batch.Events, 3)
	require.Zero(t, m.reads)
}

// TestAHubThatClosesTellsAll: each watcher's cursor is then after all published changes.
func TestAHubThatClosesTellsAll(t *testing.T) {
	m := newMachine()
	told := 0
	w, err := m.hub.Watch(model.WatchOptions{Prefix: []byte("a"), Revision: 1}, func() { told++ })
	require.NoError(t, err)
	_, _, err = w.Next()
	require.NoError(t, err)
	m.changes = m.hub.Collect()
	m.put("b")
	m.publish()
	m.hub.Close()
	m.hub.Close()
	require.Equal(t, 1, told)
	_, _, err = w.Next()
	require.ErrorIs(t, err, statemachine.ErrClosed)
	require.Equal(t, model.Revision(2), w.Cursor())
	w.Close()
	w.Close()
	_, err = m.hub.Watch(model.WatchOptions{Revision: 1}, nil)
	require.ErrorIs(t, err, statemachine.ErrClosed)
}
