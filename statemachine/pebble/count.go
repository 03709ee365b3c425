package pebble

import (
	"bytes"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// One part of a count ends after countSteps reads of at most spanKeys keys, or after countBytes of keys and values.
const (
	countSteps = 16
	countBytes = 1 << 20
)

// CountPart counts the first keys in [from, to). A nil to means no upper bound. The keys from rest on remain to be
// counted, unless rest is nil. The caller must not change rest.
func (v *view) CountPart(from, to []byte) (count int, rest []byte, err error) {
	if err := v.enter(); err != nil {
		return 0, nil, err
	}
	defer v.leave()
	c := counter{engine: v.engine, scope: v.scope, rev: v.revision}
	return c.countPart(keyRange{from, to})
}

// CountPart is like that of a view, and includes the writes of this batch.
func (b *batch) CountPart(from, to []byte) (count int, rest []byte, err error) {
	err = b.scanStored(func() (err error) {
		c := counter{engine: b.engine, scope: b.scope, rev: b.next.revision}
		count, rest, err = c.countPart(keyRange{from, to})
		return err
	})
	return count, rest, err
}

// counter counts one part of a range at a revision. Its caller is between enter and leave.
type counter struct {
	engine *Engine
	scope  *cacheScope
	rev    statemachine.Revision
	// reads and bytes are its work so far.
	reads, bytes int
}

// countPart adds up the spans that the index knows at the revision, and reads the others.
func (c *counter) countPart(r keyRange) (count int, rest []byte, err error) {
	if r.empty() || (r.isName() && c.scope.lacks(r.from, c.rev)) {
		return 0, nil, nil
	}
	e := c.engine
	steps, known := e.counts.plan(make([]countStep, 0, countSteps), r, c.rev)
	for _, step := range steps {
		count += step.known
		for left := step.unread; ; left.from = rest {
			var keys int
			if keys, rest, err = c.read(left); err != nil {
				return 0, nil, err
			}
			count += keys
			e.store.noteSpans(e.counts.learn(keyRange{left.from, rest}, keys, c.rev))
			if bytes.Equal(rest, r.to) {
				return count, nil, nil
			}
			if c.reads == countSteps || c.bytes >= countBytes {
				return count, rest, nil
			}
			if bytes.Equal(rest, left.to) {
				break
			}
		}
	}
	// A plan that stops short of the end has countSteps steps, so this one is complete.
	return count + known, nil, nil
}

// read counts the first keys of a range. end is where they end, which is r.to if they are all.
func (c *counter) read(r keyRange) (keys int, end []byte, err error) {
	c.reads++
	end = r.to
	read := rangeRead{RangeOptions: statemachine.RangeOptions{From: r.from, To: r.to},
		engine: c.engine, scope: c.scope, rev: c.rev, bare: true, long: true}
	err = read.run(func(item statemachine.Item) bool {
		if keys == spanKeys || c.bytes >= countBytes {
			end = bytes.Clone(item.Key)
			return false
		}
		keys++
		c.bytes += len(item.Key) + len(item.Value)
		return true
	})
	return keys, end, err
}
