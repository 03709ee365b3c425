package pebble

import (
	"bytes"
	"math/bits"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// keyFilter is a Bloom filter of an engine's keys and of their directories, which are the prefixes
// that end in a separator. It proves that a key is missing or a directory is empty, as a check for
// uniqueness expects. Pebble's filters are per table, and don't help a range. It is safe for
// concurrent use.
type keyFilter struct {
	// words has a power of two of elements. All bits of an entry are in one word.
	words []atomic.Uint64
	// The filter has every key that is live at revision since or later.
	since statemachine.Revision
	// entries is about how many entries were added, and built how many there were after the build.
	entries atomic.Int64
	built   int64
}

// With fullWord entries per word, about 4 % of the missing keys pass a filter, and with uselessWord 20 %.
const fullWord, uselessWord = 8, 16

// minFilterWords is the size of the smallest filter.
const minFilterWords = 512

// The parameters of the hash function FNV-1a, which yields the hashes of a key's prefixes on its way.
const fnvOffset, fnvPrime = 14695981039346656037, 1099511628211

// isSeparator reports whether a byte ends a directory. In package table, a space ends an index value.
func isSeparator(c byte) bool { return c == '/' || c == ' ' }

// locate returns the word and the bits of the entry with a hash.
func (f *keyFilter) locate(hash uint64) (word *atomic.Uint64, mask uint64) {
	hash = (hash ^ hash>>32) * 0x9e3779b97f4a7c15 // FNV alone mixes the last bytes poorly
	hash = (hash ^ hash>>29) * 0xbf58476d1ce4e5b9
	hash ^= hash >> 32
	mask = 1<<(hash>>58) | 1<<(hash>>52&63) | 1<<(hash>>46&63) | 1<<(hash>>40&63)
	return &f.words[hash&uint64(len(f.words)-1)], mask
}

// filterWriter adds keys to a filter in groups, so that their cache misses overlap.
type filterWriter struct {
	filter *keyFilter
	hashes [32]uint64
	n      int
}

// add adds a key and its directories, at the latest in the next flush.
func (w *filterWriter) add(key []byte) {
	hash := uint64(fnvOffset)
	for _, c := range key {
		hash = (hash ^ uint64(c)) * fnvPrime
		if isSeparator(c) {
			w.addHash(hash)
		}
	}
	w.addHash(hash)
}

func (w *filterWriter) addHash(hash uint64) {
	if w.n == len(w.hashes) {
		w.flush()
	}
	w.hashes[w.n] = hash
	w.n++
}

func (w *filterWriter) flush() {
	missing := 0
	for _, hash := range w.hashes[:w.n] {
		word, mask := w.filter.locate(hash)
		w.hashes[missing] = hash
		if word.Load()&mask != mask {
			missing++
		}
	}
	added := int64(0)
	for _, hash := range w.hashes[:missing] {
		if setBits(w.filter.locate(hash)) { // A directory may be listed twice.
			added++
		}
	}
	w.filter.entries.Add(added)
	w.n = 0
}

// setBits sets the bits of a mask, and reports whether any was clear.
func setBits(word *atomic.Uint64, mask uint64) bool {
	for old := word.Load(); old&mask != mask; old = word.Load() {
		if word.CompareAndSwap(old, old|mask) {
			return true
		}
	}
	return false
}

// lacks reports whether a key or directory certainly does not exist at a committed revision. f may be nil.
func (f *keyFilter) lacks(name []byte, rev statemachine.Revision) bool {
	if f == nil || rev < f.since {
		return false
	}
	hash := uint64(fnvOffset)
	for _, c := range name {
		hash = (hash ^ uint64(c)) * fnvPrime
	}
	word, mask := f.locate(hash)
	return word.Load()&mask != mask
}

// holds reports whether the filter has at most the given entries per word.
func (f *keyFilter) holds(perWord int) bool { return f.entries.Load() <= int64(perWord*len(f.words)) }

// outgrown reports whether a new filter would be much better, by being larger or by lacking deleted keys.
func (f *keyFilter) outgrown() bool { return !f.holds(fullWord) && f.entries.Load() > f.built*3/2 }

// shrunk returns a copy with capacity for at least growth times the entries. Nothing may be added meanwhile.
func (f *keyFilter) shrunk(growth int) *keyFilter {
	entries := f.entries.Load()
	size := min(2*floorPowerOfTwo(max(int(entries)*growth/fullWord, minFilterWords/2)), len(f.words))
	small := &keyFilter{words: f.words, since: f.since, built: entries}
	small.entries.Store(entries)
	if size == len(f.words) {
		return small
	}
	small.words = make([]atomic.Uint64, size)
	for i := range f.words {
		setBits(&small.words[i&(size-1)], f.words[i].Load())
	}
	return small
}

func floorPowerOfTwo(n int) int { return 1 << (bits.Len(uint(n)) - 1) }

// isName reports whether the range is exactly the key or the directory r.from.
func (r keyRange) isName() bool {
	n := len(r.from)
	if len(r.to) == n+1 {
		return r.to[n] == 0 && bytes.HasPrefix(r.to, r.from)
	}
	if n == 0 || len(r.to) != n {
		return false
	}
	last := r.from[n-1]
	return isSeparator(last) && r.to[n-1] == last+1 && bytes.HasPrefix(r.to, r.from[:n-1])
}
