package pebble

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ledgerkv/ledgerkv/internal/store/image"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// cursorBytes is how much a snapshot reads before it opens a new iterator. An iterator pins files
// and memtables, and a snapshot may take minutes to send.
const cursorBytes = 8 << 20

// Image returns a consistent snapshot as of the last committed batch. The snapshot's Next may be
// called on another goroutine while batches are committed. History that is compacted while the
// snapshot is open is not removed until the snapshot is closed. The first Next passes the held commits to
// Pebble. It fails with ErrNoSpace if the disk is full and they don't fit in memory.
func (e *Engine) Image() (statemachine.Image, error) {
	e.writer.Lock()
	defer e.writer.Unlock()
	if err := e.enter(); err != nil {
		return nil, err
	}
	defer e.store.leave()
	if err := e.store.health.err(); err != nil {
		return nil, err
	}
	_, last := e.held.extent()
	c := &cursor{from: bytes.Clone(e.lower), commit: last.commit} // The cursor overwrites from.
	if err := e.attach(&c.reader, c.releaseAll); err != nil {
		return nil, err
	}
	if e.hasAttributes.Load() {
		c.attributes = e.held.openCut(true)
	}
	at := c.state
	return image.New(image.Header{Applied: at.applied, Revision: at.revision, Compacted: at.compacted}, c), nil
}

// cursor walks the versions of an engine in ascending order of key and revision. The table stores a
// key's newest version first, so for a key with several versions the cursor finds the last one and
// iterates backward.
type cursor struct {
	reader
	// commit is the one that Pebble must have before the first read, or 0.
	commit uint64
	from   []byte // where the search for the next key starts
	iter   *pebble.Iterator
	read   int // bytes read by iter
	// atNext means that iter is already at the first version after from, which saves a seek.
	atNext bool

	inKey  bool   // the current key has more versions, which iter reads backward
	prefix []byte // of the current key
	key    []byte // the part of prefix that is the key
	value  []byte

	// attributes holds the attributes of the state, or is nil if there are none. inAttributes is
	// set while iter reads them.
	attributes   *cut
	inAttributes bool
}

// Next returns the next version, or io.EOF.
func (c *cursor) Next() (statemachine.Event, error) {
	if err := c.enter(); err != nil {
		return statemachine.Event{}, err
	}
	defer c.leave()
	if err := c.awaitFold(); err != nil {
		return statemachine.Event{}, err
	}
	ev, err := c.next()
	return ev, c.check(err)
}

// awaitFold passes the snapshot's commits to Pebble. The first read does that, because the writer must not wait for
// it, and because a snapshot that a checkpoint replaces is never read.
func (c *cursor) awaitFold() error {
	if c.commit == 0 {
		return nil
	}
	s := c.engine.store
	if err := s.enter(); err != nil {
		return err
	}
	defer s.leave()
	if err := c.engine.foldUpTo(c.commit, s.health.stopping); err != nil {
		return err
	}
	raise(&c.engine.checkpoints.covered, c.commit)
	c.commit = 0
	return nil
}

// errCursorEnd is the end of a cursor's versions or attributes. It is distinct from io.EOF, which
// Pebble returns for a truncated table.
var errCursorEnd = errors.New("statemachine/pebble: the cursor has ended")

// check converts errCursorEnd to io.EOF, and Pebble's errors to ours.
func (c *cursor) check(err error) error {
	if err == errCursorEnd {
		return io.EOF
	}
	return c.engine.store.health.check(err)
}

func (c *cursor) next() (statemachine.Event, error) {
	if c.inKey {
		if c.iter.Prev() {
			// Passing the versions after the snapshot would make it ever slower while keys are overwritten.
			if prefix, mod := splitVersionKey(c.iter.Key()); bytes.Equal(prefix, c.prefix) && mod <= c.state.revision {
				return c.version()
			}
		}
		if err := c.iter.Error(); err != nil {
			return statemachine.Event{}, err
		}
		c.inKey = false
	}
	if err := c.refresh(); err != nil {
		return statemachine.Event{}, err
	}
	if !c.atNext && !c.iter.SeekGE(c.from) {
		if err := c.iter.Error(); err != nil {
			return statemachine.Event{}, err
		}
		return statemachine.Event{}, errCursorEnd
	}
	return c.firstVersion()
}

// refresh opens a new iterator if there is none, or the current one has been held long enough.
func (c *cursor) refresh() (err error) {
	if c.iter != nil {
		if c.read < cursorBytes {
			return nil
		}
		if err := c.closeIter(); err != nil {
			return err
		}
	}
	c.read = 0
	c.iter, err = c.engine.store.db.NewIter(&pebble.IterOptions{LowerBound: c.engine.lower, UpperBound: c.engine.upper})
	return err
}

// firstVersion returns the oldest version of a key. The iterator must be at its newest version.
func (c *cursor) firstVersion() (statemachine.Event, error) {
	prefix, _ := splitVersionKey(c.iter.Key())
	c.prefix = append(c.prefix[:0], prefix...)
	c.key = c.engine.ns.userKey(c.prefix)
	c.from = appendSuffix(append(c.from[:0], c.prefix...), 0)
	ev, err := c.version()
	if err != nil {
		return ev, err
	}
	// ev is the newest version; if it is not the only one, begin with the oldest instead.
	if c.atNext = c.iter.Next(); c.atNext {
		if prefix, _ := splitVersionKey(c.iter.Key()); bytes.Equal(prefix, c.prefix) {
			c.inKey, c.atNext = true, false
			if !c.iter.SeekLT(c.from) {
				return ev, cmp.Or(c.iter.Error(), errRecord)
			}
			return c.version()
		}
	}
	return ev, c.iter.Error()
}

// version returns the version at the iterator's position, with a copy of the value.
func (c *cursor) version() (statemachine.Event, error) {
	ev, err := versionAt(c.iter, c.key)
	if err != nil {
		return ev, err
	}
	c.value = append(c.value[:0], ev.Item.Value...)
	ev.Item.Value = c.value
	c.read += len(c.iter.Key()) + len(c.value)
	return ev, nil
}

func (c *cursor) closeIter() error {
	if c.iter == nil {
		return nil
	}
	err := c.iter.Close()
	c.iter, c.atNext = nil, false
	return err
}

// Close releases the cursor's resources. It is idempotent.
func (c *cursor) Close() error { return c.close() }

// Restore loads a snapshot into an empty engine and makes the restored state durable. If the
// process exits during Restore, reopening the engine may fail with statemachine.ErrIncomplete. In
// that case, delete the partial state with [Store.Drop]. If Restore returns an error other than
// ErrNotEmpty, close the engine and then call Store.Drop. For an invalid snapshot, Restore returns
// the error of image.NewReader or image.Reader.Next. On a full disk, Restore returns ErrNoSpace
// instead of waiting.
func (e *Engine) Restore(chunks statemachine.ChunkSource) error {
	e.writer.Lock()
	defer e.writer.Unlock()
	if e.used || e.abandoned != nil {
		return fmt.Errorf("%w: group %d, epoch %d", errNotEmpty, e.at.group, e.at.epoch)
	}
	reader, err := image.NewReader(chunks)
	if err != nil {
		return err
	}
	at := state{
		applied: reader.Header().Applied, revision: reader.Header().Revision, compacted: reader.Header().Compacted,
	}
	e.used = true
	r := restore{engine: e, state: at}
	reader.OnAttribute(r.attribute)
	if err := r.run(reader); err != nil {
		return err
	}
	e.held.begin(at)
	e.counts.reset(at.revision)
	e.scope.leaves.close()
	scope := e.store.newScope()
	scope.leaves.begin(at.revision)
	e.mu.Lock()
	e.state, e.swept, e.scope = at, sweepPoint{revision: at.compacted}, scope
	e.mu.Unlock()
	return e.Flush()
}

// restore writes the versions of a snapshot.
//
// Its batches are larger than half a memtable, so Pebble flushes them without inserting them into
// one. The changes have a separate batch, so that the tables of versions don't overlap and
// compactions need not rewrite them.
type restore struct {
	engine          *Engine
	state           state
	writes, changes *pebble.Batch
	scratch         []byte
	key             []byte                // of the last version
	last            statemachine.Revision // of that key that is live, or 0
}

func (r *restore) run(reader *image.Reader) error {
	size := r.engine.store.memTableBytes
	r.writes = r.engine.store.db.NewBatch(pebble.WithMaxRetainedSizeBytes(2 * size))
	r.changes = r.engine.store.db.NewBatch(pebble.WithMaxRetainedSizeBytes(2 * size))
	for {
		ev, err := reader.Next()
		if err == io.EOF {
			break
		}
		if err == nil {
			err = r.write(ev)
		}
		if err != nil {
			return err
		}
	}
	if err := r.commit(r.changes); err != nil {
		return err
	}
	ns := r.engine.ns
	if err := r.writes.Set(ns.table(tableSwept), appendSwept(nil, r.state.compacted), nil); err != nil {
		return err
	}
	if err := r.writes.Set(ns.table(tableMeta), appendState(nil, r.state), nil); err != nil {
		return err
	}
	return r.commit(r.writes)
}

// commit passes a batch to Pebble, and empties it. On a
// full disk it fails instead of waiting: a restore holds up other work, such as the node's startup
// or other groups' snapshots, and it can be started over.
func (r *restore) commit(batch *pebble.Batch) error {
	if batch.Empty() {
		return nil
	}
	defer batch.Reset()
	s := r.engine.store
	if err := s.awaitCapacity(batch.Len(), s.health.failures.Load()); err != nil {
		return err
	}
	if err := r.engine.enter(); err != nil {
		return err
	}
	defer s.leave()
	s.health.waiters.Add(1)
	defer s.health.waiters.Add(-1)
	s.lockFolds()
	defer s.unlockFolds()
	return r.engine.write(batch)
}

// write adds a version. If its revision is not compacted, it also adds a separate block for the
// change, because the snapshot is in key order and the changes of a revision are not adjacent.
func (r *restore) write(ev statemachine.Event) error {
	ns := r.engine.ns
	r.scratch = ns.appendVersionKey(r.scratch[:0], ev.Item.Key, ev.Item.Mod)
	keyBytes := len(r.scratch)
	r.scratch = appendVersionHead(r.scratch, &ev)
	op := r.writes.SetDeferred(keyBytes, len(r.scratch)-keyBytes+len(ev.Item.Value))
	copy(op.Key, r.scratch[:keyBytes])
	copy(op.Value[copy(op.Value, r.scratch[keyBytes:]):], ev.Item.Value)
	_ = op.Finish() // It only fails for batches with an index.
	if !bytes.Equal(ev.Item.Key, r.key) || r.last == 0 {
		r.key, r.last = append(r.key[:0], ev.Item.Key...), 0
	}
	if ev.Item.Mod > r.state.compacted {
		var block blockBuilder
		block.add(change{key: r.key, rev: ev.Item.Mod, sub: ev.Sub, replaced: r.last, deleted: ev.Deleted})
		r.scratch = block.appendTo(r.scratch[:0])
		if err := r.changes.Set(ns.blockKey(ev.Item.Mod, ev.Sub), r.scratch, nil); err != nil {
			return err
		}
	}
	r.last = ev.Item.Mod
	if ev.Deleted {
		r.last = 0
	}
	return r.next()
}

// attribute writes an attribute.
func (r *restore) attribute(a statemachine.Attribute) error {
	r.engine.hasAttributes.Store(true)
	r.scratch = r.engine.ns.appendUnversionedKey(r.scratch[:0], heldAttributes, a.Key)
	if err := r.writes.Set(r.scratch, a.Value, nil); err != nil {
		return err
	}
	return r.next()
}

// next commits the batches that are full.
func (r *restore) next() error {
	for _, batch := range []*pebble.Batch{r.writes, r.changes} {
		if batch.Len() >= r.engine.store.memTableBytes/2 {
			if err := r.commit(batch); err != nil {
				return err
			}
		}
	}
	return nil
}
