package btree

import "math"

// reclaimStep is how many versions one call of Reclaim frees at most.
const reclaimStep = 1024

// Size returns the approximate size in bytes of the engine's key versions and attributes, including
// compacted versions that are not freed yet. The result settled is true if all compacted versions
// have been freed. Call Size from the goroutine that writes to the engine.
func (e *Engine) Size() (bytes uint64, settled bool) {
	ev := e.events.front()
	reclaimed := ev == nil || ev.mod > e.Compacted()
	return e.bytes + e.attributes.bytes, reclaimed && e.heldBySnapshots() == 0
}

// Reclaim frees some of the key versions that compaction has made unreadable. It returns true if
// calling Reclaim again immediately might free more versions. Commits also free such versions, so
// only an idle engine needs Reclaim. Reclaim leaves the memory to the garbage collector, even if
// [Engine.ReuseMemory] was called. Call Reclaim from the goroutine that writes to the engine, while
// no batch is open.
func (e *Engine) Reclaim() (more bool) { return e.reclaim(reclaimStep, false) }

// weight is what a version adds to Engine.Size. It fits into the padding of an event.
func (v *version) weight() uint32 { return uint32(min(uint64(v.size()), math.MaxUint32)) }
