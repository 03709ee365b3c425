package model

import "fmt"

// MaxWatchPreviousBytes limits the previous items of one revision in a watch. An item counts as its
// key, its value and ItemOverheadBytes.
const MaxWatchPreviousBytes = 64 << 20

// WatchOptions say which changes are watched, and from when on. The zero value is every key, from
// the call on. A watch copies the slices, so the caller may reuse them when the call has returned.
type WatchOptions struct {
	// Prefix, From and To select keys as in RangeOptions.
	Prefix, From, To []byte
	// Revision is the first one whose changes are wanted; nothing comes before it is reached. 0: those
	// that were not there yet when the call began. One that has been compacted fails with
	// ErrCompacted (*RevisionError), whose Bound is the oldest that a watch can begin with.
	Revision Revision
	// Previous adds to each event the item as it was before. If the previous items of one revision
	// exceed MaxWatchPreviousBytes, the watch delivers all earlier revisions and then fails with
	// ErrTooLarge (*InvalidError). Watch that revision without Previous to get past it.
	Previous bool
	// Progress: there are batches without events, too. The first comes when the watch has caught up,
	// others from time to time where the store has changed elsewhere.
	Progress bool
	// FailIfBehind ends a watch on an embedded store with kv.ErrBehind when its replica stops keeping
	// up with the group. By default the watch waits until the replica catches up. A remote watch
	// ignores it, and always continues at another node.
	FailIfBehind bool
	// Initial begins the watch with the current values. The first batch has one event for each
	// selected key, in key order and at one revision, and is delivered even if it is empty. It is read
	// when the loop begins, and held in memory as a whole. Revision must be 0.
	Initial bool
}

// Bounds gives the keys selected as an interval [from, to). A nil to means no upper bound.
func (o WatchOptions) Bounds() (from, to []byte) { return o.keys().Bounds() }

func (o WatchOptions) keys() RangeOptions {
	return RangeOptions{Prefix: o.Prefix, From: o.From, To: o.To}
}

// Validate says whether the options can be carried out, with an *InvalidError.
func (o WatchOptions) Validate() error {
	if o.Initial && o.Revision != Latest {
		return &InvalidError{Field: "revision", Problem: fmt.Sprintf("expected 0 with Initial, found %d", o.Revision)}
	}
	return o.keys().Validate()
}

// Event is a change of a key.
type Event struct {
	// Item is the key as it is after the change. Of a delete it has Key and ModRevision alone.
	Item Item
	// Deleted: the key was removed.
	Deleted bool
	// Previous is the item as it was before, if WatchOptions.Previous asks for it and the key was
	// there.
	Previous *Item
}

// WatchBatch is what a watch delivers at a time: the changes of one or more revisions, in order. A
// revision is never split. A batch ends with the revision at which it reaches 1 MiB, previous items
// included. The first batch of WatchOptions.Initial has no size limit.
type WatchBatch struct {
	// Revision: with this batch, every change up to it has been delivered.
	Revision Revision
	Events   []Event
}
