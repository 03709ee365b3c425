package btree

import (
	"io"
	"slices"

	"github.com/google/btree"

	"github.com/ledgerkv/ledgerkv/internal/store/image"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// Image returns a snapshot of the last committed state. That state stays in memory until the
// snapshot has been read or closed. Any goroutine may call Image, and one goroutine at a time may
// read the snapshot.
func (e *Engine) Image() (statemachine.Image, error) {
	e.snapshots.Add(1)
	s, attributes := e.attributes.snapshot(e.pin)
	c := &cursor{engine: e, state: s, walk: walk{order: s.contents.order}, attributes: attributes}
	if e.closed.Load() { // after the pin; see Close
		_ = c.Close()
		return nil, statemachine.ErrClosed
	}
	head := image.Header{Applied: s.applied, Revision: s.revision, Compacted: s.epoch.compacted}
	return image.New(head, c), nil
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
		c.state.contents.prefetchHistory(c.keys[:c.fetched], compacted)
	}
	for v := c.state.contents.table.get(c.keys[0]); v != nil; v = c.state.contents.events.older(v) {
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
