package pebble

import (
	"bytes"
	"unsafe"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// cacheTable is a hash table of records in a fixed amount of memory, which the garbage collector
// does not manage. It evicts by the CLOCK algorithm. It is not safe for concurrent use.
type cacheTable struct {
	// slots use linear probing. Each is 0, or has the low half of a hash in its high half and a
	// record's offset plus 1 in its low half. There are more slots than there can be records.
	slots []uint64
	// ring is covered by records, used or free, without gaps. hand is the offset at which the search for
	// space continues. Offsets and sizes are in words of 8 bytes.
	ring []uint64
	hand int
	// turned is set once the hand has reached the end of the ring.
	turned bool
	memory *tableMemory
}

// cacheRecord is the header of a record. The key and the value follow it.
type cacheRecord struct {
	words, flags         uint32
	keyBytes, valueBytes uint32
	scope, hash          uint32
	// heldKey is keyHint.number, which is 0 for a version that was read and not written.
	heldKey        uint32
	_              uint32 // The size must be a multiple of 8 on 32-bit machines too.
	create, mod    statemachine.Revision
	version, lease uint64
}

const headerWords = 8

var _ [8 * headerWords]byte = [unsafe.Sizeof(cacheRecord{})]byte{}

// The flags of a cacheRecord. A free record has none.
const (
	recordLive = 1 << iota
	recordDeleted
	// recordPartial: the value is too large to be cached.
	recordPartial
	// recordUsed: the key was used since the hand last passed it.
	recordUsed
	// recordNeedsHead: the version was written, and heads may have an older one.
	recordNeedsHead
)

// largestShare limits a record to this fraction of the ring, so that one can't evict many others.
const largestShare = 32

// newCacheTable makes a table in zeroed memory, without touching it.
func newCacheTable(memory []uint64) cacheTable {
	slots := len(memory) / headerWords
	return cacheTable{slots: memory[:slots], ring: memory[slots:]}
}

func (r *cacheRecord) data() []byte {
	const header = 8 * uint32(headerWords)
	return unsafe.Slice((*byte)(unsafe.Pointer(r)), header+r.keyBytes+r.valueBytes)[header:]
}

func (r *cacheRecord) key() []byte { return r.data()[:r.keyBytes] }

// head returns the record's version without key and value.
func (r *cacheRecord) head() statemachine.Event {
	return statemachine.Event{Deleted: r.flags&recordDeleted != 0,
		Item: statemachine.Item{Create: r.create, Mod: r.mod, Version: r.version, Lease: r.lease}}
}

func (t *cacheTable) at(offset int) *cacheRecord {
	return (*cacheRecord)(unsafe.Pointer((*[headerWords]uint64)(t.ring[offset:])))
}

func (t *cacheTable) recordOf(slot uint64) *cacheRecord { return t.at(int(uint32(slot)) - 1) }

// home returns the first slot to try for a hash.
func (t *cacheTable) home(hash uint32) int { return int(uint64(hash) * uint64(len(t.slots)) >> 32) }

func (t *cacheTable) after(slot int) int {
	if slot+1 == len(t.slots) {
		return 0
	}
	return slot + 1
}

// find returns the record of a key, or nil.
func (t *cacheTable) find(k cacheKey) *cacheRecord {
	for i := t.home(uint32(k.hash)); t.slots[i] != 0; i = t.after(i) {
		if uint32(t.slots[i]>>32) == uint32(k.hash) {
			if r := t.recordOf(t.slots[i]); r.scope == k.scope && bytes.Equal(r.key(), k.key) {
				return r
			}
		}
	}
	return nil
}

// put adds or replaces the record of a key, and returns it. It reports each record that it evicts
// to evicting first. If there is no space, it returns nil and keeps all
// records.
func (t *cacheTable) put(k cacheKey, ev *statemachine.Event, evicting func(*cacheRecord)) *cacheRecord {
	value, flags, largest := ev.Item.Value, uint32(recordLive), 8*(len(t.ring)/largestShare-headerWords)
	switch {
	case len(k.key) > largest:
		return nil
	case ev.Deleted:
		flags |= recordDeleted
	case len(k.key)+len(value) > largest:
		value, flags = nil, flags|recordPartial
	}
	r, words := t.find(k), headerWords+(len(k.key)+len(value)+7)/8
	if r != nil {
		flags |= recordUsed
	}
	if r == nil || int(r.words) < words {
		offset, ok := t.allocate(words, evicting)
		if !ok {
			return nil
		}
		if r != nil {
			if old := t.find(k); old != nil { // unless it was just evicted
				t.remove(old)
			}
		}
		r = t.at(offset)
		t.link(uint32(k.hash), offset)
	}
	*r = cacheRecord{words: r.words, flags: flags, keyBytes: uint32(len(k.key)), valueBytes: uint32(len(value)),
		scope: k.scope, hash: uint32(k.hash),
		create: ev.Item.Create, mod: ev.Item.Mod, version: ev.Item.Version, lease: ev.Item.Lease}
	data := r.data()
	copy(data[copy(data, k.key):], value)
	return r
}

func (t *cacheTable) link(hash uint32, offset int) {
	i := t.home(hash)
	for t.slots[i] != 0 {
		i = t.after(i)
	}
	t.slots[i] = uint64(hash)<<32 | uint64(offset+1)
}

// remove frees a record. Later slots move up, so that no search ends early.
func (t *cacheTable) remove(r *cacheRecord) {
	r.flags = 0
	hole := t.home(r.hash)
	for t.recordOf(t.slots[hole]) != r {
		hole = t.after(hole)
	}
	n := len(t.slots)
	for i := t.after(hole); t.slots[i] != 0; i = t.after(i) {
		if home := t.home(uint32(t.slots[i] >> 32)); (i-home+n)%n >= (i-hole+n)%n {
			t.slots[hole], hole = t.slots[i], i
		}
	}
	t.slots[hole] = 0
}

// allocate returns the offset of a free record of at least the given size.
func (t *cacheTable) allocate(words int, evicting func(*cacheRecord)) (offset int, ok bool) {
	start, end, ok := t.findRun(words)
	if !ok {
		return 0, false
	}
	for i := start; i < end; i += int(t.at(i).words) {
		if r := t.at(i); r.flags != 0 {
			evicting(r)
			t.remove(r)
		}
	}
	if end-start-words >= headerWords {
		*t.at(start + words) = cacheRecord{words: uint32(end - start - words)}
		end = start + words
	}
	t.at(start).words, t.hand = uint32(end-start), end
	return start, true
}

// findRun moves the hand to adjacent records that are free or were not used, and that have at least
// the given size together. It gives up after two turns, the first of which clears recordUsed.
func (t *cacheTable) findRun(words int) (start, end int, ok bool) {
	if first := t.at(0); first.words == 0 {
		first.words = uint32(len(t.ring))
	}
	start, end = t.hand, t.hand
	for passed := 0; end-start < words; {
		if end == len(t.ring) {
			start, end = 0, 0
			t.turned = true
		}
		if passed > 2*len(t.ring) {
			return 0, 0, false
		}
		r := t.at(end)
		end, passed = end+int(r.words), passed+int(r.words)
		if r.flags&recordUsed != 0 {
			r.flags &^= recordUsed
			start = end
		}
	}
	return start, end, true
}
