package enginetest

import (
	"io"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/store/image"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// Model is the in-memory reference engine, which is simple rather than fast. A Model keeps its data
// on a simulated disk, and the data remains after the Model is closed. Crash and Reopen close the
// Model and return a new Model on the same disk. Reads and writes of keys in a closed Model fail
// with [statemachine.ErrClosed].
type Model struct {
	content    *content
	generation uint64
}

// content is what a model holds.
type content struct {
	mu sync.RWMutex
	// Everything is guarded by mu.

	generation uint64 // of the only valid handle
	closed     bool

	keys     []string // sorted; those that have a version
	versions map[string][]statemachine.Event
	// history holds all changes above the compacted revision of boundaries[0], and perhaps some below
	// it, in order.
	history []statemachine.Event
	// boundaries are the batches that a crash may fall back to, oldest first; the first is the durable
	// one, the last the newest.
	boundaries []boundary
	views      map[*modelView]struct{}
	batch      *modelBatch
}

// boundary is the model's state after a batch, apart from its versions.
type boundary struct {
	applied             statemachine.Index
	revision, compacted statemachine.Revision
	// attributes are never changed; nil when there are none.
	attributes *attributeList
}

// NewModel returns an empty model.
func NewModel() *Model {
	return &Model{content: &content{
		versions:   map[string][]statemachine.Event{},
		boundaries: make([]boundary, 1),
		views:      map[*modelView]struct{}{},
	}}
}

// lock locks the content for writing, and returns an error if the handle may no longer be used.
func (m *Model) lock() (*content, error) {
	m.content.mu.Lock()
	return m.content, m.usable()
}

// rlock locks the content for reading, and returns an error if the handle may no longer be used.
func (m *Model) rlock() (*content, error) {
	m.content.mu.RLock()
	return m.content, m.usable()
}

func (m *Model) usable() error {
	if m.generation != m.content.generation || m.content.closed {
		return statemachine.ErrClosed
	}
	return nil
}

func (c *content) newest() boundary { return c.boundaries[len(c.boundaries)-1] }

// Applied returns the index of the last log entry that the committed state includes. It returns 0
// if m is closed.
func (m *Model) Applied() statemachine.Index { return m.newest().applied }

// Revision returns the newest committed revision, or 0 if m is closed.
func (m *Model) Revision() statemachine.Revision { return m.newest().revision }

// Compacted returns the lowest revision that can still be read, or 0 if m is closed.
func (m *Model) Compacted() statemachine.Revision { return m.newest().compacted }

func (m *Model) newest() boundary {
	c, err := m.rlock()
	defer c.mu.RUnlock()
	if err != nil {
		return boundary{}
	}
	return c.newest()
}

// Durable returns a lower bound for what [Model.Applied] would return after [Model.Crash].
func (m *Model) Durable() statemachine.Index {
	c, err := m.rlock()
	defer c.mu.RUnlock()
	if err != nil {
		return 0
	}
	return c.boundaries[0].applied
}

// Flush makes all committed batches durable.
func (m *Model) Flush() error {
	c, err := m.lock()
	defer c.mu.Unlock()
	if err == nil {
		c.settle(len(c.boundaries) - 1)
	}
	return err
}

// Settle simulates a background flush. It makes a random number of committed batches durable,
// oldest first. That number can be zero.
func (m *Model) Settle(rng *rand.Rand) {
	c, err := m.lock()
	defer c.mu.Unlock()
	if err == nil {
		c.settle(rng.IntN(len(c.boundaries)))
	}
}

// Crash simulates a power failure. It discards a random number of the most recently committed
// batches, but never a durable batch. It returns a new Model with the remaining data. The old Model
// and its views and batches become unusable.
func (m *Model) Crash(rng *rand.Rand) *Model {
	c, _ := m.lock()
	defer c.mu.Unlock()
	return c.fallBack(rng.IntN(len(c.boundaries)))
}

// Reopen simulates a clean restart. It makes all committed batches durable, closes m, and returns a
// new Model with the same data.
func (m *Model) Reopen() *Model {
	c, _ := m.lock()
	defer c.mu.Unlock()
	return c.fallBack(len(c.boundaries) - 1)
}

// fallBackTo is Crash to the newest batch with an applied index, if there is one to fall back to.
func (m *Model) fallBackTo(applied statemachine.Index) (*Model, bool) {
	c, _ := m.lock()
	defer c.mu.Unlock()
	for i := len(c.boundaries) - 1; i >= 0; i-- {
		if c.boundaries[i].applied == applied {
			return c.fallBack(i), true
		}
	}
	return nil, false
}

// settle makes the batch of a boundary durable, and drops the data that no crash or view can need.
func (c *content) settle(to int) {
	c.boundaries = slices.Delete(c.boundaries, 0, to)
	c.prune()
}

// fallBack reverts all batches above a boundary and returns the new handle.
func (c *content) fallBack(to int) *Model {
	c.boundaries = []boundary{c.boundaries[to]}
	above := func(ev statemachine.Event) bool { return ev.Item.Mod > c.boundaries[0].revision }
	c.history = slices.DeleteFunc(slices.Clone(c.history), above)
	c.keys = slices.DeleteFunc(c.keys, func(key string) bool {
		c.versions[key] = slices.DeleteFunc(c.versions[key], above)
		return c.dropEmpty(key)
	})
	c.generation++
	c.closed = false
	c.batch = nil
	clear(c.views)
	c.prune()
	return &Model{content: c, generation: c.generation}
}

// dropEmpty forgets a key that has no version left.
func (c *content) dropEmpty(key string) bool {
	if len(c.versions[key]) > 0 {
		return false
	}
	delete(c.versions, key)
	return true
}

// prune drops the versions that compaction hides from every reader, including open views and
// readers after any crash.
func (c *content) prune() {
	floor := c.boundaries[0].compacted
	for v := range c.views {
		floor = min(floor, v.at.compacted)
	}
	gone := 0
	for gone < len(c.history) && c.history[gone].Item.Mod <= floor {
		gone++
	}
	if gone == 0 {
		return
	}
	c.history = slices.Clone(c.history[gone:])
	c.keys = slices.DeleteFunc(c.keys, func(key string) bool {
		versions := c.versions[key]
		first := max(0, newestAt(versions, floor))
		if versions[first].Deleted && versions[first].Item.Mod <= floor {
			first++
		}
		c.versions[key] = slices.Clone(versions[first:])
		return c.dropEmpty(key)
	})
}

// newestAt returns the index of a key's newest version at or below a revision, or -1 if there is none.
func newestAt(versions []statemachine.Event, rev statemachine.Revision) int {
	for i := len(versions) - 1; i >= 0; i-- {
		if versions[i].Item.Mod <= rev {
			return i
		}
	}
	return -1
}

// liveAt returns the item of a key at a revision.
func (c *content) liveAt(key string, rev statemachine.Revision) (statemachine.Item, bool) {
	versions := c.versions[key]
	if i := newestAt(versions, rev); i >= 0 && !versions[i].Deleted {
		return versions[i].Item, true
	}
	return statemachine.Item{}, false
}

// add appends a version.
func (c *content) add(ev statemachine.Event) {
	key := string(ev.Item.Key)
	if c.versions[key] == nil {
		at, _ := slices.BinarySearch(c.keys, key)
		c.keys = slices.Insert(c.keys, at, key)
	}
	c.versions[key] = append(c.versions[key], ev)
}

// Image returns a snapshot as of the last committed batch. The snapshot omits the key versions that
// compaction has removed; see package [image].
func (m *Model) Image() (statemachine.Image, error) {
	c, err := m.rlock()
	defer c.mu.RUnlock()
	if err != nil {
		return nil, err
	}
	return c.imageAt(c.newest()), nil
}

// imageAt returns the snapshot of the state after a batch.
func (c *content) imageAt(at boundary) statemachine.Image {
	all := versionList{attributes: at.attributes.all()}
	for _, key := range c.keys {
		all.versions = append(all.versions, c.versions[key]...)
	}
	return image.New(image.Header{Applied: at.applied, Revision: at.revision, Compacted: at.compacted}, &all)
}

// versionList is a cursor over versions and attributes in memory.
type versionList struct {
	versions   []statemachine.Event
	attributes []statemachine.Attribute
}

func (l *versionList) Next() (statemachine.Event, error) {
	if len(l.versions) == 0 {
		return statemachine.Event{}, io.EOF
	}
	ev := l.versions[0]
	l.versions = l.versions[1:]
	return ev, nil
}

func (l *versionList) Close() error { return nil }

// Restore loads a snapshot into an empty model and makes the restored state durable.
func (m *Model) Restore(src statemachine.ChunkSource) error {
	c, err := m.lock()
	defer c.mu.Unlock()
	if err != nil {
		return err
	}
	if c.newest() != (boundary{}) || c.batch != nil || len(c.keys) > 0 {
		return errNotEmpty
	}
	r, err := image.NewReader(src)
	if err != nil {
		return err
	}
	var attributes *attributeList
	r.OnAttribute(func(a statemachine.Attribute) error {
		attributes = attributes.with([]statemachine.Attribute{
			{Key: slices.Clone(a.Key), Value: append([]byte{}, a.Value...)},
		})
		return nil
	})
	for {
		ev, err := r.Next()
		if err == io.EOF {
			break
		}
		if err != nil {
			c.closed = true
			return err
		}
		ev.Item.Key = slices.Clone(ev.Item.Key)
		ev.Item.Value = slices.Clone(ev.Item.Value)
		c.add(ev)
		c.history = append(c.history, ev)
	}
	slices.SortFunc(c.history, byRevision)
	head := r.Header()
	c.boundaries = []boundary{
		{applied: head.Applied, revision: head.Revision, compacted: head.Compacted, attributes: attributes},
	}
	c.prune()
	return nil
}

// Close closes m but keeps its data. You can still call Reopen or Crash to get a new, open Model.
func (m *Model) Close() error {
	c, err := m.lock()
	defer c.mu.Unlock()
	if err == nil {
		c.closed = true
	}
	return nil
}

// known returns the applied indexes of the batches that a crash may fall back to.
func (m *Model) known() (applied []statemachine.Index) {
	c, _ := m.rlock()
	defer c.mu.RUnlock()
	for _, b := range c.boundaries {
		applied = append(applied, b.applied)
	}
	return applied
}
