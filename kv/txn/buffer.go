package txn

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// interval is the keys in [from, to). A nil to means no upper bound. Its slices are never modified.
type interval struct{ from, to []byte }

// intervalOf returns a copy of the bounds of opts.
func intervalOf(opts model.RangeOptions) interval {
	from, to := opts.Bounds()
	if len(opts.Prefix) == 0 { // The end of a prefix is new already.
		to = bytes.Clone(to)
	}
	return interval{bytes.Clone(from), to}
}

// below reports whether key is below the upper bound to.
func below(key, to []byte) bool { return to == nil || bytes.Compare(key, to) < 0 }

// successor returns the smallest key that is greater than key.
func successor(key []byte) []byte { return slices.Concat(key, []byte{0}) }

func (r interval) empty() bool { return !below(r.from, r.to) }

func (r interval) intersect(other interval) interval {
	if bytes.Compare(other.from, r.from) > 0 {
		r.from = other.from
	}
	if other.to != nil && below(other.to, r.to) {
		r.to = other.to
	}
	return r
}

// String names the keys in an error message.
func (r interval) String() string {
	switch {
	case r.to == nil:
		return fmt.Sprintf("the range from %.200q", r.from)
	case bytes.Equal(r.to, successor(r.from)):
		return fmt.Sprintf("key %.200q", r.from)
	}
	return fmt.Sprintf("the range [%.200q, %.200q)", r.from, r.to)
}

// intervals are sorted and disjoint. They are replaced, never modified, so a copy is a snapshot.
type intervals []interval

// after returns the intervals that end after key.
func (s intervals) after(key []byte) intervals {
	i, _ := slices.BinarySearchFunc(s, key, func(r interval, key []byte) int {
		if below(key, r.to) {
			return 1
		}
		return -1
	})
	return s[i:]
}

func (s intervals) contain(key []byte) bool {
	s = s.after(key)
	return len(s) > 0 && bytes.Compare(s[0].from, key) <= 0
}

func (s intervals) overlap(r interval) bool {
	s = s.after(r.from)
	return len(s) > 0 && below(s[0].from, r.to)
}

// with returns the union with r, which is not empty.
func (s intervals) with(r interval) intervals {
	rest := s.after(r.from)
	before := s[:len(s)-len(rest)]
	for ; len(rest) > 0 && below(rest[0].from, r.to); rest = rest[1:] {
		if bytes.Compare(rest[0].from, r.from) < 0 {
			r.from = rest[0].from
		}
		if r.to != nil && below(r.to, rest[0].to) {
			r.to = rest[0].to
		}
	}
	return slices.Concat(before, intervals{r}, rest)
}

// write is the net effect of a transaction's writes to one key.
type write struct {
	// kind is OpPut, OpDelete or OpAdd, or 0 for no write.
	kind  model.OpKind
	value []byte
	lease model.LeaseID
	delta int64
}

// entry is what a transaction has done with one key.
type entry struct {
	key []byte
	write
	// firstStep and lastStep are the first and the last step that wrote the key, or 0.
	firstStep, lastStep int
	// finishedAt is the position of the key in finishedSteps.writes, from 1, or 0.
	finishedAt int32
	// read is set once the key was read from the store. stored is the result, with ModRevision 0 for
	// a missing key. It has no Key, and its Value only if cached is set.
	read, cached bool
	// unleased is set if a write of the key assumes that the stored item has no lease; see AssumeUnleased.
	unleased bool
	stored   model.Item
	// previousRead is the entry that was read before this one. It, key and stored never change once the
	// entry is read, so nested Updates can use them without a lock.
	previousRead *entry
}

// buffer holds a transaction's point reads and its writes.
type buffer struct {
	entrySet
	// cleared are the deleted ranges. A write in entries is later than any of them that has its key,
	// and is then never an OpAdd.
	cleared intervals
	// cachedBytes is the size of the cached values.
	cachedBytes int
}

// deletes reports whether the last write to key is a delete, of the key or of a range.
func (b *buffer) deletes(key []byte) bool {
	if e := b.find(key); e != nil && e.kind != 0 {
		return e.kind == model.OpDelete
	}
	return b.cleared.contain(key)
}

// Wrote reports whether the transaction has put, deleted or added to key, or deleted a range with it.
func (b *buffer) Wrote(key []byte) bool {
	e := b.find(key)
	return (e != nil && e.kind != 0) || b.cleared.contain(key)
}

// Cached returns the value of a key that the transaction has read and not written, without a copy.
func (b *buffer) Cached(key []byte) (value []byte, ok bool) {
	e := b.find(key)
	if e == nil || !e.cached || e.stored.ModRevision == 0 || b.Wrote(key) {
		return nil, false
	}
	return e.stored.Value, true
}

// writesIn returns a snapshot of the entries in r that have a write. r is not empty.
func (b *buffer) writesIn(r interval) []entry {
	var written []entry
	for _, e := range b.within(r) {
		if e.kind != 0 {
			written = append(written, *e)
		}
	}
	return written
}

// appendOps appends the operations of the commit. The store accepts one write to each key, so deleted
// ranges are split around the keys that were written later.
func (b *buffer) appendOps(ops []model.Op) []model.Op {
	for i, e := range b.all() {
		if e.kind == 0 {
			continue
		}
		if len(ops) == 0 {
			ops = slices.Grow(ops, b.size()-i+len(b.cleared))
		}
		ops = append(ops, model.Op{Kind: e.kind, Key: e.key, Value: e.value, Lease: e.lease, Delta: e.delta})
	}
	deleteRange := func(r interval) {
		if !r.empty() {
			ops = append(ops, model.DeleteRange(r.from, r.to))
		}
	}
	for _, r := range b.cleared {
		for _, e := range b.within(r) {
			if e.kind != 0 {
				deleteRange(interval{r.from, e.key})
				r.from = successor(e.key)
			}
		}
		deleteRange(r)
	}
	return ops
}
