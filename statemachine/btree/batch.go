package btree

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/base/logging"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

const (
	// A commit frees at most reclaimBase versions, plus reclaimPerWrite for each version that it
	// wrote. That is enough to outpace any writer, and little enough to bound the pause.
	reclaimBase     = 128
	reclaimPerWrite = 4
)

// errNoRevision is returned for a write before the batch's first Advance.
var errNoRevision = errors.New("btree: expected Advance before the first Put or Delete of a batch")

// batch writes straight into the table, at revisions that no reader looks at yet.
type batch struct {
	engine    *Engine
	revision  statemachine.Revision
	compacted statemachine.Revision
	sub       uint32 // of the next change
	advanced  bool
	writes    int
	// attributes are the attributes that the batch has set, in order. A nil value removes one.
	attributes []statemachine.Attribute
}

func (b *batch) Advance() statemachine.Revision {
	b.AdvanceTo(b.revision + 1)
	return b.revision
}

// AdvanceTo implements statemachine.SkippingBatch.
func (b *batch) AdvanceTo(rev statemachine.Revision) { b.revision, b.sub, b.advanced = rev, 0, true }

// open returns an error if the batch may no longer be used.
func (b *batch) open() error {
	if b.engine.batch != b || b.engine.closed.Load() {
		return statemachine.ErrClosed
	}
	return b.engine.broken
}

func (b *batch) writable() error {
	if err := b.open(); err != nil {
		return err
	}
	if !b.advanced {
		return errNoRevision
	}
	return nil
}

func (b *batch) Get(key []byte) (statemachine.Item, bool, error) {
	if err := b.open(); err != nil {
		return statemachine.Item{}, false, err
	}
	if v := b.engine.table.get(key); v.live() {
		return v.item(), true, nil
	}
	return statemachine.Item{}, false, nil
}

func (b *batch) Put(key, value []byte, lease uint64) (statemachine.Item, error) {
	if err := b.writable(); err != nil {
		return statemachine.Item{}, err
	}
	if err := checkSize(key, value); err != nil {
		return statemachine.Item{}, err
	}
	at, was := b.engine.table.find(key)
	to := statemachine.Item{Key: key, Value: value, Create: b.revision, Version: 1, Lease: lease}
	if was.live() {
		to.Create, to.Version = was.create, was.count+1
	}
	v, err := b.change(at, was, &to)
	if err != nil {
		return statemachine.Item{}, err
	}
	return v.item(), nil
}

func (b *batch) Delete(key []byte) (bool, error) {
	if err := b.writable(); err != nil {
		return false, err
	}
	at, was := b.engine.table.find(key)
	if !was.live() {
		return false, nil
	}
	_, err := b.change(at, was, &statemachine.Item{Key: key})
	return true, err
}

// change adds a new version of a key at the batch's revision. at and was are the key's slot and
// newest version in the table.
func (b *batch) change(at *slot, was *version, to *statemachine.Item) (*version, error) {
	if was != nil && was.mod == b.revision {
		return nil, fmt.Errorf("btree: key %q is changed twice in revision %d, expected once",
			logging.ShortKey(was.key()), b.revision)
	}
	to.Mod = b.revision
	v := newVersion(to, b.sub)
	b.engine.link(at, was, v)
	b.sub++
	b.writes++
	return v, nil
}

// Range needs no lock: only the goroutine that calls it changes the tree, and fn must not.
func (b *batch) Range(from, to []byte, fn func(statemachine.Item) bool) error {
	if err := b.open(); err != nil {
		return err
	}
	b.engine.order.live.Ascend(from, func(key []byte, _ struct{}) bool {
		if to != nil && bytes.Compare(key, to) >= 0 {
			return false
		}
		return fn(b.engine.table.get(key).item())
	})
	return nil
}

// Descend is Range in descending order.
func (b *batch) Descend(from, to []byte, fn func(statemachine.Item) bool) error {
	if err := b.open(); err != nil {
		return err
	}
	b.engine.order.live.Descend(to, func(key []byte, _ struct{}) bool {
		return bytes.Compare(key, from) >= 0 && fn(b.engine.table.get(key).item())
	})
	return nil
}

func (b *batch) Compact(rev statemachine.Revision) error {
	if err := b.open(); err != nil {
		return err
	}
	if rev < b.compacted {
		return fmt.Errorf("btree: compact at %d below %d: %w", rev, b.compacted, statemachine.ErrCompacted)
	}
	if rev > b.revision {
		return fmt.Errorf("btree: compact at %d above %d: %w", rev, b.revision, statemachine.ErrFutureRevision)
	}
	b.compacted = rev
	return nil
}

func (b *batch) Commit(applied statemachine.Index) error {
	if err := b.open(); err != nil {
		return err
	}
	e := b.engine
	was := e.state.Load()
	if applied < was.applied {
		return fmt.Errorf("btree: commit at applied index %d, expected at least %d", applied, was.applied)
	}
	now := &state{contents: e.contents, applied: applied, revision: b.revision, events: e.events.tail, epoch: was.epoch}
	if b.compacted != was.epoch.compacted {
		now.epoch = &epoch{compacted: b.compacted}
		e.epochs = append(e.epochs, now.epoch)
	}
	e.attributes.commit(b.attributes, func() { e.state.Store(now) })
	e.batch = nil
	e.reclaim(reclaimBase+reclaimPerWrite*b.writes, e.reuse)
	return nil
}
