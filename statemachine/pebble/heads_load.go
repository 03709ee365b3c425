package pebble

import (
	"cmp"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// A load adds a head for every key of an engine. From then on, a key that has none and is not in the cache does not
// exist, so no write searches Pebble. That holds for each shard until it has to drop the head of a live key.

// minHeadSearches is the fewest searches of Pebble by writes after which the heads are loaded. As for a filter, there
// must be one more for each bytesPerVainSearch of the engine's tables.
const minHeadSearches = 1024

// headsState says whether an engine's heads are loaded, or should be.
type headsState struct {
	// searches counts the keys for which batches have searched Pebble, and credit how many more than minHeadSearches
	// a load has to wait for.
	searches, credit atomic.Int64
	// tried is set once the load has begun, and loaded once it has succeeded.
	tried, loaded atomic.Bool
}

// areHeadsDue reports whether a load would pay. While the cache has evicted nothing, preload serves instead.
func (e *Engine) areHeadsDue(x *headsState) bool {
	return !x.tried.Load() && e.store.cache.hasEvicted.Load() && x.searches.Load() >= minHeadSearches+x.credit.Load()
}

// noteSearches records that a batch had to search Pebble for the heads of n keys.
func (b *batch) noteSearches(n int) {
	x := &b.scope.heads
	x.searches.Add(int64(n))
	if b.engine.areHeadsDue(x) {
		notify(b.engine.store.filter)
	}
}

// loadHeadsIfDue loads the engine's heads if that pays. Only one goroutine of a store may call it.
func (e *Engine) loadHeadsIfDue() error {
	x := &e.currentScope().heads
	if !e.areHeadsDue(x) {
		return nil
	}
	credit, err := e.scanCost()
	if err != nil {
		return err
	}
	x.credit.Store(credit)
	if !e.areHeadsDue(x) {
		return nil
	}
	return e.loadHeads()
}

// loadHeads adds a head for each live key. It stops early if they don't fit.
func (e *Engine) loadHeads() error {
	h := e.store.cache.heads
	h.setLoading(true) // First, so that the scan sees every delete whose head was dropped.
	defer h.setLoading(false)
	h.freeDeleted()
	v, err := e.view(statemachine.Latest)
	if err != nil {
		return err
	}
	v.scope.heads.tried.Store(true)
	var scratch []byte
	complete := true
	err = v.visitNewest(nil, false, func(item statemachine.Item) bool {
		k, latest := h.keyOf(v.scope.number, item.Key, &scratch), headOf(&statemachine.Event{Item: item})
		complete = h.fill(&k, &latest) && !e.isClosed() // Close waits for the view.
		return complete
	})
	err = cmp.Or(err, v.close())
	v.scope.heads.loaded.Store(complete && err == nil)
	return err
}

func (h *heads) setLoading(loading bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.loading = loading
}

// freeDeleted frees the heads of deleted keys, whose slots a load can't reuse. It must precede the load's scan, which
// then sees those deletes.
func (h *heads) freeDeleted() {
	if !h.used.Load() {
		return // Reading the shards would make their memory resident.
	}
	for i := range h.shards {
		h.mu.Lock()
		h.shards[i].freeDeleted()
		h.mu.Unlock()
	}
}

// fill adds a version that the load has read, unless the key has a head. That is then newer, or the cache has the key.
// It reports whether the shard is intact. If not, it may have dropped a newer head, so nothing is added.
func (h *heads) fill(k *headKey, latest *keyHead) (intact bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := &h.shards[k.shard]
	if s.lost == 0 && s.find(k) == nil {
		h.store(k, latest)
	}
	return s.lost == 0
}
