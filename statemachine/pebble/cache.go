package pebble

import (
	"hash/maphash"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// cache holds the latest version of recently used keys, for all engines of a store.
//
// Every write updates it, so a cached version is the latest one, although it may not be committed yet. A version that
// was written here is in heads by the time it is evicted.
type cache struct {
	seed   maphash.Seed
	shards []cacheShard
	heads  *heads
	// hasEvicted is set once any shard has had an eviction.
	hasEvicted atomic.Bool
	// firstWords is the size of a shard that has not grown.
	firstWords int
	// mostWords is the size up to which a shard may grow, or 0.
	mostWords int
	// budget is the memory by which the shards and the heads may still grow.
	budget growthBudget
}

// cacheShard is a table with its lock.
type cacheShard struct {
	mu sync.Mutex
	cacheTable
	// evictions counts the keys that have left the shard, or could not enter it when they were written.
	evictions uint64
	// coldWords is the size of what gets have read from Pebble since the shard has last grown.
	coldWords int
	scratch   []byte
}

// shardBytes is the approximate size of a new shard.
const shardBytes = 512 << 10

func newCache(bytes int64, heads *heads) *cache {
	c := &cache{seed: maphash.MakeSeed(), shards: make([]cacheShard, max(bytes/shardBytes, 1)), heads: heads}
	c.firstWords = int(bytes / 8 / int64(len(c.shards)))
	for i := range c.shards {
		c.shards[i].cacheTable = allocateTable(c.firstWords)
	}
	return c
}

// cacheKey is a key of an engine, with its hash.
type cacheKey struct {
	scope uint32
	hash  uint64
	key   []byte
}

func (c *cache) keyOf(scope *cacheScope, key []byte) cacheKey {
	return cacheKey{scope.number, maphash.Bytes(c.seed, key) + uint64(scope.number)*0x9e3779b97f4a7c15, key}
}

func (c *cache) shardOf(k cacheKey) uint64 { return (k.hash >> 32) * uint64(len(c.shards)) >> 32 }

// lock locks the shard of a key.
func (c *cache) lock(k cacheKey) *cacheShard {
	s := &c.shards[c.shardOf(k)]
	s.mu.Lock()
	return s
}

// cached is the result of a search.
type cached struct {
	// Event is set if found is. Its Mod is 0 for a key that has no versions.
	statemachine.Event
	// found is set if the key is in the cache, and whole if its value is too.
	found, whole bool
	// evictions is the eviction count of the key's shard at the time of the search.
	evictions uint64
}

// keyHead is what a write needs to know of the version that it replaces.
type keyHead struct {
	create, mod    statemachine.Revision
	version, lease uint64
	// heldKey is keyHint.number.
	heldKey uint32
	// size is 1 more than the length of the value, or 0 if that is not known.
	size    uint32
	deleted bool
}

func headOf(ev *statemachine.Event) keyHead {
	return keyHead{create: ev.Item.Create, mod: ev.Item.Mod, version: ev.Item.Version, lease: ev.Item.Lease,
		size: uint32(len(ev.Item.Value)) + 1, deleted: ev.Deleted}
}

func (r *cacheRecord) keyHead() keyHead {
	h := keyHead{create: r.create, mod: r.mod, version: r.version, lease: r.lease, heldKey: r.heldKey,
		deleted: r.flags&recordDeleted != 0}
	if r.flags&recordPartial == 0 {
		h.size = r.valueBytes + 1
	}
	return h
}

// head searches for a key, and sets *head if it is found. evictions is as in cached.
func (c *cache) head(k cacheKey, head *keyHead) (found bool, evictions uint64) {
	s := c.lock(k)
	defer s.mu.Unlock()
	r := s.find(k)
	if r != nil {
		r.flags |= recordUsed
		*head = r.keyHead()
	}
	return r != nil, s.evictions
}

// get searches for a key. If that answers a read at rev, it copies the key and the value into *buf,
// which is replaced if it is too small. Otherwise *buf is not modified.
func (c *cache) get(k cacheKey, rev statemachine.Revision, buf *[]byte) (result cached) {
	s := c.lock(k)
	defer s.mu.Unlock()
	r := s.find(k)
	result.evictions = s.evictions
	if r != nil {
		r.flags |= recordUsed
		result.Event, result.found, result.whole = r.head(), true, r.flags&recordPartial == 0
	}
	if result.whole && !result.Deleted && r.mod <= rev {
		*buf = append((*buf)[:0], r.data()...)
		result.Item.Key, result.Item.Value = (*buf)[:r.keyBytes:r.keyBytes], (*buf)[r.keyBytes:]
	}
	return result
}

// write records a key's new version, and the key's number in heldKeys. inHeads is set if heads has the version already.
func (c *cache) write(k cacheKey, ev *statemachine.Event, heldKey uint32, inHeads bool) {
	s := c.lock(k)
	defer s.mu.Unlock()
	if r := c.put(s, k, ev); r != nil {
		r.heldKey = heldKey
		if !inHeads {
			r.flags |= recordNeedsHead
		}
		return
	}
	if old := s.find(k); old != nil {
		s.remove(old)
	}
	c.noteEviction(s)
	c.keepHead(s, k.scope, k.key, headOf(ev))
}

func (c *cache) keepHead(s *cacheShard, scope uint32, key []byte, latest keyHead) {
	k := c.heads.keyOf(scope, key, &s.scratch)
	c.heads.keep(&k, &latest)
}

// fill adds a key's latest version, which was read after a search that saw the given
// eviction count. It reports whether the key is cached now. After another eviction the version may
// be outdated, so it is not added.
func (c *cache) fill(k cacheKey, ev *statemachine.Event, evictions uint64) bool {
	s := c.lock(k)
	defer s.mu.Unlock()
	return s.evictions == evictions && (s.find(k) != nil || c.put(s, k, ev) != nil)
}

func (c *cache) noteEviction(s *cacheShard) {
	s.evictions++
	if s.evictions == 1 {
		c.hasEvicted.Store(true)
	}
}

// put adds or replaces a record. It returns nil if there is no space.
func (c *cache) put(s *cacheShard, k cacheKey, ev *statemachine.Event) *cacheRecord {
	return s.put(k, ev, func(evicted *cacheRecord) {
		c.noteEviction(s)
		if evicted.flags&recordNeedsHead != 0 {
			c.keepHead(s, evicted.scope, evicted.key(), evicted.keyHead())
		}
	})
}
