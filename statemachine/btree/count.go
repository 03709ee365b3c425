package btree

import (
	"bytes"

	"github.com/ledgerkv/ledgerkv/internal/store/keyset"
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
	if !run.Changed {
		return run.Keys, run.End, nil
	}
	// The pages have other keys than the view. That may have far more, if they were deleted since.
	rest = run.End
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
	return run.Keys, run.End, nil
}

// firstRun returns the run of live keys with which [from, to) begins. REQUIRES: the range is not empty.
func (o *order) firstRun(from, to []byte, revision statemachine.Revision) keyset.Run {
	o.mu.RLock()
	defer o.mu.RUnlock()
	return o.live.FirstRun(from, to, revision, countPages)
}
