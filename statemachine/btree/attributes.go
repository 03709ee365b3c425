package btree

import (
	"bytes"
	"encoding/binary"
	"io"
	"sync"

	"github.com/google/btree"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

var _ statemachine.AttributeEngine = (*Engine)(nil)

// attributes holds an engine's attributes in key order. The tree is copy-on-write, so that a
// snapshot can keep an unchanging version of it.
type attributes struct {
	mu   sync.Mutex
	tree *btree.BTreeG[attribute] // guarded by mu
	// bytes is the size of the keys and values. Writing goroutine only.
	bytes uint64
}

// attribute is an item of the tree. high and low are the first 16 bytes of the key, padded with
// zeros. They decide most comparisons, which saves fetching the key from elsewhere in memory.
type attribute struct {
	high, low uint64
	statemachine.Attribute
}

func newAttribute(a statemachine.Attribute) attribute {
	var start [16]byte
	copy(start[:], a.Key)
	return attribute{binary.BigEndian.Uint64(start[:]), binary.BigEndian.Uint64(start[8:]), a}
}

func less(a, b attribute) bool {
	switch {
	case a.high != b.high:
		return a.high < b.high
	case a.low != b.low:
		return a.low < b.low
	}
	return bytes.Compare(a.Key, b.Key) < 0
}

// spareNodes is how many emptied nodes, of 4 KiB each, the tree keeps for reuse. Engine.Memory does not count them.
const spareNodes = 4

func newAttributes() *attributes {
	return &attributes{tree: btree.NewWithFreeListG(32, less, btree.NewFreeListG[attribute](spareNodes))}
}

// commit applies changes and publishes the state that they belong to, atomically with respect to
// the snapshot method.
func (a *attributes) commit(changes []statemachine.Attribute, publish func()) {
	if len(changes) == 0 {
		publish()
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	publish()
	for _, c := range changes {
		var old attribute
		if c.Value == nil {
			old, _ = a.tree.Delete(newAttribute(c))
		} else {
			old, _ = a.tree.ReplaceOrInsert(newAttribute(c))
			a.bytes += uint64(len(c.Key) + len(c.Value))
		}
		a.bytes -= uint64(len(old.Key) + len(old.Value))
	}
}

// clear drops all attributes. Snapshots keep theirs.
func (a *attributes) clear() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.tree.Clear(false)
	a.bytes = 0
}

// snapshot calls pin, and returns the pinned state together with its attributes.
func (a *attributes) snapshot(pin func() pinned) (pinned, *btree.BTreeG[attribute]) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return pin(), a.tree.Clone()
}

// SetAttribute sets or removes an attribute when the batch commits; see
// statemachine.AttributeBatch.
func (b *batch) SetAttribute(key, value []byte) error {
	if err := b.open(); err != nil {
		return err
	}
	b.attributes = append(b.attributes, statemachine.Attribute{Key: key, Value: value})
	return nil
}

// Attributes calls fn for each attribute; see statemachine.AttributeEngine.
func (e *Engine) Attributes(fn func(statemachine.Attribute) bool) error {
	if e.closed.Load() {
		return statemachine.ErrClosed
	}
	if e.broken != nil {
		return e.broken
	}
	e.attributes.tree.Ascend(func(a attribute) bool { return fn(a.Attribute) })
	return nil
}

// attributeSlice is how many attributes of a snapshot are taken from the tree at a time.
const attributeSlice = 256

// NextAttribute returns the next attribute of a snapshot; see image.AttributeCursor.
func (c *cursor) NextAttribute() (statemachine.Attribute, error) {
	if len(c.taken) == 0 {
		c.taken = c.taken[:0]
		c.attributes.AscendGreaterOrEqual(newAttribute(statemachine.Attribute{Key: c.from}), func(a attribute) bool {
			c.taken = append(c.taken, a.Attribute)
			return len(c.taken) < attributeSlice
		})
		if len(c.taken) == 0 {
			return statemachine.Attribute{}, io.EOF
		}
		c.from = append(bytes.Clone(c.taken[len(c.taken)-1].Key), 0)
	}
	a := c.taken[0]
	c.taken = c.taken[1:]
	return a, nil
}
