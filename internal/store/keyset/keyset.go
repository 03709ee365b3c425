package keyset

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/google/btree"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

const (
	// treeDegree is the B-tree's degree. Nodes hold up to 63 items.
	treeDegree = 32
	// A page is split once it has more than PageKeys keys, or two keys and more than pageBytes of them.
	PageKeys  = 128
	pageBytes = 16 << 10
)

// Set is a sorted set of keys, each with a small value. The keys that it returns are never nil and never change.
// Changes need exclusive access.
type Set[V any] struct {
	pages *btree.BTreeG[pageRef[V]]
	// last is the page with the highest keys. changed is that of the last change, since changes often come in order.
	last, changed *page[V]
}

// pageRef repeats page.low, so that a search of the B-tree need not fetch the pages.
type pageRef[V any] struct {
	low  []byte
	page *page[V]
}

// page has the keys from low up to the next page's. Only the first page, whose low is empty, can have no keys.
type page[V any] struct {
	low            []byte
	previous, next *page[V]
	// data is only appended to, so a key stays valid after its removal. used counts the bytes that keys refers to.
	data []byte
	used int
	keys []extent[V]
	// shared is the length of the common prefix of low and next.low. Every key between the two has that prefix.
	shared int
	// since is a revision after which no key in the page's range was created or deleted; see Set.Touch.
	since statemachine.Revision
}

// extent locates a key in page.data.
type extent[V any] struct {
	value       V
	start, size uint32
	// hint is page.hint of the key. It decides most comparisons, which saves fetching the key from memory.
	hint uint32
}

// New returns an empty set.
func New[V any]() *Set[V] {
	first := &page[V]{}
	s := &Set[V]{last: first, changed: first}
	s.pages = btree.NewG(treeDegree, func(a, b pageRef[V]) bool { return bytes.Compare(a.low, b.low) < 0 })
	s.pages.ReplaceOrInsert(pageRef[V]{page: first})
	return s
}

func (p *page[V]) key(i int) []byte {
	start := int(p.keys[i].start)
	end := start + int(p.keys[i].size)
	return p.data[start:end:end]
}

// hint returns the four bytes of a key that follow the shared prefix, padded with zeros. A lower hint means a lower
// key. REQUIRES: the key is in the page's range.
func (p *page[V]) hint(key []byte) uint32 {
	rest := key[p.shared:]
	if len(rest) >= 4 {
		return binary.BigEndian.Uint32(rest)
	}
	var padded [4]byte
	copy(padded[:], rest)
	return binary.BigEndian.Uint32(padded[:])
}

// updateHints must follow a change of the page's range.
func (p *page[V]) updateHints() {
	p.shared = 0
	if p.next != nil {
		for p.shared < len(p.low) && p.low[p.shared] == p.next.low[p.shared] {
			p.shared++
		}
	}
	for i := range p.keys {
		p.keys[i].hint = p.hint(p.key(i))
	}
}

// search returns the position of the first key that is not below key, and whether it is equal.
// REQUIRES: the key is in the page's range.
func (p *page[V]) search(key []byte) (int, bool) {
	hint, keys := p.hint(key), p.keys
	last := len(keys) - 1
	if last < 0 || (keys[last].hint <= hint && bytes.Compare(p.key(last), key) < 0) {
		return len(keys), false
	}
	// A scan is faster than a binary search here, because its cache misses overlap.
	low := 0
	for keys[low].hint < hint {
		low++
	}
	high := low
	for high <= last && keys[high].hint == hint {
		high++
	}
	for low < high {
		middle := (low + high) / 2
		switch order := bytes.Compare(p.key(middle), key); {
		case order == 0:
			return middle, true
		case order < 0:
			low = middle + 1
		default:
			high = middle
		}
	}
	return low, false
}

// fill replaces the page's keys with a copy of some of another page's, which may be the same one. If growing is set,
// it leaves room for as many again.
func (p *page[V]) fill(from page[V], first, end int, growing bool) {
	p.used = 0
	for _, e := range from.keys[first:end] {
		p.used += int(e.size)
	}
	size, count := p.used, end-first
	if growing {
		size += min(size+size/count, pageBytes)
		count += count + 1
	}
	p.data = make([]byte, 0, size)
	p.keys = append(make([]extent[V], 0, count), from.keys[first:end]...)
	for i := range p.keys {
		p.keys[i].start = uint32(len(p.data))
		p.data = append(p.data, from.key(first+i)...)
	}
}

// insert puts a copy of a key at position i.
func (p *page[V]) insert(i int, key []byte, value V) {
	if p.data == nil || len(p.data)+len(key) > cap(p.data) { // It grows by half, where append would double it.
		p.data = append(make([]byte, 0, len(p.data)+len(p.data)/2+len(key)), p.data...)
	}
	p.keys = slices.Insert(p.keys, i, extent[V]{value, uint32(len(p.data)), uint32(len(key)), p.hint(key)})
	p.data = append(p.data, key...)
	p.used += len(key)
}

// hasRoomFor reports whether the page stays within its limits with one more key. A single key may have any size.
func (p *page[V]) hasRoomFor(key []byte) bool {
	return len(p.keys) == 0 || (len(p.keys) < PageKeys && p.used+len(key) <= pageBytes)
}

func (s *Set[V]) pageOf(key []byte) (found *page[V]) {
	s.pages.DescendLessOrEqual(pageRef[V]{low: key}, func(ref pageRef[V]) bool {
		found = ref.page
		return false
	})
	return found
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
		value = p.keys[i].value
	}
	return value, found
}

// Add adds a copy of a key with a value, unless the set has the key. It returns the value that the key has then.
func (s *Set[V]) Add(key []byte, value V) V {
	p := s.pageToChange(key)
	i, found := p.search(key)
	isHighest := p.next == nil && i == len(p.keys)
	switch {
	case found:
		return p.keys[i].value
	case isHighest:
		s.AddHighest(key, value)
	case p.hasRoomFor(key):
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
	if !p.hasRoomFor(key) {
		p = s.insertAfter(p, key)
		p.data = make([]byte, 0, min(p.previous.used, pageBytes))
		p.keys = make([]extent[V], 0, PageKeys)
		p.previous.updateHints()
	}
	p.insert(len(p.keys), key, value)
}

// split moves the upper half of a page to a new one. The half with the key at position added is likely to grow on.
func (s *Set[V]) split(p *page[V], added int) {
	half := len(p.keys) / 2
	upper := s.insertAfter(p, p.key(half))
	upper.fill(*p, half, len(p.keys), added >= half)
	upper.updateHints()
	p.fill(*p, 0, half, added < half)
	p.updateHints()
}

// insertAfter adds an empty page for the keys from low on.
func (s *Set[V]) insertAfter(p *page[V], low []byte) *page[V] {
	upper := &page[V]{low: bytes.Clone(low), previous: p, next: p.next, since: p.since}
	p.next = upper
	s.relink(upper)
	s.pages.ReplaceOrInsert(pageRef[V]{upper.low, upper})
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
	p.keys = slices.Delete(p.keys, i, i+1)
	p.used -= len(key)
	switch {
	case len(p.keys) == 0 && p.previous != nil:
		s.pages.Delete(pageRef[V]{low: p.low})
		s.changed = p.previous
		s.changed.next = p.next
		s.changed.since = max(s.changed.since, p.since)
		s.relink(s.changed)
		s.changed.updateHints()
	case p.used < len(p.data)/2:
		p.fill(*p, 0, len(p.keys), false)
	}
}

// Ascend calls visit for the keys from the given one on, until it returns false.
func (s *Set[V]) Ascend(from []byte, visit func(key []byte, value V) bool) {
	p := s.pageOf(from)
	for i, _ := p.search(from); p != nil; p, i = p.next, 0 {
		for ; i < len(p.keys); i++ {
			if !visit(p.key(i), p.keys[i].value) {
				return
			}
		}
	}
}

// Descend calls visit for the keys below the given one, or for all if that is nil, until it returns false.
func (s *Set[V]) Descend(below []byte, visit func(key []byte, value V) bool) {
	p := s.last
	end := len(p.keys)
	if below != nil {
		p = s.pageOf(below)
		end, _ = p.search(below)
	}
	for {
		for i := end - 1; i >= 0; i-- {
			if !visit(p.key(i), p.keys[i].value) {
				return
			}
		}
		p = p.previous
		if p == nil {
			return
		}
		end = len(p.keys)
	}
}
