package btree

import (
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// Engine is an in-memory statemachine.Engine, with the concurrency rules of that interface. Its
// methods block only briefly, except that Restore waits for its ChunkSource to supply chunks.
type Engine struct {
	// state is the last committed state. The writing goroutine stores it, and any goroutine may
	// load it.
	state  atomic.Pointer[state]
	closed atomic.Bool
	// snapshots counts the open snapshots. They may refer to compacted versions, so none is reused.
	snapshots atomic.Int64
	// collected is the memory of the versions that those snapshots have yet to return.
	collected atomic.Int64

	// contents is for the writing goroutine. Readers use that of the state which they have pinned.
	*contents

	attributes *attributes

	// epochs are those that may have readers, oldest first; the last is the current one. Writing
	// goroutine only.
	epochs []*epoch
	// batch is the open one, or nil. Writing goroutine only.
	batch *batch
	// bytes is the weight of all versions; see Size. Writing goroutine only.
	bytes uint64
	// memory leaves out the attributes; see Memory. Writing goroutine only.
	memory Memory
	// dropped is the memory of the versions that were reclaimed while snapshots held any. Writing goroutine only.
	dropped int64
	// reuse: see ReuseMemory. Writing goroutine only.
	reuse bool
	// broken is the error of a failed Restore. Writing goroutine only.
	broken error
}

// contents holds all versions of all keys. An engine has the same one until it is closed.
type contents struct {
	table  *table
	order  *order
	events *events
}

func newContents() *contents {
	return &contents{table: newTable(), order: newOrder(), events: &events{}}
}

// New returns an empty engine.
func New() *Engine {
	first := &epoch{}
	e := &Engine{contents: newContents(), attributes: newAttributes(), epochs: []*epoch{first}}
	e.state.Store(&state{contents: e.contents, epoch: first})
	return e
}

// ReuseMemory makes this engine recycle the memory that compaction frees, which reduces garbage
// collection. Any engine of this package can then use that memory for new versions of keys. The key
// and value slices of a returned [statemachine.Item] may therefore be overwritten later. The
// methods of [statemachine.View] and [statemachine.Batch] say how long you may use those slices.
// Also, the item that Batch.Put returns is valid only until the next call of a method of the batch.
// Call ReuseMemory from the goroutine that writes to the engine.
func (e *Engine) ReuseMemory() { e.reuse = true }

// Begin starts a batch. It panics if a batch is already open.
func (e *Engine) Begin() statemachine.Batch {
	if e.closed.Load() {
		return &batch{engine: e} // every use of it returns ErrClosed
	}
	if e.batch != nil {
		panic("btree: Begin while a batch is open")
	}
	s := e.state.Load()
	e.batch = &batch{engine: e, revision: s.revision, compacted: s.epoch.compacted}
	return e.batch
}

// View opens a read-only view of the keys at revision rev; see [statemachine.Engine]. View takes no
// lock.
func (e *Engine) View(rev statemachine.Revision) (statemachine.View, error) {
	s, rev, err := e.pinAt(rev)
	if err != nil {
		return nil, err
	}
	return &view{engine: e, pinned: s, revision: rev}, nil
}

// Lookup is the result of Engine.GetIf.
type Lookup struct {
	Item  statemachine.Item
	Found bool
	// Revision is the revision that was read. Applied is the index of the last log entry that the
	// engine had applied at the time of the read.
	Revision statemachine.Revision
	Applied  statemachine.Index
}

// GetIf reads one key at a revision and stores the result in *found, without the cost of opening a
// view. It returns the same errors as View. The key and value are copied into buf if its capacity
// suffices, and otherwise into new memory. GetIf is safe for concurrent use.
//
// Before it copies a key and its value, GetIf calls admit with their combined size in bytes. If admit
// returns false, the key is reported as not found. A nil admit accepts any size.
func (e *Engine) GetIf(buf, key []byte, rev statemachine.Revision, found *Lookup, admit func(bytes int) bool) error {
	s, rev, err := e.pinAt(rev)
	if err != nil {
		return err
	}
	*found = Lookup{Revision: rev, Applied: s.applied}
	if v := s.contents.at(key, rev); v != nil && (admit == nil || admit(len(v.data()))) {
		found.Item, found.Found = v.itemIn(append(buf[:0], v.data()...)), true
	}
	s.unpin()
	return nil
}

// Applied returns the log index that was recorded by the last committed batch or by Restore.
func (e *Engine) Applied() statemachine.Index { return e.state.Load().applied }

// Revision returns the newest revision.
func (e *Engine) Revision() statemachine.Revision { return e.state.Load().revision }

// Compacted returns the lowest revision that can be read.
func (e *Engine) Compacted() statemachine.Revision { return e.state.Load().epoch.compacted }

// Durable returns 0, because nothing in memory survives a crash.
func (e *Engine) Durable() statemachine.Index { return 0 }

// Flush does nothing.
func (e *Engine) Flush() error { return nil }

// Close closes the engine. The garbage collector frees the engine's memory once its views and
// snapshots are gone, even if the engine is still referred to. Close must not overlap with a write.
// It is idempotent.
func (e *Engine) Close() error {
	// closed is set first, and readers check it after they have pinned a state. So none reads the empty contents.
	if e.closed.Swap(true) {
		return nil
	}
	e.contents = newContents()
	last := *e.state.Load()
	last.contents = e.contents
	e.state.Store(&last)
	e.attributes.clear()
	return nil
}

// link makes v the newest version of its key. at and was are the key's slot and newest version in
// the table. Writing goroutine only.
func (e *Engine) link(at *slot, was, v *version) {
	e.events.push(v, was)
	e.bytes += uint64(v.weight())
	e.memory.replace(was, v)
	if was != nil {
		at.newest.Store(v)
	} else {
		e.table.add(v)
	}
	e.order.change(was, v)
}

// at returns a key's version at a revision: a put, or nil if the key is not there. REQUIRES: the
// caller pins a state that has the revision.
func (c *contents) at(key []byte, rev statemachine.Revision) *version {
	v := c.table.get(key)
	for v != nil && v.mod > rev {
		v = c.events.older(v)
	}
	if !v.live() {
		return nil
	}
	return v
}
