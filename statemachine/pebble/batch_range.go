package pebble

import (
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// Range calls fn for the live keys in [from, to), including the writes of this batch.
func (b *batch) Range(from, to []byte, fn func(statemachine.Item) bool) error {
	return b.visit(statemachine.RangeOptions{From: from, To: to}, fn)
}

// Descend is Range in descending order.
func (b *batch) Descend(from, to []byte, fn func(statemachine.Item) bool) error {
	return b.visit(statemachine.RangeOptions{From: from, To: to, Reverse: true}, fn)
}

func (b *batch) visit(left statemachine.RangeOptions, fn func(statemachine.Item) bool) error {
	// left shrinks with each key that is passed to fn, so that a retry continues after it.
	stopped := false
	return b.scanStored(func() error {
		if stopped { // only the end of the scan has failed
			return nil
		}
		var seen []byte
		r := rangeRead{RangeOptions: left, engine: b.engine, scope: b.scope, rev: b.next.revision}
		return r.run(func(item statemachine.Item) bool {
			seen = append(append(seen[:0], item.Key...), 0)
			if left.Reverse {
				left.To = seen[:len(item.Key)]
			} else {
				left.From = seen
			}
			stopped = !fn(item)
			return !stopped
		})
	})
}

// scanStored calls scan, and again for as long as Pebble is temporarily unreadable; see health.retryRead.
func (b *batch) scanStored(scan func() error) error {
	if b.err != nil {
		return b.err
	}
	if err := b.engine.enter(); err != nil {
		return b.fail(err)
	}
	defer b.engine.store.leave()
	return b.fail(b.engine.store.health.retryRead(scan))
}
