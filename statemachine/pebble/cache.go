package pebble

import (
	"hash/maphash"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// cache holds the latest version of recently used keys, for all engines of a store.
//
// Every commit updates it before it becomes visible, and a version stays until the write buffer has
// passed it to Pebble. So a cached version is the latest one, and Pebble has all versions of a key
// that is not cached. A version that was written here leaves its revisions in heads when it is evicted.
type cache struct {
	seed   maphash.Seed
	shards []cacheShard
	heads  *heads
	// drained is writeBuffer.drained.
	drained *atomic.Uint64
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

func newCache(bytes int64, heads *heads, drained *atomic.Uint64) *cache {
	c := &cache{seed: maphash.MakeSeed(), shards: make([]cacheShard, max(bytes/shardBytes, 1)), heads: heads,
		drained: drained}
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

// head searches for a key. The result has neither key nor value.
func (c *cache) head(k cacheKey) (result cached) {
	s := c.lock(k)
	defer s.mu.Unlock()
	s.describe(s.find(k), &result)
	return result
}

// get searches for a key. If that answers a read at rev, it copies the key and the value into *buf,
// which is replaced if it is too small. Otherwise *buf is not modified.
func (c *cache) get(k cacheKey, rev statemachine.Revision, buf *[]byte) (result cached) {
	s := c.lock(k)
	defer s.mu.Unlock()
	r := s.find(k)
	s.describe(r, &result)
	if result.whole && !result.Deleted && r.mod <= rev {
		*buf = append((*buf)[:0], r.data()...)
		result.Item.Key, result.Item.Value = (*buf)[:r.keyBytes:r.keyBytes], (*buf)[r.keyBytes:]
	}
	return result
}

func (s *cacheShard) describe(r *cacheRecord, result *cached) {
	result.evictions = s.evictions
	if r != nil {
		r.flags |= recordUsed
		result.Event, result.found, result.whole = r.head(), true, r.flags&recordPartial == 0
	}
}

// write records a key's new version, which has a generation in the write buffer. It reports false,
// and changes nothing, if there is no space for it until that generation is drained.
func (c *cache) write(k cacheKey, ev *statemachine.Event, generation uint64) bool {
	s := c.lock(k)
	defer s.mu.Unlock()
	if r := c.put(s, k, ev); r != nil {
		r.generation = generation
		return true
	}
	if generation > c.drained.Load() {
		return false
	}
	if old := s.find(k); old != nil {
		s.remove(old)
	}
	s.evictions++
	c.heads.keep(k.scope, k.key, ev, &s.scratch)
	return true
}

// fill adds a key's latest version, which was read from Pebble after a search that saw the given
// eviction count. It reports whether the key is cached now. After another eviction the version may
// be outdated, so it is not added.
func (c *cache) fill(k cacheKey, ev *statemachine.Event, evictions uint64) bool {
	s := c.lock(k)
	defer s.mu.Unlock()
	return s.evictions == evictions && (s.find(k) != nil || c.put(s, k, ev) != nil)
}

// put adds or replaces a record. It returns nil if there is no space.
func (c *cache) put(s *cacheShard, k cacheKey, ev *statemachine.Event) *cacheRecord {
	return s.put(k, ev, c.drained.Load(), func(evicted *cacheRecord) {
		s.evictions++
		if evicted.generation != 0 { // Otherwise it was only read, and heads has nothing older.
			head := evicted.head()
			c.heads.keep(evicted.scope, evicted.key(), &head, &s.scratch)
		}
	})
}
