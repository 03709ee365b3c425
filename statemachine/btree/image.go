package btree

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/google/btree"

	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/image"
)

// errNotEmpty: Restore was called on an engine that has been written to.
var errNotEmpty = errors.New("btree: expected an empty engine to restore into")

// Image gives a snapshot of the last committed state. It holds back space until it is closed, and
// takes a lock for a slice of keys at a time. Any goroutine may call it, and any one goroutine at a
// time read the image.
func (e *Engine) Image() (statemachine.Image, error) {
	if e.closed.Load() {
		return nil, statemachine.ErrClosed
	}
	s, attributes := e.attributes.snapshot(e.pin)
	head := image.Header{Applied: s.applied, Revision: s.revision, Compacted: s.epoch.compacted}
	return image.New(head, &cursor{engine: e, state: s, walk: walk{order: e.order}, attributes: attributes}), nil
}

// cursor walks the versions of a pinned state.
type cursor struct {
	engine  *Engine
	state   pinned
	walk    walk
	keys    [][]byte // the rest of the slice at hand
	fetched int      // how many of keys were prefetched
	// versions are what is left of the current key's versions, the oldest last.
	versions []*version

	attributes *btree.BTreeG[attribute]
	// taken are the next attributes, and from is where those behind them begin.
	taken []statemachine.Attribute
	from  []byte
}

func (c *cursor) Next() (statemachine.Event, error) {
	for len(c.versions) == 0 {
		if len(c.keys) == 0 {
			c.keys = c.walk.next()
		}
		if len(c.keys) == 0 {
			return statemachine.Event{}, io.EOF
		}
		if c.fetched == 0 {
			c.fetched = min(len(c.keys), prefetchKeys)
			c.engine.prefetchHistory(c.keys[:c.fetched], c.state.epoch.compacted)
		}
		c.collect(c.keys[0])
		c.keys, c.fetched = c.keys[1:], c.fetched-1
	}
	last := len(c.versions) - 1
	v := c.versions[last]
	c.versions = c.versions[:last]
	return v.change(), nil
}

// collect gathers the versions of a key from the newest down to the newest at or below the
// compacted revision. Those that are above the state's revision are left out by package image.
func (c *cursor) collect(key []byte) {
	c.versions = c.versions[:0]
	for v := c.engine.table.get(key); v != nil; v = c.engine.events.older(v) {
		c.versions = append(c.versions, v)
		if v.mod <= c.state.epoch.compacted {
			return
		}
	}
}

func (c *cursor) Close() error {
	c.state.unpin()
	return nil
}

// Restore fills an empty engine from an image. After an error nothing can be written to the engine,
// and nothing of the snapshot can be read from it.
func (e *Engine) Restore(src statemachine.ChunkSource) error {
	if e.closed.Load() {
		return statemachine.ErrClosed
	}
	if s := e.state.Load(); s.revision != 0 || s.applied != 0 || e.batch != nil || e.broken != nil {
		return errNotEmpty
	}
	if err := e.restore(src); err != nil {
		e.broken = fmt.Errorf("btree: restore: %w", err)
		return e.broken
	}
	return nil
}

func (e *Engine) restore(src statemachine.ChunkSource) error {
	r, err := image.NewReader(src)
	if err != nil {
		return err
	}
	head := r.Header()
	var attributes []statemachine.Attribute
	r.OnAttribute(func(a statemachine.Attribute) error {
		attributes = append(attributes, statemachine.Attribute{Key: bytes.Clone(a.Key), Value: append([]byte{}, a.Value...)})
		return nil
	})
	var changes []*version
	for {
		ev, err := r.Next()
		if err == io.EOF {
			break
		}
		if err != nil {
			return err
		}
		if err := checkSize(ev.Item.Key, ev.Item.Value); err != nil {
			return err
		}
		if v := newVersion(&ev.Item, ev.Sub); v.mod > head.Compacted {
			changes = append(changes, v)
		} else {
			e.add(v) // the reader lets a key have one such version
		}
	}
	slices.SortFunc(changes, func(a, b *version) int {
		return cmp.Or(cmp.Compare(a.mod, b.mod), cmp.Compare(a.sub, b.sub))
	})
	for _, v := range changes {
		at, was := e.table.find(v.key())
		e.link(at, was, v)
	}
	now := &state{applied: head.Applied, revision: head.Revision, events: e.events.tail, epoch: &epoch{compacted: head.Compacted}}
	e.epochs = append(e.epochs, now.epoch)
	e.attributes.commit(attributes, func() { e.state.Store(now) })
	return nil
}
