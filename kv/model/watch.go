package model

// WatchOptions select the keys to watch and the revision to start at. The zero value watches all
// future changes of all keys. DB.Watch copies Prefix, From and To, so the caller may reuse them
// once Watch has returned.
type WatchOptions struct {
	// Prefix selects the keys that begin with it. Alternatively, From and To select the keys in
	// [From, To), without an upper bound if To is empty.
	Prefix, From, To []byte
	// Revision is the first revision to deliver, and may be in the future. If Revision is 0, the
	// watch starts after the store's current revision. If Revision has been compacted, the watch
	// fails with a *RevisionError that wraps ErrCompacted. The error's Bound is the oldest revision
	// that a watch can start at.
	Revision Revision
	// Previous makes the watch set Event.Previous, the key's item before the change. If the
	// previous items of one revision exceed 64 MiB, the watch delivers all earlier
	// revisions and then fails with an *InvalidError that wraps ErrTooLarge. To get past that
	// revision, start a watch at that revision without Previous.
	Previous bool
	// Progress adds periodic batches without events, so that WatchBatch.Revision advances even if
	// only unwatched keys change. A new watch with nothing to deliver normally gets such a batch at
	// once.
	Progress bool
	// FailIfBehind makes a watch on an embedded store fail with kv.ErrBehind if the local replica
	// stops keeping up with the group. By default the watch waits until the replica catches up. A
	// remote watch ignores FailIfBehind: if its node falls behind, the watch continues at another
	// node.
	FailIfBehind bool
	// Initial makes the watch deliver the keys' current values before any changes. The first batch
	// has one event for each selected key, in key order, and is delivered even if it is empty. That
	// batch is read at a single revision when you start iterating over the watch, and is held in
	// memory as a whole. With Initial, Revision must be 0.
	Initial bool
}

// Event is a change of a key.
type Event struct {
	// Item is the key's item after the change. For a delete, only Key and ModRevision are set.
	Item Item
	// Deleted is true if the key was deleted.
	Deleted bool
	// Previous is the item before the change, if WatchOptions.Previous is set and the key existed.
	Previous *Item
}

// WatchBatch is one delivery of a watch, with changes in revision order. A revision is never split
// across batches. Once a batch reaches 1 MiB, including its Event.Previous items, no further
// revision is added to it. With WatchOptions.Initial, the first batch has no size limit.
type WatchBatch struct {
	// Revision is the watch's progress. This batch and the earlier batches contain all watched
	// changes up to and including this revision.
	Revision Revision
	Events   []Event
}
