package watch

import (
	"bytes"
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
	// minGapBytes is the size up to which a gap grows before another begins, which limits their number.
	minGapBytes = 256 << 10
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
	// ownFloor is what floor would be without shed, or a little less. gaps are the events between the two, in order,
	// and gapBytes their size.
	ownFloor model.Revision
	gaps     []gap
	gapBytes int
}

// gap stands for events that were shed, up to the revision last.
type gap struct {
	last  model.Revision
	bytes int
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
	for len(w.gaps) > 0 && w.bytes+w.gapBytes-w.gaps[0].bytes >= w.maxBytes {
		w.ownFloor = w.gaps[0].last
		w.gapBytes -= w.gaps[0].bytes
		w.gaps = w.gaps[1:]
	}
	if w.drop(0, w.maxBytes) > 0 {
		w.ownFloor = w.floor
	}
	// The array would hold the dropped events until it is full. They can't be cleared, because of readers.
	if w.dropped > len(w.events) || w.droppedBytes > heldBytes*len(w.events) {
		w.reallocate()
	}
}

// shed frees the revisions below first, and then the oldest ones until at most keep bytes are left.
func (w *window) shed(first model.Revision, keep int) {
	bytes := w.drop(first, keep)
	if bytes == 0 {
		return
	}
	w.reallocate()
	if n := len(w.gaps); n == 0 || w.gaps[n-1].bytes >= minGapBytes {
		w.gaps = append(w.gaps, gap{})
	}
	newest := &w.gaps[len(w.gaps)-1]
	newest.last = w.floor
	newest.bytes += bytes
	w.gapBytes += bytes
}

// drop removes whole revisions as shed describes, but leaves them in the array. It returns their size.
func (w *window) drop(first model.Revision, keep int) (bytes int) {
	n, before := 0, w.bytes
	for n < len(w.events) {
		if revision := w.events[n].Item.ModRevision; w.bytes <= keep && revision >= first && revision != w.floor {
			break
		}
		w.bytes -= cost(&w.events[n])
		w.droppedBytes += cost(&w.events[n])
		w.floor = w.events[n].Item.ModRevision
		n++
	}
	w.events, w.dropped = w.events[n:], w.dropped+n
	return before - w.bytes
}

// reallocate moves the events to a new array, so that the dropped ones are freed.
func (w *window) reallocate() {
	w.events = append([]model.Event(nil), w.events...)
	w.dropped, w.droppedBytes = 0, 0
}

// reset drops all events. The window is complete again for changes after revision.
func (w *window) reset(revision model.Revision) {
	*w = window{floor: revision, ownFloor: revision, maxBytes: w.maxBytes}
}

// from returns the events at or above a revision.
func (w *window) from(revision model.Revision) []model.Event {
	i := sort.Search(len(w.events), func(i int) bool { return w.events[i].Item.ModRevision >= revision })
	return w.events[i:]
}

func cost(e *model.Event) int { return eventBytes + len(e.Item.Key) + len(e.Item.Value) }
