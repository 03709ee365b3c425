package watch

import (
	"math"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// History provides the past changes of the state machine that publishes to a [Hub]. It must be safe
// for concurrent use.
type History interface {
	// Revision returns the state machine's latest revision. A revision must be readable from the
	// History before it is passed to Hub.Publish.
	Revision() model.Revision
	// Oldest returns the first revision whose changes are still available.
	Oldest() model.Revision
	// Since returns the changes of one or more whole revisions, starting at the revision given by the
	// argument "since". It omits the keys for which wanted returns false. The starting revision must
	// not be above the state machine's latest revision. Since returns a *model.RevisionError if that
	// revision has been compacted.
	Since(since model.Revision, wanted func(key []byte) bool) (model.WatchBatch, error)
	// Skip returns a revision, from since on, below which the keys in [from, to) have no changes from since on. It
	// is at most 1 above the latest revision. If ok is false, asking again for these keys is not worth its cost.
	// Skip returns the same errors as Since.
	Skip(since model.Revision, from, to []byte) (next model.Revision, ok bool, err error)
	// Previous sets the Previous field of each event whose key existed before the change. The events are those of one
	// revision. It passes each item to more, and stops if that returns false. It returns the same errors as Since.
	Previous(events []model.Event, more func(*model.Item) bool) error
}

// Hub delivers the changes of a state machine to its watchers.
type Hub struct {
	history History
	// watched is set while there are watchers. The machine then collects its changes.
	watched atomic.Bool
	// changes is the buffer that Collect returns. It belongs to the state machine's goroutine.
	changes Changes

	mu     sync.Mutex
	closed bool
	// revision is the one up to which changes were published.
	revision model.Revision
	index    index
	watchers []*Watcher
	window   window
	// addToPool is nil unless the window is shared; see sharedWindow.
	addToPool func(bytes int64)
}

// NewHub returns a [Hub] to which one state machine publishes its changes. The hub's watchers read
// older changes from history, which must belong to the same state machine.
func NewHub(history History) *Hub {
	return &Hub{history: history, window: window{maxBytes: windowBytes}}
}

// LimitWindow lowers the memory for the newest changes, by default 16 MiB, to the given number of
// bytes. Watchers read the changes that don't fit from the [History].
//
// LimitWindow is exported for LedgerKV's own packages. Applications don't need it.
func (h *Hub) LimitWindow(bytes int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.window.maxBytes = min(max(bytes, 0), windowBytes)
}

// Changes collects a state machine's changes until they are passed to Hub.Publish.
type Changes struct{ events []model.Event }

// keptChanges is the largest buffer, in events, that a hub keeps between batches. Larger ones go to spareChanges, so
// that a store that was busy once does not hold one for good.
const keptChanges = 64

var spareChanges sync.Pool // of *[]model.Event

func (c *Changes) add(e model.Event) {
	if c.events == nil {
		if spare, ok := spareChanges.Get().(*[]model.Event); ok {
			c.events = *spare
		}
	}
	c.events = append(c.events, e)
}

func (c *Changes) reset() {
	clear(c.events)
	c.events = c.events[:0]
	if cap(c.events) > keptChanges {
		spareChanges.Put(new(c.events))
		c.events = nil
	}
}

// Put records that a key was set. key and value must not be modified until [Hub.Publish] returns.
// Put does nothing if the receiver is nil.
func (c *Changes) Put(key, value []byte, item statemachine.Item) {
	if c != nil {
		c.add(model.Event{Item: model.Item{
			Key: key, Value: value, Version: item.Version, Lease: model.LeaseID(item.Lease),
			CreateRevision: model.Revision(item.Create), ModRevision: model.Revision(item.Mod),
		}})
	}
}

// Delete records that a key was deleted. key must not be modified until [Hub.Publish] returns.
// Delete does nothing if the receiver is nil.
func (c *Changes) Delete(key []byte, revision statemachine.Revision) {
	if c != nil {
		c.add(model.Event{Item: model.Item{Key: key, ModRevision: model.Revision(revision)}, Deleted: true})
	}
}

// Collect returns the buffer in which the state machine records its changes for the next call of
// [Hub.Publish]. It returns nil if the hub has no watchers.
func (h *Hub) Collect() *Changes {
	if !h.watched.Load() {
		return nil
	}
	return &h.changes
}

// Publish makes the state machine's new changes, up to the given revision, available to the
// watchers. For each batch of changes, the state machine first calls [Hub.Collect]. It then makes
// the changes, and records them in Collect's result. Once the changes can be read from its
// [History], the state machine passes that result to Publish. It must call Publish even if Collect
// returned nil.
func (h *Hub) Publish(changes *Changes, revision statemachine.Revision) {
	if changes == nil && !h.watched.Load() {
		return
	}
	var told []*Watcher
	h.mu.Lock()
	before := h.window.bytes
	if to := model.Revision(revision); to > h.revision && !h.closed {
		if changes == nil {
			told = h.skip(to)
		} else {
			told = h.distribute(changes.events)
		}
		h.revision = to
	}
	h.unlockAndReport(before)
	if changes != nil {
		changes.reset()
	}
	for _, w := range told {
		w.wake()
	}
}

// distribute adds the events on watched keys to the window, and returns the watchers to notify.
// REQUIRES: mu.
func (h *Hub) distribute(events []model.Event) (told []*Watcher) {
	for i := range events {
		e, concerned := &events[i], false
		h.index.visit(e.Item.Key, func(s *subject) {
			concerned = true
			told = s.wakeIdle(e.Item.ModRevision, e.Item.ModRevision, told)
		})
		if concerned {
			h.window.add(e)
		}
	}
	h.window.trim()
	return told
}

// skip advances to a revision whose changes were not collected, so watchers read them from the
// history. It returns the watchers to notify. REQUIRES: mu.
func (h *Hub) skip(to model.Revision) (told []*Watcher) {
	h.window.reset(to)
	h.index.each(func(s *subject) { told = s.wakeIdle(h.revision+1, to, told) })
	return told
}

// wakeIdle activates the idle watchers that a change in the revisions [first, last] may affect, and
// appends them to told.
func (s *subject) wakeIdle(first, last model.Revision, told []*Watcher) []*Watcher {
	future := s.idle[:0]
	for _, w := range s.idle {
		if last < w.next {
			w.place = len(future)
			future = append(future, w)
			continue
		}
		w.idle, w.next = false, max(w.next, first)
		told = append(told, w)
	}
	clear(s.idle[len(future):])
	s.idle = future
	return told
}

// Close wakes the hub's waiting watchers, and makes [Watcher.Next] return statemachine.ErrClosed.
// Call it before the state machine is closed, for example when a snapshot replaces the machine.
// Calling Close again does nothing.
func (h *Hub) Close() {
	var told []*Watcher
	h.mu.Lock()
	before := h.window.bytes
	if !h.closed {
		h.closed = true
		h.window.reset(h.revision)
		h.index.each(func(s *subject) { told = s.wakeIdle(h.revision+1, math.MaxUint64, told) })
	}
	h.unlockAndReport(before)
	for _, w := range told {
		w.wake()
	}
}
