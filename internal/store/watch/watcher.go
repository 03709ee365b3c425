package watch

import (
	"errors"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// A batch ends with the revision at which it reaches batchEvents or batchBytes. Previous items
// count, too.
const (
	batchEvents = 4096
	batchBytes  = 1 << 20
)

// Watcher is a cursor over the changes to a key range, created by [Hub.Watch]. It is not safe for
// concurrent use.
type Watcher struct {
	hub      *Hub
	wake     func()
	previous bool
	// cannotSkip is set once History.Skip has declined.
	cannotSkip bool

	// The rest is guarded by the hub's mu. subject is nil once the watcher is closed.
	subject *subject
	// slot is its index in the hub's watchers.
	slot int
	// next is the first revision that may have undelivered changes. A watcher is idle if it has
	// none up to the hub's revision, regardless of next. It is then in its subject's idle list, at
	// the index place.
	next  model.Revision
	idle  bool
	place int
}

// Watch returns a [Watcher] for the changes to the keys that opts selects, starting at
// opts.Revision. opts must be valid, and its Revision must not be 0. Watch keeps no reference to
// the slices in opts. It returns a *model.RevisionError if the revision has been compacted, and
// statemachine.ErrClosed if the hub is closed.
//
// The wake callback tells you when to call [Watcher.Next] again. After Next has found no changes,
// wake is called once, as soon as there may be new changes. wake is called by [Hub.Publish] or
// Hub.Close, and must not block. One last call of wake may arrive after [Watcher.Close].
func (h *Hub) Watch(opts model.WatchOptions, wake func()) (*Watcher, error) {
	from, to := kvop.WatchBounds(opts)
	w := &Watcher{hub: h, wake: wake, previous: opts.Previous, next: opts.Revision}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return nil, statemachine.ErrClosed
	}
	if oldest := h.history.Oldest(); opts.Revision < oldest {
		return nil, &model.RevisionError{Asked: opts.Revision, Bound: oldest, Err: model.ErrCompacted}
	}
	w.slot = len(h.watchers)
	h.watchers = append(h.watchers, w)
	if len(h.watchers) == 1 {
		// Every later commit is published, because the machine checks watched after each commit,
		// and the revision is read after watched is set.
		h.watched.Store(true)
		h.revision = h.history.Revision()
		h.window.reset(h.revision)
	}
	w.subject = h.index.get(interval{from, to})
	if w.subject.watchers++; w.subject.watchers == 1 {
		w.subject.since = h.revision + 1
	}
	return w, nil
}

// Next returns the next batch of changes to the watched keys. If there are none yet, ok is false,
// and batch.Revision is the revision up to which all changes have been delivered. Next does not
// wait for changes, but may read older changes from the state machine's [History]. The returned
// keys and values are shared and must not be modified.
//
// Next returns statemachine.ErrClosed once the [Hub] that created the watcher is closed. It returns
// a *model.RevisionError if the next revision to deliver has been compacted. It returns
// model.ErrTooLarge if the Event.Previous items of one revision total more than
// kvlimit.MaxWatchPreviousBytes. Other errors come from the History.
func (w *Watcher) Next() (batch model.WatchBatch, ok bool, err error) {
	for {
		at, err := w.locateNext()
		switch {
		case err != nil || at.caughtUp:
			return model.WatchBatch{Revision: at.revision}, false, err
		case at.recent:
			batch = selectBatch(at.events, w.subject.interval, at.revision)
		default:
			if batch, err = w.readHistory(at); err != nil {
				return model.WatchBatch{}, false, err
			}
		}
		if w.previous {
			if err := addPrevious(w.hub.history, &batch); err != nil {
				return model.WatchBatch{}, false, err
			}
		}
		w.advance(batch.Revision + 1)
		if len(batch.Events) > 0 {
			return batch, true, nil
		}
	}
}

// readHistory reads the next step of the history. If that has none of the watched keys, they change rarely, so it
// also skips to their next change.
func (w *Watcher) readHistory(at cursorState) (model.WatchBatch, error) {
	history, keys := w.hub.history, w.subject.interval
	batch, err := history.Since(at.next, keys.contains)
	if err != nil || len(batch.Events) > 0 || batch.Revision >= at.revision || w.cannotSkip {
		return batch, err
	}
	next, ok, err := history.Skip(batch.Revision+1, keys.from, keys.to)
	if errors.Is(err, model.ErrCompacted) { // The window may still have those changes.
		return batch, nil
	}
	w.cannotSkip = !ok
	return model.WatchBatch{Revision: next - 1}, err
}

// cursorState is the state of the hub at a watcher's cursor.
type cursorState struct {
	next, revision model.Revision
	// caughtUp is set if there are no changes up to revision. recent is set if events has all changes
	// from next up to revision.
	caughtUp, recent bool
	events           []model.Event
}

// locateNext finds where the next changes are. If there are none, it marks the watcher as idle.
func (w *Watcher) locateNext() (cursorState, error) {
	h, s := w.hub, w.subject
	h.mu.Lock()
	defer h.mu.Unlock()
	at := cursorState{next: w.next, revision: h.revision}
	switch {
	case h.closed:
		return at, statemachine.ErrClosed
	case w.idle:
		at.caughtUp = true
	case w.next > h.revision:
		at.caughtUp, w.idle, w.place = true, true, len(s.idle)
		s.idle = append(s.idle, w)
	case w.next >= s.since && w.next > h.window.floor:
		at.recent, at.events = true, h.window.from(w.next)
	}
	return at, nil
}

// selectBatch returns a batch of the events that are in an interval. events must be complete up to the
// revision upTo.
func selectBatch(events []model.Event, of interval, upTo model.Revision) model.WatchBatch {
	batch, bytes := model.WatchBatch{Revision: upTo}, 0
	for i := range events {
		e := &events[i]
		if !of.contains(e.Item.Key) {
			continue
		}
		if n := len(batch.Events); n > 0 && (n >= batchEvents || bytes >= batchBytes) &&
			batch.Events[n-1].Item.ModRevision != e.Item.ModRevision {
			batch.Revision = e.Item.ModRevision - 1
			break
		}
		bytes += cost(e)
		batch.Events = append(batch.Events, *e)
	}
	return batch
}

func (w *Watcher) advance(next model.Revision) {
	w.hub.mu.Lock()
	defer w.hub.mu.Unlock()
	w.next = next
}

// Cursor returns the revision from which to resume the watch. [Watcher.Next] has delivered all of
// the watch's changes before that revision. Use Cursor to continue on a new [Hub], for example
// after a snapshot has replaced the state machine.
func (w *Watcher) Cursor() model.Revision {
	w.hub.mu.Lock()
	defer w.hub.mu.Unlock()
	if w.idle {
		return max(w.next, w.hub.revision+1)
	}
	return w.next
}

// Close ends the watch, and removes the watcher from the [Hub] that created it. Calling Close again
// does nothing.
func (w *Watcher) Close() {
	h, s := w.hub, w.subject
	h.mu.Lock()
	defer h.unlockAndReport(h.window.bytes)
	if s == nil {
		return
	}
	w.subject = nil
	if w.idle {
		last := s.idle[len(s.idle)-1]
		s.idle[w.place], last.place = last, w.place
		s.idle[len(s.idle)-1] = nil
		s.idle = s.idle[:len(s.idle)-1]
	}
	if s.watchers--; s.watchers == 0 {
		h.index.remove(s)
	}
	last := len(h.watchers) - 1
	h.watchers[w.slot] = h.watchers[last]
	h.watchers[w.slot].slot = w.slot
	h.watchers = slices.Delete(h.watchers, last, last+1)
	if len(h.watchers) == 0 {
		h.watched.Store(false)
		h.window.reset(h.revision)
	}
}
