package keyset

import (
	"bytes"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// Set is a sorted set of keys, each with a small value. The keys that it returns are never nil and never change.
// Changes need exclusive access.
type Set[V any] struct {
	// index has each page under its low, or is nil while there has been only one. Its values are of type *page[V],
	// which can't be declared here because the index has an index too.
	index *Set[any]
	// isIndex lifts the limit pageBytes. Otherwise large keys would need an endless chain of indexes.
	isIndex bool
	// last is the page with the highest keys. changed is that of the last change, since changes often come in order.
	last, changed *page[V]
}

// New returns an empty set.
func New[V any]() *Set[V] {
	first := &page[V]{}
	return &Set[V]{last: first, changed: first}
}

// fits reports whether a page stays within its limits with one more key. A single key may have any size.
func (s *Set[V]) fits(p *page[V], key []byte) bool {
	if p.len() == PageKeys {
		return false
	}
	return p.len() == 0 || s.isIndex || p.used+len(key) <= pageBytes
}

func (s *Set[V]) pageOf(key []byte) *page[V] {
	if s.index == nil {
		return s.last
	}
	return s.index.floor(key).(*page[V])
}

// floor returns the value of the highest key that is not above key. REQUIRES: the set has the empty key.
func (s *Set[V]) floor(key []byte) V {
	p := s.pageOf(key)
	switch i, found := p.search(key); {
	case found:
		return p.value(i)
	case i > 0:
		return p.value(i - 1)
	}
	return p.previous.value(p.previous.len() - 1)
}

func (s *Set[V]) pageToChange(key []byte) *page[V] {
	p := s.changed
	if bytes.Compare(key, p.low) < 0 || (p.next != nil && bytes.Compare(key, p.next.low) >= 0) {
		s.changed = s.pageOf(key)
	}
	return s.changed
}

// Touch records that a key is created or deleted at a revision. It must precede Add or Remove, which pass the
// revision on to any page that takes over a part of the range.
func (s *Set[V]) Touch(key []byte, revision statemachine.Revision) {
	p := s.pageToChange(key)
	p.since = max(p.since, revision)
}

// Get returns the value of a key, and whether the set has it.
func (s *Set[V]) Get(key []byte) (value V, found bool) {
	p := s.pageOf(key)
	i, found := p.search(key)
	if found {
		value = p.value(i)
	}
	return value, found
}

// Add adds a copy of a key with a value, unless the set has the key. It returns the value that the key has then.
func (s *Set[V]) Add(key []byte, value V) V {
	p := s.pageToChange(key)
	i, found := p.search(key)
	isHighest := i == p.len() && p.next == nil
	switch {
	case found:
		return p.value(i)
	case isHighest:
		s.AddHighest(key, value)
	case s.fits(p, key):
		p.insert(i, key, value)
	default:
		p.insert(i, key, value)
		s.split(p, i)
	}
	return value
}

// AddHighest is Add for a key above all others. It starts a new page instead of splitting a full one, so keys that
// come in order, as from a snapshot, fill each page and are never moved. That is only for the last page: elsewhere,
// descending keys would each start a page of their own.
func (s *Set[V]) AddHighest(key []byte, value V) {
	p := s.last
	if !s.fits(p, key) {
		p = s.insertAfter(p, key)
		p.data = make([]byte, 0, min(p.previous.used, pageBytes))
		p.extents = make([]extent[V], 0, PageKeys)
		p.previous.updateHints()
	}
	p.insert(p.len(), key, value)
}

// split moves the upper half of a page to a new one. The half with the key at position added is likely to grow on.
func (s *Set[V]) split(p *page[V], added int) {
	half := p.len() / 2
	upper := s.insertAfter(p, p.key(half))
	upper.fill(p, half, p.len(), added >= half)
	upper.updateHints()
	p.fill(p, 0, half, added < half)
	p.updateHints()
}

// insertAfter adds an empty page for the keys from low on.
func (s *Set[V]) insertAfter(p *page[V], low []byte) *page[V] {
	if s.index == nil {
		s.index = New[any]()
		s.index.isIndex = true
		s.index.Add(nil, p)
	}
	upper := &page[V]{low: bytes.Clone(low), previous: p, next: p.next, since: p.since}
	p.next = upper
	s.relink(upper)
	s.index.Add(upper.low, upper)
	return upper
}

// relink makes p the predecessor of p.next.
func (s *Set[V]) relink(p *page[V]) {
	if p.next == nil {
		s.last = p
	} else {
		p.next.previous = p
	}
}

// Remove removes a key, if the set has it.
func (s *Set[V]) Remove(key []byte) {
	p := s.pageToChange(key)
	i, found := p.search(key)
	if !found {
		return
	}
	p.remove(i)
	switch {
	case p.previous != nil && (p.len() == 0 || areSparse(p, p.previous)):
		s.join(p.previous)
	case p.next != nil && areSparse(p, p.next):
		s.join(p)
	case p.used < len(p.data)/2:
		p.fill(p, 0, p.len(), false)
	}
}

// areSparse reports whether two pages fill at most a quarter of one. They would then be mostly overhead.
func areSparse[V any](p, q *page[V]) bool {
	return p.len() <= PageKeys/4 && p.len()+q.len() <= PageKeys/4 && p.used+q.used <= pageBytes/4
}

// join moves the keys and the range of the next page to p.
func (s *Set[V]) join(p *page[V]) {
	upper := p.next
	s.index.Remove(upper.low)
	s.changed = p
	p.next = upper.next
	p.since = max(p.since, upper.since)
	s.relink(p)
	p.updateHints()
	for i := range upper.len() {
		key, value := upper.at(i)
		p.insert(p.len(), key, value)
	}
}

// Ascend calls visit for the keys from the given one on, until it returns false.
func (s *Set[V]) Ascend(from []byte, visit func(key []byte, value V) bool) {
	p := s.pageOf(from)
	for i, _ := p.search(from); p != nil; p, i = p.next, 0 {
		for ; i < p.len(); i++ {
			if !visit(p.at(i)) {
				return
			}
		}
	}
}

// Descend calls visit for the keys below the given one, or for all if that is nil, until it returns false.
func (s *Set[V]) Descend(below []byte, visit func(key []byte, value V) bool) {
	p := s.last
	end := p.len()
	if below != nil {
		p = s.pageOf(below)
		end, _ = p.search(below)
	}
	for {
		for i := end - 1; i >= 0; i-- {
			if !visit(p.at(i)) {
				return
			}
		}
		p = p.previous
		if p == nil {
			return
		}
		end = p.len()
	}
}
