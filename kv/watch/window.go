package watch

import (
	"bytes"
	"slices"
	"sort"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// windowBytes limits the size of the window. eventBytes is the overhead of an event, in
	// addition to its key and value.
	windowBytes = 16 << 20
	eventBytes  = 128
	// heldBytes is how many bytes of dropped events the window may hold for each of its events.
	heldBytes = 4 << 10
)

// window holds the newest changes to watched keys, in order. Events are never modified once added,
// so they may be read while more are appended.
type window struct {
	events []model.Event
	// bytes is the size of the events. trim reduces it to the limit, maxBytes.
	bytes, maxBytes int
	// dropped is how many events were dropped from the front since the array was allocated, and
	// droppedBytes their size.
	dropped, droppedBytes int
	// Changes at or below the revision floor may be missing.
	floor model.Revision
}

// add appends a copy of an event.
func (w *window) add(e *model.Event) {
	owned := *e
	owned.Item.Key, owned.Item.Value = bytes.Clone(e.Item.Key), bytes.Clone(e.Item.Value)
	w.events = append(w.events, owned)
	w.bytes += cost(e)
}

// trim drops the oldest revisions until the rest is within the bound.
func (w *window) trim() {
	n := 0
	for n < len(w.events) && (w.bytes > w.maxBytes || w.events[n].Item.ModRevision == w.floor) {
		w.bytes -= cost(&w.events[n])
		w.droppedBytes += cost(&w.events[n])
		w.floor = w.events[n].Item.ModRevision
		n++
	}
	w.events, w.dropped = w.events[n:], w.dropped+n
	// The array would hold the dropped events until it is full. They can't be cleared, because of readers.
	if w.dropped > len(w.events) || w.droppedBytes > heldBytes*len(w.events) {
		w.events, w.dropped, w.droppedBytes = slices.Clone(w.events), 0, 0
	}
}

// reset drops all events. The window is complete again for changes after revision.
func (w *window) reset(revision model.Revision) { *w = window{floor: revision, maxBytes: w.maxBytes} }

// from returns the events at or above a revision.
func (w *window) from(revision model.Revision) []model.Event {
	i := sort.Search(len(w.events), func(i int) bool { return w.events[i].Item.ModRevision >= revision })
	return w.events[i:]
}

func cost(e *model.Event) int { return eventBytes + len(e.Item.Key) + len(e.Item.Value) }
