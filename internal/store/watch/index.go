package watch

import (
	"bytes"
	"math/bits"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// interval is the keys in [from, to). A nil to means no upper bound.
type interval struct{ from, to []byte }

func (i interval) contains(key []byte) bool {
	return bytes.Compare(i.from, key) <= 0 && below(key, i.to)
}

// below reports whether key is below the upper bound to.
func below(key, to []byte) bool { return to == nil || bytes.Compare(key, to) < 0 }

// compare orders intervals by where they begin, then by where they end.
func (i interval) compare(j interval) int {
	if c := bytes.Compare(i.from, j.from); c != 0 {
		return c
	}
	switch {
	case i.to == nil && j.to == nil:
		return 0
	case i.to == nil:
		return 1
	case j.to == nil:
		return -1
	}
	return bytes.Compare(i.to, j.to)
}

// subject is a watched interval, and a node of the index.
type subject struct {
	interval
	// watchers counts the interval's watchers. The window has every change of the interval from the
	// revision since on.
	watchers int
	since    model.Revision
	// idle are the watchers that have no undelivered changes up to the hub's revision.
	idle []*Watcher

	left, right *subject
	// rank is the treap priority, which is higher than that of all descendants. last is the
	// greatest interval end in this subtree.
	rank uint32
	last []byte
}

// index finds the intervals that contain a key. It is a treap in the order of interval.compare.
type index struct {
	root  *subject
	added uint32
}

// get returns the subject of an interval, creating it if necessary.
func (x *index) get(i interval) *subject {
	for s := x.root; s != nil; {
		switch c := i.compare(s.interval); {
		case c == 0:
			return s
		case c < 0:
			s = s.left
		default:
			s = s.right
		}
	}
	x.added++
	// The subject may outlive its first watcher.
	i = interval{bytes.Clone(i.from), bytes.Clone(i.to)}
	// Ranks are spread evenly, and are the same in each run.
	s := &subject{interval: i, last: i.to, rank: bits.Reverse32(x.added * 0x9e3779b1)}
	x.root = x.root.insert(s)
	return s
}

// remove removes a subject, which must be in the index.
func (x *index) remove(s *subject) { x.root = x.root.remove(s) }

// visit calls fn for the subjects that contain key, in order.
func (x *index) visit(key []byte, fn func(*subject)) { x.root.visit(key, fn) }

// each calls fn for all subjects, in order.
func (x *index) each(fn func(*subject)) { x.root.each(fn) }

func (s *subject) each(fn func(*subject)) {
	if s != nil {
		s.left.each(fn)
		fn(s)
		s.right.each(fn)
	}
}

func (s *subject) visit(key []byte, fn func(*subject)) {
	if s == nil || !below(key, s.last) {
		return
	}
	s.left.visit(key, fn)
	if bytes.Compare(s.from, key) > 0 {
		return // this interval and all to its right begin after key
	}
	if below(key, s.to) {
		fn(s)
	}
	s.right.visit(key, fn)
}

func (s *subject) insert(added *subject) *subject {
	switch {
	case s == nil:
		return added
	case added.rank > s.rank:
		added.left, added.right = s.split(added.interval)
		return added.update()
	case added.compare(s.interval) < 0:
		s.left = s.left.insert(added)
	default:
		s.right = s.right.insert(added)
	}
	return s.update()
}

// split splits a tree into the subjects before an interval and those after it.
func (s *subject) split(at interval) (before, after *subject) {
	if s == nil {
		return nil, nil
	}
	if at.compare(s.interval) < 0 {
		before, s.left = s.left.split(at)
		return before, s.update()
	}
	s.right, after = s.right.split(at)
	return s.update(), after
}

func (s *subject) remove(gone *subject) *subject {
	switch {
	case s == gone:
		return merge(s.left, s.right)
	case gone.compare(s.interval) < 0:
		s.left = s.left.remove(gone)
	default:
		s.right = s.right.remove(gone)
	}
	return s.update()
}

// merge joins two trees. REQUIRES: all of a is before all of b.
func merge(a, b *subject) *subject {
	switch {
	case a == nil:
		return b
	case b == nil:
		return a
	case a.rank > b.rank:
		a.right = merge(a.right, b)
		return a.update()
	}
	b.left = merge(a, b.left)
	return b.update()
}

// update recomputes last after the children have changed.
func (s *subject) update() *subject {
	s.last = s.to
	for _, child := range [...]*subject{s.left, s.right} {
		if child != nil && s.last != nil && (child.last == nil || bytes.Compare(child.last, s.last) > 0) {
			s.last = child.last
		}
	}
	return s
}
