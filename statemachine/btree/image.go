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

// Image returns a snapshot of the last committed state. That state stays in memory until the
// snapshot has been read or closed. Any goroutine may call Image, and one goroutine at a time may
// read the snapshot.
func (e *Engine) Image() (statemachine.Image, error) {
	if e.closed.Load() {
		return nil, statemachine.ErrClosed
	}
	e.snapshots.Add(1)
	s, attributes := e.attributes.snapshot(e.pin)
	head := image.Header{Applied: s.applied, Revision: s.revision, Compacted: s.epoch.compacted}
	return image.New(head, &cursor{engine: e, state: s, walk: walk{order: e.order}, attributes: attributes}), nil
}

// cursor walks the versions of a pinned state.
type cursor struct {
	engine  *Engine
	state   pinned
	walk    walk
	keys    [][]byte // the rest of the current slice
	fetched int      // how many of keys were prefetched
	// versions[next:] are collected and not returned yet.
	versions []*version
	next     int
	// unpinned is set once all versions are collected. Engine.snapshots keeps them from being reused.
	unpinned bool
	// held is the cursor's part of Engine.collected.
	held int64

	attributes *btree.BTreeG[attribute]
	// taken are the next attributes, and from is where the ones after them begin.
	taken []statemachine.Attribute
	from  []byte
}

// keysAhead is how many keys a cursor collects for each version that it returns, once its pin keeps
// compacted versions in memory. So the pin ends early, however slowly the snapshot is written.
const keysAhead = 16

func (c *cursor) Next() (statemachine.Event, error) {
	if c.next == len(c.versions) {
		c.versions, c.next = c.versions[:0], 0
	}
	ahead := 0
	if c.engine.state.Load().epoch != c.state.epoch {
		ahead = keysAhead
	}
	for ; !c.unpinned && (ahead > 0 || len(c.versions) == 0); ahead-- {
		c.collectKey()
	}
	if len(c.versions) == 0 {
		return statemachine.Event{}, io.EOF
	}
	v := c.versions[c.next]
	c.versions[c.next] = nil
	c.next++
	c.hold(-versionMemory(v.size()))
	return v.change(), nil
}

// collectKey appends the next key's versions, from the newest at or below the compacted revision up
// to the state's revision. After the last key it releases the pin.
func (c *cursor) collectKey() {
	if len(c.keys) == 0 {
		c.keys = c.walk.next()
	}
	if len(c.keys) == 0 {
		c.unpin()
		return
	}
	compacted, first := c.state.epoch.compacted, len(c.versions)
	if c.fetched == 0 {
		c.fetched = min(len(c.keys), prefetchKeys)
		c.engine.prefetchHistory(c.keys[:c.fetched], compacted)
	}
	for v := c.engine.table.get(c.keys[0]); v != nil; v = c.engine.events.older(v) {
		if v.mod <= c.state.revision {
			c.versions = append(c.versions, v)
			c.hold(versionMemory(v.size()))
		}
		if v.mod <= compacted {
			break
		}
	}
	slices.Reverse(c.versions[first:])
	c.keys, c.fetched = c.keys[1:], c.fetched-1
}

func (c *cursor) hold(bytes int64) {
	c.held += bytes
	c.engine.collected.Add(bytes)
}

func (c *cursor) unpin() {
	if !c.unpinned {
		c.unpinned = true
		c.state.unpin()
	}
}

func (c *cursor) Close() error {
	c.unpin()
	c.hold(-c.held)
	c.engine.snapshots.Add(-1)
	return nil
}

// Restore loads a snapshot into an empty engine. If loading fails, the engine accepts no more
// writes and exposes none of the snapshot's data.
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
		attributes = append(attributes,
			statemachine.Attribute{Key: bytes.Clone(a.Key), Value: append([]byte{}, a.Value...)})
		return nil
	})
	// Readers may search the engine's table, and must not find a version before it has its event.
	keys := &tableLoader{table: e.table}
	changes, err := e.loadVersions(r, keys)
	if err != nil {
		return err
	}
	slices.SortFunc(changes, func(a, b loadedChange) int {
		return cmp.Or(cmp.Compare(a.mod, b.mod), cmp.Compare(a.sub, b.sub))
	})
	for _, c := range changes {
		e.events.push(c.version, c.replaced)
	}
	keys.publish()
	now := &state{
		applied: head.Applied, revision: head.Revision, events: e.events.tail,
		epoch: &epoch{compacted: head.Compacted},
	}
	e.epochs = append(e.epochs, now.epoch)
	e.attributes.commit(attributes, func() { e.state.Store(now) })
	return nil
}

// loadedChange is a version above a snapshot's compacted revision. mod and sub are copied from it, so
// that sorting need not fetch it from memory.
type loadedChange struct {
	version, replaced *version
	mod               statemachine.Revision
	sub               uint32
}

// loadVersions reads a snapshot to its end, and returns the versions that need an event. It adds each
// key to keys and to the order as it arrives: that is several times faster in key order, and
// the work overlaps with the reader's hashing.
func (e *Engine) loadVersions(r *image.Reader, keys *tableLoader) (changes []loadedChange, err error) {
	compacted := r.Header().Compacted
	var last *version // of the current key
	for {
		ev, err := r.Next()
		if last != nil && (err != nil || !bytes.Equal(ev.Item.Key, last.key())) {
			e.order.restored(last)
			keys.add(last)
			last = nil
		}
		if err == io.EOF {
			return changes, nil
		}
		if err != nil {
			return nil, err
		}
		if err := checkSize(ev.Item.Key, ev.Item.Value); err != nil {
			return nil, err
		}
		v := newVersion(&ev.Item, ev.Sub)
		e.bytes += uint64(v.weight())
		e.memory.replace(last, v)
		if v.mod > compacted {
			if len(changes) == cap(changes) { // append would grow it by only a quarter.
				changes = slices.Grow(changes, len(changes))
			}
			changes = append(changes, loadedChange{version: v, replaced: last, mod: v.mod, sub: v.sub})
		}
		last = v
	}
}
