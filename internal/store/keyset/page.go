package keyset

import (
	"bytes"
	"encoding/binary"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

const (
	// A page is split once it has more than PageKeys keys, or two keys and more than pageBytes of them.
	PageKeys  = 128
	pageBytes = 16 << 10
	// lineHints is how many hints fill a line of the CPU cache.
	lineHints = 16
)

// page has the keys from low up to the next page's. Only the first page, whose low is empty, can have no keys.
type page[V any] struct {
	low            []byte
	previous, next *page[V]
	// data is only appended to, so a key stays valid after its removal. used counts the bytes that extents refers to.
	data []byte
	// extents are in no particular order, so that a new key moves none.
	extents []extent[V]
	used    int
	// shared is the length of the common prefix of low and next.low. Every key between the two has that prefix.
	shared int
	// since is a revision after which no key in the page's range was created or deleted; see Set.Touch.
	since statemachine.Revision
	// hints and order have each key's hint and the index of its extent, in the order of the keys. The hints decide most
	// comparisons. Both are a part of the page, so a search waits for memory only once. The last element is for the
	// key that causes a split.
	hints [PageKeys + 1]uint32
	order [PageKeys + 1]uint8
}

// extent locates a key in page.data.
type extent[V any] struct {
	value       V
	start, size uint32
}

func (p *page[V]) len() int { return len(p.extents) }

// at returns the key at position i, and its value.
func (p *page[V]) at(i int) ([]byte, V) {
	e := &p.extents[p.order[i]]
	end := int(e.start) + int(e.size)
	return p.data[e.start:end:end], e.value
}

func (p *page[V]) key(i int) []byte {
	key, _ := p.at(i)
	return key
}

func (p *page[V]) value(i int) V { return p.extents[p.order[i]].value }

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
	for i := range p.len() {
		p.hints[i] = p.hint(p.key(i))
	}
}

// search returns the position of the first key that is not below key, and whether it is equal.
// REQUIRES: the key is in the page's range.
func (p *page[V]) search(key []byte) (int, bool) {
	hint, hints := p.hint(key), p.hints[:p.len()]
	last := len(hints) - 1
	if last < 0 || (hints[last] <= hint && bytes.Compare(p.key(last), key) < 0) {
		return len(hints), false
	}
	// This scan is faster than a binary search, because its cache misses overlap.
	low := 0
	for i := lineHints; i <= last; i += lineHints {
		if hints[i] < hint {
			low = i
		}
	}
	for hints[low] < hint {
		low++
	}
	high := low
	for high+lineHints <= last && hints[high+lineHints] == hint {
		high += lineHints
	}
	for high <= last && hints[high] == hint {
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
// it leaves capacity for as many again.
func (p *page[V]) fill(from *page[V], first, end int, growing bool) {
	used := 0
	for i := first; i < end; i++ {
		used += len(from.key(i))
	}
	size, count := used, end-first
	if growing {
		size += min(size+size/count, pageBytes)
		count += count + 1
	}
	data, extents := make([]byte, 0, size), make([]extent[V], 0, count)
	for i := first; i < end; i++ {
		key, value := from.at(i)
		extents = append(extents, extent[V]{value, uint32(len(data)), uint32(len(key))})
		data = append(data, key...)
	}
	p.data, p.extents, p.used = data, extents, used
	copy(p.hints[:], from.hints[first:end])
	for i := range extents {
		p.order[i] = uint8(i)
	}
}

// insert puts a copy of a key at position i.
func (p *page[V]) insert(i int, key []byte, value V) {
	if p.data == nil || len(p.data)+len(key) > cap(p.data) { // It grows by half, where append would double it.
		p.data = append(make([]byte, 0, len(p.data)+len(p.data)/2+len(key)), p.data...)
	}
	n := p.len()
	if n == cap(p.extents) {
		p.extents = append(make([]extent[V], 0, min(2*n+1, PageKeys+1)), p.extents...)
	}
	if i < n {
		copy(p.hints[i+1:], p.hints[i:n])
		copy(p.order[i+1:], p.order[i:n])
	}
	p.hints[i], p.order[i] = p.hint(key), uint8(n)
	p.extents = append(p.extents, extent[V]{value, uint32(len(p.data)), uint32(len(key))})
	p.data = append(p.data, key...)
	p.used += len(key)
}

// remove removes the key at position i. The last extent takes the place of its own.
func (p *page[V]) remove(i int) {
	hole, last := p.order[i], p.len()-1
	p.used -= int(p.extents[hole].size)
	p.order[bytes.IndexByte(p.order[:last+1], uint8(last))] = hole
	p.extents[hole] = p.extents[last]
	clear(p.extents[last:])
	p.extents = p.extents[:last]
	copy(p.hints[i:], p.hints[i+1:last+1])
	copy(p.order[i:], p.order[i+1:last+1])
}
