package statemachine

import "errors"

// Revision numbers the states of an engine. An empty engine is at revision 0, and each
// Batch.Advance adds one.
type Revision uint64

// Latest makes Engine.View select the latest revision.
const Latest Revision = 0

// The errors of engines and state machines:
//
//   - ErrCompacted: the requested revision has been compacted.
//   - ErrFutureRevision: the requested revision has not been reached yet.
//   - ErrClosed: the engine or view is closed, or the batch is committed.
//   - ErrFailed: the engine hit an unrecoverable fault, such as an I/O error. Reopen it, or rebuild
//     it from a snapshot and the log.
//   - ErrIncomplete: a [Place] holds only part of a snapshot, because Restore did not finish. Call
//     Factory.Drop to make the Place empty.
//   - ErrNoSpace: the disk is full, or a resource such as file descriptors is exhausted. Nothing is
//     lost. The call can be retried, unless it was Restore or Image.Next.
var (
	ErrCompacted      = errors.New("statemachine: the revision has been compacted")
	ErrFutureRevision = errors.New("statemachine: the revision has not been reached yet")
	ErrClosed         = errors.New("statemachine: closed")
	ErrFailed         = errors.New("statemachine: the engine has failed")
	ErrIncomplete     = errors.New("statemachine: a snapshot was only partly restored, so there is no state")
	ErrNoSpace        = errors.New("statemachine: no space left on device")
)

// ErrDamaged means that a file of an engine or state machine is damaged or missing. If the damage
// stops the engine, the error also matches ErrFailed.
var ErrDamaged = errors.New("statemachine: a file is damaged")

// Item is a key's value at a revision. A key is any byte string, including the empty one, and keys
// are ordered by bytes.Compare. A nil Value is equivalent to an empty Value.
type Item struct {
	Key   []byte
	Value []byte
	// Create is the revision that created the key. Mod is the revision that last changed the key.
	// Version is 1 when the key is created, and each later put adds 1.
	Create  Revision
	Mod     Revision
	Version uint64
	// Lease is the ID of the lease that the key is attached to, or 0 if the key has no lease.
	Lease uint64
}

// Event is a change to one key: a put, or a delete if Deleted is set. For a delete, Item holds only
// Key and Mod.
type Event struct {
	Item Item
	// Sub is the sequence number of the change within its revision, starting at 0. Deleting a key
	// that does not exist produces no Event.
	Sub     uint32
	Deleted bool
}

// Engine is a versioned, ordered map of byte strings. Only one goroutine at a time may write to it,
// through a [Batch] or by calling Restore. Any number of goroutines can read, each through its own
// [View].
type Engine interface {
	// Begin starts a batch. Only one batch may be open at a time.
	Begin() Batch
	// View opens a view at a revision, or at the last committed revision if the argument is
	// [Latest]. A view never sees a partly committed batch. View fails with ErrCompacted or
	// ErrFutureRevision if the revision is not available. Any goroutine may call this method.
	View(Revision) (View, error)
	// Applied returns the applied index, which is the log index passed to Batch.Commit. Revision
	// returns the newest revision, and Compacted returns the lowest revision that can be read. All
	// three methods describe the state after the last committed batch. They are safe for concurrent
	// use. After a crash, Compacted may already be that of a batch that was lost, but at most Revision.
	Applied() Index
	Revision() Revision
	Compacted() Revision
	// Durable returns a lower bound for what Applied would return after a crash and restart. It is
	// safe for concurrent use.
	Durable() Index
	// Flush makes all batches that were committed before the call durable. It does nothing in an
	// in-memory engine.
	Flush() error
	// Image returns a consistent snapshot as of the last committed batch, in the encoding that
	// all engines share. Call Image on the goroutine that writes to the engine. Another
	// goroutine can read the snapshot while writes continue.
	Image() (Image, error)
	// Restore loads a snapshot into an empty engine, and fails if the engine is not empty. It
	// returns ErrNoSpace instead of waiting for disk space. If loading fails, the engine must not
	// be used.
	Restore(ChunkSource) error
	// Close releases the engine's resources. Do not use a batch after its engine is closed. Views
	// and snapshots of a closed engine may be closed, but must not be read.
	Close() error
}

// Batch is a set of writes to an [Engine]. It is committed with an applied index: the index of the
// last log entry that the resulting state includes. The whole batch becomes visible atomically when
// it commits. In an engine on disk, the batch later becomes durable, also atomically.
type Batch interface {
	// Advance starts the next revision and returns it. Call it before Put and Delete. A batch can
	// hold many revisions, typically one per transaction.
	Advance() Revision
	// Get returns a key's item and reports whether the key exists. It sees the uncommitted writes
	// of this batch. The item is valid until the next method call on the batch, and must not be
	// modified.
	Get(key []byte) (Item, bool, error)
	// Put sets a key at the batch's current revision (see Advance) and returns the new item. The
	// engine copies key and value, but the item may refer to the caller's. The caller must not change
	// the same key twice in one revision, whether with Put or Delete.
	Put(key, value []byte, lease uint64) (Item, error)
	// Delete removes a key at the batch's current revision and reports whether the key existed.
	Delete(key []byte) (bool, error)
	// Range calls fn for the existing keys in [from, to) in ascending order, until fn returns
	// false. Range sees the uncommitted writes of this batch. If to is nil, there is no upper
	// bound. fn must not write to the batch.
	Range(from, to []byte, fn func(Item) bool) error
	// Compact makes the revisions below rev unreadable when the batch commits. It returns
	// ErrCompacted if an earlier compaction has already made rev unreadable. It returns
	// ErrFutureRevision if rev is above the batch's current revision. The engine frees the space of
	// compacted revisions gradually. The results of reads do not depend on how much it has freed.
	Compact(rev Revision) error
	// Commit makes the batch visible and records the applied index, which must not be below
	// Engine.Applied. Commit may wait for disk space. After an error the engine must not be used.
	Commit(applied Index) error
}

// RangeOptions select the keys that View.Range visits.
type RangeOptions struct {
	// From and To bound the keys: [From, To). A nil To means no upper bound.
	From, To []byte
	// Reverse selects descending key order.
	Reverse bool
	// KeysOnly leaves Item.Value nil.
	KeysOnly bool
}

// View reads an engine at one revision. A compaction does not affect what an already open view can
// read. The engine therefore cannot free the compacted history until that view is closed. A View is
// not safe for concurrent use.
type View interface {
	// Revision returns the view's revision.
	Revision() Revision
	// Applied returns the value that Engine.Applied had when the view was opened.
	Applied() Index
	// Get returns a key's item and reports whether the key exists. The item is valid until the view
	// is closed and must not be changed.
	Get(key []byte) (Item, bool, error)
	// Range calls fn for the keys that exist at the view's revision, until fn returns false. opts
	// selects the range of keys and their order. An item is valid only until fn returns.
	Range(opts RangeOptions, fn func(Item) bool) error
	// Events calls fn for every change with a revision in the closed interval [from, Revision()],
	// until fn returns false. The changes are ordered by revision and then by Event.Sub. Events
	// fails with ErrCompacted if from is at or below the value that Engine.Compacted had when the
	// view was opened. An event is valid only until fn returns.
	Events(from Revision, fn func(Event) bool) error
	// Close releases the view. It is idempotent.
	Close() error
}
