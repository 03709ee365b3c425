package pebble

import (
	"bytes"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// The cache grows for keys that are read from Pebble. Writes alone never make it grow, because they may not be read.
// For the same reason, the load of a directory fills only the size that the cache starts with. Writes make the heads
// grow instead, and ranges the leaves, from the same budget.

const (
	// warmAfter is the first number of cold gets at which a directory is loaded. Each doubling loads another.
	warmAfter = 4096
	// warmStep is how many keys are loaded from one view.
	warmStep = 4096
	// maxShardWords bounds the pause for which a shard is copied when it grows.
	maxShardWords = 128 << 20 / 8
	// tableBlockBytes is the size of Pebble's blocks, and so the least that a search reads.
	tableBlockBytes = 4 << 10
)

// growthBudget is a number of bytes that goes to whoever needs them first. It is safe for concurrent use.
type growthBudget struct{ left atomic.Int64 }

// take subtracts bytes, and reports whether that many were left.
func (b *growthBudget) take(bytes int64) bool {
	for left := b.left.Load(); left >= bytes; left = b.left.Load() {
		if b.left.CompareAndSwap(left, left-bytes) {
			return true
		}
	}
	return false
}

// allowGrowth lets a new cache and its heads grow by bytes together, and the heads by at most ofHeads.
func (c *cache) allowGrowth(bytes, ofHeads int64) {
	c.budget.left.Store(bytes)
	c.mostWords = int(min(int64(c.firstWords)+bytes/8/int64(len(c.shards)), maxShardWords))
	c.heads.budget = &c.budget
	c.heads.growthBytes = ofHeads
}

// blockReserve holds back most of Pebble's block cache until callers read. Snapshots, folds and the engine's own scans
// can't bypass that cache, and would fill it with blocks that nobody needs.
type blockReserve struct {
	// unread is how much callers have yet to read until the reserve is released.
	unread  atomic.Int64
	release func() // idempotent
}

// hold reserves the allowance for memtables, which a few searches release.
func (r *blockReserve) hold(cache *pebble.Cache, o Options) {
	r.release = sync.OnceFunc(cache.Reserve(int(o.memTableAllowance())))
	r.unread.Store(o.blockBytes() / 4)
}

// noteRead records about how many bytes a caller has read from Pebble in one search.
func (r *blockReserve) noteRead(size int64) {
	if r.unread.Load() > 0 && r.unread.Add(-max(size, tableBlockBytes)) <= 0 {
		r.release()
	}
}

// tableMemory owns the memory of a table. That is released once this is unreachable.
type tableMemory struct {
	words   []uint64
	release func()
}

// allocateTable returns an empty table of a number of words.
func allocateTable(words int) cacheTable {
	memory := new(tableMemory)
	memory.words, memory.release = allocate[uint64](memory, words)
	t := newCacheTable(memory.words)
	t.memory = memory
	return t
}

// isFull reports whether adding a record may evict another.
func (t *cacheTable) isFull() bool {
	return t.turned || t.hand > len(t.ring)-len(t.ring)/largestShare
}

// grow doubles a shard, up to most words, if the budget allows. No record is evicted. REQUIRES: s.mu.
func (s *cacheShard) grow(most int, budget *growthBudget) {
	old := s.cacheTable
	words := len(old.slots) + len(old.ring)
	if most < words+words/8 {
		return
	}
	grown := min(2*words, most)
	if !budget.take(8 * int64(grown-words)) {
		return
	}
	t := allocateTable(grown)
	preferHugePages(t.memory.words)
	for offset := 0; offset < len(old.ring); offset += int(old.at(offset).words) {
		if r := old.at(offset); r.flags != 0 {
			copy(t.ring[t.hand:], old.ring[offset:offset+int(r.words)])
			t.link(r.hash, t.hand)
			t.hand += int(r.words)
		}
	}
	t.at(t.hand).words = uint32(len(t.ring) - t.hand)
	old.memory.release() // No record is used outside the lock.
	s.cacheTable = t
	s.coldWords = 0
}

// noteCold records that a get had to read a key from Pebble. A full shard grows once such keys would fill a quarter
// of it.
func (c *cache) noteCold(k cacheKey, valueBytes int) {
	s := c.lock(k)
	defer s.mu.Unlock()
	s.coldWords = min(s.coldWords+headerWords+(len(k.key)+valueBytes)/8, len(s.ring))
	if s.isFull() && s.coldWords >= len(s.ring)/4 {
		s.grow(c.mostWords, &c.budget)
	}
}

// mayWarm reports whether a key's shard has its first size, and can take the key without an eviction.
func (c *cache) mayWarm(k cacheKey) bool {
	s := c.lock(k)
	defer s.mu.Unlock()
	return len(s.memory.words) == c.firstWords && !s.isFull()
}

// evictionCounts returns cacheShard.evictions for each shard.
func (c *cache) evictionCounts() []uint64 {
	counts := make([]uint64, len(c.shards))
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.Lock()
		counts[i] = s.evictions
		s.mu.Unlock()
	}
	return counts
}

// noteCold is cache.noteCold. From time to time, it also has the key's directory loaded, such as a table's rows.
func (p *pointReader) noteCold(k cacheKey, valueBytes int) {
	store := p.engine.store
	if store.cache.mostWords == 0 {
		return
	}
	store.cache.noteCold(k, valueBytes)
	n := p.scope.coldGets.Add(1)
	if n >= warmAfter && n&(n-1) == 0 {
		p.scope.coldDirectory.Store(new(bytes.Clone(k.key[:bytes.LastIndexByte(k.key, '/')+1])))
		notify(store.search)
	}
}

// cacheLoop loads keys into the cache, and evicts leaves. Any reader can keep it busy, so the sweeper must not wait for
// it. Reads work without it, and a failure of the store is reported by every other call.
func (s *Store) cacheLoop() {
	for {
		select {
		case <-s.leaves.tight:
			s.trimLeaves()
		case <-s.search:
			for _, e := range s.open() {
				_ = e.preload()
				_ = e.warm()
			}
		case <-s.health.closing:
			return
		}
	}
}

// warm loads the directory that noteCold has asked for, until the cache has filled its first size.
func (e *Engine) warm() (err error) {
	scope := e.currentScope()
	directory := scope.coldDirectory.Load()
	if directory == nil {
		return nil
	}
	defer scope.coldDirectory.Store(nil) // The gets that miss meanwhile are no reason for a second pass.
	// This bounds the reading of values that are too large to be cached.
	left := 8 * int64(e.store.cache.firstWords) * int64(len(e.store.cache.shards))
	for from := *directory; from != nil && left > 0 && err == nil; {
		from, err = e.warmFrom(*directory, from, &left)
	}
	return err
}

// warmFrom loads some keys of a directory, and subtracts their size from left. It returns where to continue, or nil.
func (e *Engine) warmFrom(directory, from []byte, left *int64) (next []byte, _ error) {
	c := e.store.cache
	// A write before this is found by the scan. A later one is in the cache, or has changed a count by leaving it.
	evictions := c.evictionCounts()
	v, err := e.view(statemachine.Latest)
	if err != nil {
		return nil, err
	}
	defer func() { _ = v.close() }() // It has no iterator of its own.
	keys := 0
	err = v.visitNewest(from, false, func(item statemachine.Item) bool {
		k := c.keyOf(v.scope, item.Key)
		if !bytes.HasPrefix(item.Key, directory) || !c.mayWarm(k) {
			return false
		}
		c.fill(k, &statemachine.Event{Item: item}, evictions[c.shardOf(k)])
		*left -= int64(len(item.Key) + len(item.Value))
		keys++
		if keys == warmStep {
			next = successor(item.Key)
		}
		return next == nil && *left > 0
	})
	return next, err
}
