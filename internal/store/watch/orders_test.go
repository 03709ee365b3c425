package watch_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/store/watch"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// applying is a machine whose batches are applied in steps, between which watchers can come and go.
type applying struct {
	past
	hub *watch.Hub
	// changes and uncommitted belong to the open batch, which ends at revision last.
	changes     *watch.Changes
	uncommitted []model.Event
	last        model.Revision
	// valueBytes is the least size of a value.
	valueBytes int
	// lent are the keys and values that the hub may use until Publish returns.
	lent [][]byte
}

func newApplying() *applying {
	m := &applying{past: past{oldest: 1}}
	m.hub = watch.NewHub(&m.past)
	return m
}

// write begins a batch. Each argument is a revision, and each of its letters a key. Every fifth
// revision deletes its keys.
func (m *applying) write(revisions ...string) {
	m.changes = m.hub.Collect()
	for _, keys := range revisions {
		m.last++
		for _, letter := range []byte(keys) {
			key, value := []byte{letter}, fmt.Append(make([]byte, m.valueBytes), m.last)
			m.lent = append(m.lent, key, value)
			e := model.Event{Item: model.Item{Key: bytes.Clone(key), ModRevision: m.last}, Deleted: m.last%5 == 0}
			if e.Deleted {
				m.changes.Delete(key, statemachine.Revision(m.last))
			} else {
				e.Item.Value, e.Item.CreateRevision, e.Item.Version, e.Item.Lease = bytes.Clone(value), 1, 2, 3
				item := statemachine.Item{Create: 1, Mod: statemachine.Revision(m.last), Version: 2, Lease: 3}
				m.changes.Put(key, value, item)
			}
			m.uncommitted = append(m.uncommitted, e)
		}
	}
}

func (m *applying) commit() {
	m.events, m.uncommitted, m.revision = append(m.events, m.uncommitted...), nil, m.last
}

func (m *applying) publish() {
	m.hub.Publish(m.changes, statemachine.Revision(m.revision))
	for _, b := range m.lent {
		clear(b)
	}
	m.lent = nil
}

func (m *applying) apply(revisions ...string) {
	m.write(revisions...)
	m.commit()
	m.publish()
}

// cursor is a watcher that checks what it gets against the history.
type cursor struct {
	*watch.Watcher
	t    *testing.T
	m    *applying
	opts model.WatchOptions
	// next is the first revision that was not delivered. waiting: Next had nothing, and there has been
	// no wake-up since.
	next    model.Revision
	waiting bool
}

func (m *applying) open(t *testing.T, opts model.WatchOptions) *cursor {
	c := &cursor{t: t, m: m, opts: opts, next: opts.Revision}
	var err error
	c.Watcher, err = m.hub.Watch(opts, func() {
		require.True(t, c.waiting, "a wake-up follows a call of Next that had nothing")
		c.waiting = false
	})
	require.NoError(t, err)
	return c
}

// due returns the watched changes from the cursor up to a revision.
func (c *cursor) due(upTo model.Revision) (events []model.Event) {
	for _, e := range c.m.events {
		if r := e.Item.ModRevision; c.next <= r && r <= upTo && bytes.HasPrefix(e.Item.Key, c.opts.Prefix) {
			events = append(events, e)
		}
	}
	return events
}

// read calls Next once.
func (c *cursor) read() model.WatchBatch {
	batch, ok, err := c.Next()
	require.NoError(c.t, err)
	require.Equal(c.t, c.due(batch.Revision), batch.Events, "from %d up to %d", c.next, batch.Revision)
	require.Equal(c.t, len(batch.Events) > 0, ok)
	require.LessOrEqual(c.t, batch.Revision, c.m.revision)
	c.next, c.waiting = max(c.next, batch.Revision+1), !ok
	return batch
}

// check requires that a watch resumed at Cursor would neither miss nor repeat a change.
func (c *cursor) check() {
	at := c.Cursor()
	require.GreaterOrEqual(c.t, at, c.next)
	require.LessOrEqual(c.t, at, max(c.next, c.m.revision+1))
	require.Empty(c.t, c.due(at-1))
}

// A machine without watchers does not collect its changes, so a watcher that arrives in the middle
// of a batch has to get them from the history.
func TestAWatcherThatArrivesDuringABatchGetsIt(t *testing.T) {
	for _, waits := range []bool{false, true} {
		m := newApplying()
		m.apply("a")
		m.write("a", "ab")
		c := m.open(t, model.WatchOptions{Prefix: []byte("a"), Revision: 2})
		if waits {
			require.Empty(t, c.read().Events)
		}
		m.commit()
		m.publish()
		require.False(t, c.waiting)
		m.apply("a")
		for !c.waiting {
			c.read()
		}
		require.Equal(t, model.Revision(5), c.next)
	}
}

// TestWatchersComeAndGoAtAnyStepOfABatch has few watchers, so that the hub often has none.
func TestWatchersComeAndGoAtAnyStepOfABatch(t *testing.T) {
	for seed := range uint64(150) {
		if !t.Run(fmt.Sprint(seed), func(t *testing.T) { comeAndGo(t, rand.New(rand.NewPCG(seed, 0))) }) {
			return
		}
	}
}

func comeAndGo(t *testing.T, random *rand.Rand) {
	m := newApplying()
	m.hub.LimitWindow([]int{0, 300, 700, 1 << 20}[random.IntN(4)])
	pool := m.share()
	keys := func() string { return []string{"a", "b", "c", "ab", "abc"}[random.IntN(5)] }
	steps := []func(){func() { m.write([]string{keys(), keys(), keys()}[:random.IntN(4)]...) }, m.commit, m.publish}
	cursors := make([]*cursor, 1+random.IntN(4))
	for step := 0; step < 60; {
		i := random.IntN(len(cursors))
		switch c, choice := cursors[i], random.IntN(10); {
		case choice < 4:
			steps[step%3]()
			step++
		case c == nil:
			from := max(1, int(m.revision)-3+random.IntN(7))
			prefix := []string{"", "a", "a", "b"}[random.IntN(4)]
			cursors[i] = m.open(t, model.WatchOptions{Prefix: []byte(prefix), Revision: model.Revision(from)})
		case choice == 4:
			c.Close()
			cursors[i] = nil
		case choice == 5:
			pool.release(random.Int64N(1000))
		default:
			c.read()
		}
		for _, c := range cursors {
			if c == nil {
				continue
			}
			c.check()
			if c.waiting && step%3 == 0 {
				require.Empty(t, c.due(m.revision), "a wake-up is missing")
			}
		}
	}
	m.hub.Close()
	require.Zero(t, pool.bytes)
	for _, c := range slices.DeleteFunc(cursors, func(c *cursor) bool { return c == nil }) {
		require.False(t, c.waiting)
		c.check()
	}
}

func TestAWatchBeginsAtTheOldestRevisionAndNoEarlier(t *testing.T) {
	m := newApplying()
	m.apply("a", "a", "a")
	m.oldest = 2
	_, err := m.hub.Watch(model.WatchOptions{Revision: 1}, nil)
	require.Equal(t, &model.RevisionError{Asked: 1, Bound: 2, Err: model.ErrCompacted}, err)
	require.Nil(t, m.hub.Collect(), "a refused watcher does not count")
	c := m.open(t, model.WatchOptions{Revision: 2})
	m.oldest = 3
	_, _, err = c.Next()
	require.ErrorIs(t, err, model.ErrCompacted)
	c.Close()
	require.Nil(t, m.hub.Collect(), "a closed watcher does not count")
}

func TestABacklogComesInBatchesOfWholeRevisions(t *testing.T) {
	m := newApplying()
	c := m.open(t, model.WatchOptions{Revision: 1})
	m.apply(slices.Repeat([]string{"abc"}, 3000)...)
	batches := 0
	for ; !c.waiting; batches++ {
		require.Less(t, len(c.read().Events), 4100)
	}
	require.Equal(t, model.Revision(3001), c.next)
	require.Less(t, batches, 6)
	require.Zero(t, m.reads)
}

func TestLargeValuesMakeSmallBatches(t *testing.T) {
	m := newApplying()
	m.valueBytes = 400 << 10
	c := m.open(t, model.WatchOptions{Revision: 1})
	m.apply("a", "a", "a", "a")
	require.Len(t, c.read().Events, 3)
}

func TestAWatcherOfTheFutureIsNotWokenBeforeItsRevision(t *testing.T) {
	m := newApplying()
	c := m.open(t, model.WatchOptions{Revision: 2})
	c.read()
	m.apply("a")
	require.True(t, c.waiting)
	m.apply("a")
	require.False(t, c.waiting)
}

func TestKeysThatAreNoLongerWatchedTakeNoRoomInTheWindow(t *testing.T) {
	m := newApplying()
	m.hub.LimitWindow(1000)
	c := m.open(t, model.WatchOptions{Prefix: []byte("a"), Revision: 1})
	m.open(t, model.WatchOptions{Prefix: []byte("b"), Revision: 1}).Close()
	m.apply("a")
	m.apply(slices.Repeat([]string{"b"}, 50)...)
	c.read()
	require.Zero(t, m.reads)
}

func TestTheWindowIsBounded(t *testing.T) {
	m := newApplying()
	m.hub.LimitWindow(1000)
	slow, fast := m.open(t, model.WatchOptions{Revision: 1}), m.open(t, model.WatchOptions{Revision: 1})
	for range 50 {
		m.apply("a")
		fast.read()
	}
	require.Zero(t, m.reads)
	slow.read()
	require.Equal(t, 1, m.reads)
}

// failingPrevious is a history that can't read previous items while err is set.
type failingPrevious struct {
	*past
	err error
}

func (h *failingPrevious) Previous(events []model.Event, _ func(*model.Item) bool) error {
	for i := range events {
		events[i].Previous = &model.Item{}
	}
	return h.err
}

func TestPreviousItemsGoToWatchersThatAskOnly(t *testing.T) {
	m := newApplying()
	history := &failingPrevious{&m.past, errors.New("unreadable")}
	m.hub = watch.NewHub(history)
	asks := m.open(t, model.WatchOptions{Revision: 1, Previous: true})
	plain := m.open(t, model.WatchOptions{Revision: 1})
	m.apply("a")
	_, _, err := asks.Next()
	require.ErrorIs(t, err, history.err)
	asks.check()
	history.err = nil
	batch, _, err := asks.Next()
	require.NoError(t, err)
	require.NotNil(t, batch.Events[0].Previous)
	require.Nil(t, plain.read().Events[0].Previous)
}
