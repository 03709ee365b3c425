package btree

import (
	"bytes"
	"slices"

	"github.com/google/btree"
)

const (
	// treeDegree is the B-tree's degree. Nodes hold up to 63 items.
	treeDegree = 32
	// A page is split once it has more than pageKeys keys, or two keys and more than pageBytes of them.
	pageKeys  = 128
	pageBytes = 16 << 10
)

// keySet is a sorted set of keys: a B-tree of pages, each with a run of neighboring keys. A page keeps its keys in one
// array without pointers, so a search touches little memory and the garbage collector does not visit each key.
//
// The keys that it returns are never nil and never change. Changes need exclusive access.
type keySet struct {
	pages *btree.BTreeG[pageRef]
	// last is the page with the highest keys. changed is that of the last change, since changes often come in order.
	last, changed *page
}

// pageRef repeats page.low, so that a search of the B-tree need not fetch the pages.
type pageRef struct {
	low  []byte
	page *page
}

// page has the keys from low up to the next page's. Only the first page, whose low is empty, can have no keys.
type page struct {
	low            []byte
	previous, next *page
	// data is only appended to, so a key stays valid after its removal. used counts the bytes that keys refers to.
	data []byte
	used int
	keys []extent
}

// extent locates a key in page.data.
type extent struct{ start, size uint32 }

func newKeySet() *keySet {
	first := &page{}
	s := &keySet{last: first, changed: first}
	s.pages = btree.NewG(treeDegree, func(a, b pageRef) bool { return bytes.Compare(a.low, b.low) < 0 })
	s.pages.ReplaceOrInsert(pageRef{page: first})
	return s
}

func (p *page) key(i int) []byte {
	start := int(p.keys[i].start)
	end := start + int(p.keys[i].size)
	return p.data[start:end:end]
}

// search returns the position of the first key that is not below key, and whether it is equal.
func (p *page) search(key []byte) (int, bool) {
	low, high := 0, len(p.keys)
	if high == 0 || bytes.Compare(p.key(high-1), key) < 0 {
		return high, false
	}
	for low < high {
		if middle := (low + high) / 2; bytes.Compare(p.key(middle), key) < 0 {
			low = middle + 1
		} else {
			high = middle
		}
	}
	return low, bytes.Equal(p.key(low), key)
}

// fill replaces the page's keys with a copy of some of another page's, which may be the same one.
func (p *page) fill(from page, first, end int) {
	p.used = 0
	for _, e := range from.keys[first:end] {
		p.used += int(e.size)
	}
	p.data = make([]byte, 0, p.used)
	p.keys = make([]extent, 0, end-first)
	for i := first; i < end; i++ {
		p.keys = append(p.keys, extent{uint32(len(p.data)), from.keys[i].size})
		p.data = append(p.data, from.key(i)...)
	}
}

func (s *keySet) pageOf(key []byte) (found *page) {
	s.pages.DescendLessOrEqual(pageRef{low: key}, func(ref pageRef) bool {
		found = ref.page
		return false
	})
	return found
}

func (s *keySet) pageToChange(key []byte) *page {
	p := s.changed
	if bytes.Compare(key, p.low) < 0 || (p.next != nil && bytes.Compare(key, p.next.low) >= 0) {
		s.changed = s.pageOf(key)
	}
	return s.changed
}

// add adds a copy of a key, unless the set has it.
func (s *keySet) add(key []byte) {
	p := s.pageToChange(key)
	i, found := p.search(key)
	if found {
		return
	}
	if p.next == nil && i == len(p.keys) && (i == pageKeys || (i > 0 && p.used+len(key) > pageBytes)) {
		// Keys that come in order, as from a snapshot, fill each page and are never moved.
		p = s.insertAfter(p, key)
		p.data = make([]byte, 0, min(p.previous.used, pageBytes))
		p.keys = make([]extent, 0, pageKeys)
		i = 0
	}
	if p.data == nil || len(p.data)+len(key) > cap(p.data) { // It grows by half, where append would double it.
		p.data = append(make([]byte, 0, len(p.data)+len(p.data)/2+len(key)), p.data...)
	}
	p.keys = slices.Insert(p.keys, i, extent{uint32(len(p.data)), uint32(len(key))})
	p.data = append(p.data, key...)
	p.used += len(key)
	if len(p.keys) > pageKeys || (p.used > pageBytes && len(p.keys) > 1) {
		s.split(p)
	}
}

func (s *keySet) split(p *page) {
	half := len(p.keys) / 2
	s.insertAfter(p, p.key(half)).fill(*p, half, len(p.keys))
	p.fill(*p, 0, half)
}

// insertAfter adds an empty page for the keys from low on.
func (s *keySet) insertAfter(p *page, low []byte) *page {
	upper := &page{low: bytes.Clone(low), previous: p, next: p.next}
	p.next = upper
	s.relink(upper)
	s.pages.ReplaceOrInsert(pageRef{upper.low, upper})
	return upper
}

// relink makes p the predecessor of p.next.
func (s *keySet) relink(p *page) {
	if p.next == nil {
		s.last = p
	} else {
		p.next.previous = p
	}
}

// remove removes a key, if the set has it.
func (s *keySet) remove(key []byte) {
	p := s.pageToChange(key)
	i, found := p.search(key)
	if !found {
		return
	}
	p.keys = slices.Delete(p.keys, i, i+1)
	p.used -= len(key)
	switch {
	case len(p.keys) == 0 && p.previous != nil:
		s.pages.Delete(pageRef{low: p.low})
		s.changed = p.previous
		s.changed.next = p.next
		s.relink(s.changed)
	case p.used < len(p.data)/2:
		p.fill(*p, 0, len(p.keys))
	}
}

// ascend calls visit for the keys from the given one on, until it returns false.
func (s *keySet) ascend(from []byte, visit func(key []byte) bool) {
	p := s.pageOf(from)
	for i, _ := p.search(from); p != nil; p, i = p.next, 0 {
		for ; i < len(p.keys); i++ {
			if !visit(p.key(i)) {
				return
			}
		}
	}
}

// descend calls visit for the keys below the given one, or for all if that is nil, until it returns false.
func (s *keySet) descend(below []byte, visit func(key []byte) bool) {
	p := s.last
	end := len(p.keys)
	if below != nil {
		p = s.pageOf(below)
		end, _ = p.search(below)
	}
	for {
		for i := end - 1; i >= 0; i-- {
			if !visit(p.key(i)) {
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
