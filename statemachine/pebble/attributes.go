package pebble

import (
	"bytes"
	"cmp"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

var _ statemachine.AttributeEngine = (*Engine)(nil)

// attributeOptions returns the options that limit an iterator to the attributes.
func (ns namespace) attributeOptions() *pebble.IterOptions {
	return &pebble.IterOptions{LowerBound: ns.table(tableAttributes), UpperBound: ns.table(tableAttributes + 1)}
}

// attributeAt returns the attribute at the iterator's position. It refers to the iterator's memory.
func (ns namespace) attributeAt(iter *pebble.Iterator) (statemachine.Attribute, error) {
	key := iter.Key()
	value, err := iter.ValueAndErr()
	return statemachine.Attribute{Key: key[len(ns)+1 : len(key)-1], Value: value}, err
}

// SetAttribute sets or removes an attribute when the batch commits; see
// statemachine.AttributeBatch.
func (b *batch) SetAttribute(key, value []byte) error {
	if b.err != nil {
		return b.err
	}
	if value != nil {
		b.engine.hasAttributes.Store(true)
	}
	return b.setUnversioned(heldAttributes, key, value)
}

// Attributes calls fn for each attribute (unversioned record); see [statemachine.AttributeEngine].
// It passes the held commits to Pebble first, and may block on disk I/O.
func (e *Engine) Attributes(fn func(statemachine.Attribute) bool) error {
	if err := e.enter(); err != nil {
		return err
	}
	defer e.store.leave()
	if err := e.foldUpTo(allCommits, e.store.health.closing); err != nil {
		return err
	}
	iter, err := e.store.db.NewIter(e.ns.attributeOptions())
	if err != nil {
		return e.store.health.check(err)
	}
	more := true
	for ok := iter.First(); ok && more && err == nil; ok = more && iter.Next() {
		var a statemachine.Attribute
		if a, err = e.ns.attributeAt(iter); err == nil {
			more = fn(a)
		}
	}
	if closeErr := iter.Close(); err == nil {
		err = closeErr
	}
	return e.store.health.check(err)
}

// NextAttribute returns the next attribute of a snapshot; see image.AttributeCursor.
func (c *cursor) NextAttribute() (statemachine.Attribute, error) {
	if err := c.enter(); err != nil {
		return statemachine.Attribute{}, err
	}
	defer c.leave()
	if err := c.awaitFold(); err != nil {
		return statemachine.Attribute{}, err
	}
	a, err := c.nextAttribute()
	return a, c.check(err)
}

func (c *cursor) nextAttribute() (a statemachine.Attribute, err error) {
	if c.attributes == nil {
		return a, errCursorEnd
	}
	if !c.inAttributes {
		if err := c.closeIter(); err != nil {
			return a, err
		}
		c.inAttributes, c.from, c.read = true, c.engine.ns.table(tableAttributes), 0
	}
	if c.iter == nil || c.read >= cursorBytes {
		if err := c.closeIter(); err != nil {
			return a, err
		}
		opts := c.engine.ns.attributeOptions()
		opts.LowerBound, c.read = bytes.Clone(c.from), 0
		if c.iter, err = c.engine.held.iterate(c.attributes, opts); err != nil {
			return a, err
		}
		c.iter.First()
	} else {
		c.iter.Next()
	}
	if !c.iter.Valid() {
		if err := c.iter.Error(); err != nil {
			return a, err
		}
		return a, errCursorEnd
	}
	c.from = append(append(c.from[:0], c.iter.Key()...), 0)
	a, err = c.engine.ns.attributeAt(c.iter)
	c.read += len(a.Key) + len(a.Value)
	return a, err
}

// releaseAll releases the Pebble resources that a snapshot holds.
func (c *cursor) releaseAll() error {
	err := c.closeIter()
	if c.attributes != nil {
		err = cmp.Or(err, c.engine.held.closeCut(c.attributes))
		c.attributes = nil
	}
	return err
}
