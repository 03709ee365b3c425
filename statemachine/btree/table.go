package btree

import (
	"bytes"
	"hash/maphash"
	"sync/atomic"
)

const (
	// shardBits is the base-2 logarithm of the number of shards. A shard is rebuilt when it fills up,
	// so the pause is that of a 256th of all keys.
	shardBits = 8
	// minSlots is the size at which a shard starts. A power of two.
	minSlots = 8
)

// removed is the tombstone in the slot of a removed key, which makes a search continue past it.
var removed = new(version)

// table maps each key to its newest version. It is a sharded hash table with open addressing. One
// goroutine changes it, and any number of readers that have pinned a state search it without a
// lock. That is safe for these reasons:
//
//   - A slot serves one key only. Its hash is set before its first version, and a removed key
//     leaves a mark until the shard is rebuilt.
//   - A shard that is rebuilt is replaced as a whole. A reader of the old one misses later changes.
//     They are above its revision, as it pinned its state first.
//   - A version that a reader finds in a slot is not freed before the reader is done. Its successor
//     is above the reader's revision, and the pin keeps Engine.reclaim from getting that far.
//   - A key is removed only when it is deleted for every reader (Engine.reclaim).
//
// The seed differs from process to process. It determines where a key is stored, and has no
// observable effect.
type table struct {
	seed   maphash.Seed
	shards [1 << shardBits]atomic.Pointer[shard]
}

// shard holds the keys whose hash begins with its number.
type shard struct {
	slots []slot // a power of two of them, at least a quarter empty
	// live counts the keys, and used the keys plus tombstones. Writing goroutine only.
	live, used int
}

type slot struct {
	newest atomic.Pointer[version] // nil: never used
	hash   uint64
}

func newTable() *table { return &table{seed: maphash.MakeSeed()} }

func (t *table) hash(key []byte) uint64 { return maphash.Bytes(t.seed, key) }

func shardOf(hash uint64) uint64 { return hash >> (64 - shardBits) }

func (t *table) shard(hash uint64) *atomic.Pointer[shard] { return &t.shards[shardOf(hash)] }

// find returns the slot of a key and its newest version, committed or not; nil if it has none.
func (t *table) find(key []byte) (*slot, *version) {
	h := t.hash(key)
	s := t.shard(h).Load()
	if s == nil {
		return nil, nil
	}
	mask := uint64(len(s.slots) - 1)
	for i := h & mask; ; i = (i + 1) & mask {
		at := &s.slots[i]
		v := at.newest.Load()
		if v == nil {
			return nil, nil
		}
		if at.hash == h && v != removed && bytes.Equal(v.key(), key) {
			return at, v
		}
	}
}

// get is find without the slot.
func (t *table) get(key []byte) *version {
	_, v := t.find(key)
	return v
}

// add adds a key with its first version. REQUIRES: it is not there.
func (t *table) add(v *version) {
	h := t.hash(v.key())
	s := t.shard(h).Load()
	if s == nil || (s.used+1)*4 > len(s.slots)*3 {
		s = s.rebuilt()
		t.shard(h).Store(s)
	}
	s.put(h, v)
}

// put uses the first slot that has not been used.
func (s *shard) put(h uint64, v *version) {
	mask := uint64(len(s.slots) - 1)
	i := h & mask
	for s.slots[i].newest.Load() != nil {
		i = (i + 1) & mask
	}
	s.slots[i].hash = h
	s.slots[i].newest.Store(v)
	s.live++
	s.used++
}

// newShard returns a shard that some number of keys fill to at most three quarters.
func newShard(keys int) *shard {
	size := minSlots
	for keys*4 > size*3 {
		size *= 2
	}
	return &shard{slots: make([]slot, size)}
}

// rebuilt copies a shard, which may be nil, into one of which at most three eighths are used.
func (s *shard) rebuilt() *shard {
	if s == nil {
		return &shard{slots: make([]slot, minSlots)}
	}
	next := newShard(2 * s.live)
	for i := range s.slots {
		if v := s.slots[i].newest.Load(); v != nil && v != removed {
			next.put(s.slots[i].hash, v)
		}
	}
	return next
}

// remove removes the key of a slot that find has just returned.
func (t *table) remove(at *slot) {
	at.newest.Store(removed)
	s := t.shard(at.hash).Load()
	s.live--
	if len(s.slots) > minSlots && s.live*16 < len(s.slots) {
		t.shard(at.hash).Store(s.rebuilt())
	}
}
