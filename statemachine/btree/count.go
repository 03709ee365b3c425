package btree

import (
	"bytes"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// One part of a count passes at most countPages pages under the lock, and reads at most countKeys keys.
const (
	countPages = 256
	countKeys  = 4096
)

// CountPart counts the first keys in [from, to). A nil to means no upper bound. The keys from rest on remain to be
// counted, unless rest is nil. The caller must not change rest.
func (v *view) CountPart(from, to []byte) (count int, rest []byte, err error) {
	if err := v.open(); err != nil {
		return 0, nil, err
	}
	if to != nil && bytes.Compare(from, to) >= 0 {
		return 0, nil, nil
	}
	run := v.contents.order.firstRun(from, to, v.revision)
	if !run.changed {
		return run.keys, run.end, nil
	}
	// The pages have other keys than the view. That may have far more, if they were deleted since.
	rest = run.end
	if rest != nil {
		to = rest
	}
	err = v.Range(statemachine.RangeOptions{From: from, To: to, KeysOnly: true}, func(item statemachine.Item) bool {
		if count == countKeys {
			rest = bytes.Clone(item.Key)
			return false
		}
		count++
		return true
	})
	return count, rest, err
}

// CountPart is like that of a view, and includes the writes of this batch, as the pages do.
func (b *batch) CountPart(from, to []byte) (count int, rest []byte, err error) {
	if err := b.open(); err != nil {
		return 0, nil, err
	}
	if to != nil && bytes.Compare(from, to) >= 0 {
		return 0, nil, nil
	}
	run := b.engine.order.firstRun(from, to, b.revision)
	return run.keys, run.end, nil
}

// pageRun is the part of a range that lies in some neighboring pages. All have changed since a revision, or none has.
type pageRun struct {
	changed bool
	// keys is how many keys it has now.
	keys int
	// end is where the rest of the range begins, or nil if there is no rest.
	end []byte
}

// firstRun returns the run of live keys with which [from, to) begins. REQUIRES: the range is not empty.
func (o *order) firstRun(from, to []byte, revision statemachine.Revision) pageRun {
	o.mu.RLock()
	defer o.mu.RUnlock()
	last := o.live.last
	inLast := len(last.keys)
	if to != nil {
		last = o.live.pageOf(to)
		inLast, _ = last.search(to)
	}
	p := o.live.pageOf(from)
	before, _ := p.search(from)
	run := pageRun{changed: p.since > revision, keys: -before}
	for pages := 1; p != last; pages++ {
		run.keys += len(p.keys)
		p = p.next
		if pages == countPages || (p.since > revision) != run.changed {
			run.end = p.low
			return run
		}
	}
	run.keys += inLast
	return run
}
