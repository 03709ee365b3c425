package pebble

import (
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// cacheScope is an engine's part of the cache. An engine gets a new one when it is opened or restored.
type cacheScope struct {
	number uint32
	// misses counts the lookups that had to search Pebble.
	misses atomic.Uint64
	// loaded is 0, or 1 more than a revision at which all live keys were put into the cache.
	loaded atomic.Uint64
	// tried is set once preload has begun.
	tried  atomic.Bool
	filter filterState
	heads  headsState
	leaves leafIndex
	// coldGets counts the gets that have found their key only in Pebble. coldDirectory is what warm is to load, or nil.
	coldGets      atomic.Uint64
	coldDirectory atomic.Pointer[[]byte]
}

func (s *Store) newScope() *cacheScope {
	return &cacheScope{number: s.scopes.Add(1), leaves: leafIndex{memory: &s.leaves}}
}

// preloadAfter is the number of misses after which an engine's keys are loaded into the cache.
const preloadAfter = 256

// covers reports whether a key that exists at a revision is in the cache, unless its shard has had
// evictions. Call it before the search: preload may add the key and finish after that.
func (s *cacheScope) covers(rev statemachine.Revision) bool {
	loaded := s.loaded.Load()
	return loaded != 0 && uint64(rev)+1 >= loaded
}

// preload puts all keys into the cache, once the engine has had preloadAfter misses. If they fit, no
// read of the latest revision and no put of a new key has to search Pebble. Otherwise it stops early.
func (e *Engine) preload() error {
	scope := e.currentScope()
	if scope.misses.Load() < preloadAfter || scope.tried.Swap(true) {
		return nil
	}
	v, err := e.view(statemachine.Latest)
	if err != nil {
		return err
	}
	defer func() { _ = v.close() }() // It has no iterator of its own.
	c, fits := e.store.cache, true
	left := len(c.shards) * shardBytes // bounds the reading of values that are too large to be cached
	err = v.visitNewest(nil, false, func(item statemachine.Item) bool {
		left -= len(item.Key) + len(item.Value)
		fits = left > 0 && c.fill(c.keyOf(v.scope, item.Key), &statemachine.Event{Item: item}, 0)
		return fits
	})
	if err == nil && fits {
		// The scan has left out the keys that were deleted while it ran, so it proves nothing about earlier revisions.
		v.scope.loaded.Store(uint64(e.held.newestRevision()) + 1)
	}
	return err
}

// GetCached tries to read a key at the latest revision from the in-memory cache. It returns the
// item, the latest revision and the engine's applied index (see [Engine.Applied]). It copies the
// key and the value into buf if they fit. If ok is true and item.Mod is 0, the key does not exist.
// If ok is false, ignore the other results and read the key through [Engine.View] instead.
// GetCached is safe for concurrent use.
func (e *Engine) GetCached(buf, key []byte) (
	item statemachine.Item, rev statemachine.Revision, applied statemachine.Index, ok bool,
) {
	for range 2 {
		e.mu.Lock()
		at, scope, closed := e.state, e.scope, e.closed
		e.mu.Unlock()
		if closed || e.store.health.err() != nil {
			break
		}
		covered := scope.covers(at.revision)
		c := e.store.cache.get(e.store.cache.keyOf(scope, key), at.revision, &buf)
		switch {
		case c.Item.Mod > at.revision: // A batch has written the key, and may have committed by now.
		case !c.found && scope.lacks(key, at.revision): // A newer filter does not answer for this revision.
			return item, at.revision, at.applied, true
		case !c.found:
			return item, at.revision, at.applied, covered && c.evictions == 0
		case c.Deleted: // Without a view, the sweeper may have removed the key's versions meanwhile.
			return item, at.revision, at.applied, c.Item.Mod != 0 || e.Compacted() <= at.revision
		default:
			return c.Item, at.revision, at.applied, c.whole
		}
	}
	return item, 0, 0, false
}

// pointReader reads single keys for a view or a batch. It is not safe for concurrent use.
type pointReader struct {
	engine *Engine
	scope  *cacheScope
	// iter is zero until Pebble is searched.
	iter reusableIterator
	// seek and copied are reused memory.
	seek, copied []byte
	log          logReader
}

// get returns the version of a key that is visible at a revision, or a delete if there is none. It is valid until
// the next call. The errors are Pebble's and the log's.
func (p *pointReader) get(key []byte, rev statemachine.Revision) (statemachine.Event, error) {
	cache := p.engine.store.cache
	k, covered := cache.keyOf(p.scope, key), p.scope.covers(rev)
	c := cache.get(k, rev, &p.copied)
	switch {
	case c.whole && c.Item.Mod <= rev:
		return c.Event, nil
	case c.found:
		return p.read(key, rev)
	case covered && c.evictions == 0, p.scope.lacks(key, rev):
		return statemachine.Event{Deleted: true}, nil
	}
	ev, err := p.readMissed(key)
	if err != nil {
		return ev, err
	}
	if ev.Deleted && rev != newest { // Puts alone, which Prefetch reads for, gain too little from a filter.
		p.engine.gotInVain(p.scope)
	}
	if !ev.Deleted && rev != newest {
		p.noteCold(k, len(ev.Item.Value))
	}
	cache.fill(k, &ev, c.evictions)
	if ev.Item.Mod > rev {
		return p.read(key, rev)
	}
	return ev, nil
}

// readMissed reads the latest version of a key that is not cached.
func (p *pointReader) readMissed(key []byte) (statemachine.Event, error) {
	if p.scope.misses.Add(1) == preloadAfter {
		notify(p.engine.store.search)
	}
	return p.read(key, newest)
}

// read is get without the cache.
func (p *pointReader) read(key []byte, rev statemachine.Revision) (statemachine.Event, error) {
	h := &p.engine.held
	if v, found := h.find(key, atRevision(rev)); found {
		if ev, held, err := p.log.event(h, v); held || err != nil {
			return ev, err
		}
		return p.read(key, rev) // A fold has just removed it.
	}
	return p.readStored(key, rev)
}

// readHeld returns a version that a scan has found to be held.
func (p *pointReader) readHeld(k heldKey) (statemachine.Event, error) {
	cache := p.engine.store.cache
	if c := cache.get(cache.keyOf(p.scope, k.key), k.rev, &p.copied); c.whole && c.Item.Mod == k.rev {
		return c.Event, nil
	}
	if ev, held, err := p.log.event(&p.engine.held, k.heldVersion); held || err != nil {
		return ev, err
	}
	return p.readStored(k.key, k.rev)
}

// readStored is get for what Pebble has.
func (p *pointReader) readStored(key []byte, rev statemachine.Revision) (ev statemachine.Event, err error) {
	e := p.engine
	e.store.health.searches.Add(1)
	e.store.blocks.noteRead(tableBlockBytes)
	if generation := e.store.generation.Load(); !p.isOpen() || p.iter.generation != generation {
		if err := p.close(); err != nil {
			return ev, err
		}
		if p.iter, err = e.openIterator(p.scope, generation, key); err != nil {
			return ev, err
		}
	}
	p.seek = e.ns.appendVersionKey(p.seek[:0], key, rev)
	if !p.iter.SeekPrefixGE(p.seek) {
		return statemachine.Event{Deleted: true}, p.iter.Error()
	}
	return versionAt(p.iter.Iterator, key)
}

// close releases the iterator. The reader can be used again.
func (p *pointReader) close() error {
	if !p.isOpen() {
		return nil
	}
	iter := p.iter
	p.iter = reusableIterator{}
	return p.engine.store.idle.release(iter)
}

func (p *pointReader) isOpen() bool { return p.iter.Iterator != nil }
