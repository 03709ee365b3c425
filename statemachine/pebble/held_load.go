package pebble

import "sync/atomic"

// maxHeldUnit is the largest unit of heldLimits. It bounds what is replayed after a crash.
const maxHeldUnit = 8 << 20

// spillFiles is about how many spill files a store has at most.
const spillFiles = 10

// heldLimits bound what the engines of a store hold together. Commits wait once one is reached.
type heldLimits struct {
	// versions limits the memory of the versions, and the time for the replay; see heldLoad.replay.
	versions int64
	// keyBytes limits heldKeys.
	keyBytes int64
	// pageBytes and fileBytes limit the logs in memory and in spill files.
	pageBytes, fileBytes int64
	// batchBytes is about the largest batch that a fold writes.
	batchBytes int64
}

// newHeldLimits returns limits in proportion to a unit of memory; see Options.heldUnit.
func newHeldLimits(unit int64) heldLimits {
	return heldLimits{
		versions: 4 * unit / slotBytes, keyBytes: 5 * unit / 2, pageBytes: 2 * unit, fileBytes: 40 * unit,
		batchBytes: 3 * unit,
	}
}

// The levels of a load, in eighths of the limits.
const (
	// loadFolds is where folds begin.
	loadFolds = 6
	// loadHurries is where background work stops making pauses for the commits.
	loadHurries = 7
	loadFull    = 8
)

// heldUsage is what one engine holds. engines is 1 if that includes a commit.
type heldUsage struct{ versions, entries, keyBytes, engines int64 }

// heldLoad is what the engines of a store hold together. It is safe for concurrent use.
type heldLoad struct {
	limits                               heldLimits
	versions, entries, keyBytes, engines atomic.Int64
	pageBytes, fileBytes                 atomic.Int64
	// exceedsCache is set once the cache has evicted a key. Until then, a replay loads all keys in one scan.
	exceedsCache atomic.Bool
}

func (l *heldLoad) change(from, to heldUsage) {
	l.versions.Add(to.versions - from.versions)
	l.entries.Add(to.entries - from.entries)
	l.keyBytes.Add(to.keyBytes - from.keyBytes)
	l.engines.Add(to.engines - from.engines)
}

// reaches reports whether any part of the load is at a level, and a fold can lower it. Without a commit to fold, the
// load is that of open batches, which would wait for ever.
func (l *heldLoad) reaches(level int64) bool {
	reaches := func(used, limit int64) bool { return used*loadFull >= limit*level }
	switch {
	case l.engines.Load() == 0:
		return false
	case reaches(l.replay(), l.limits.versions), reaches(l.keyBytes.Load(), l.limits.keyBytes):
		return true
	}
	return reaches(l.pageBytes.Load(), l.limits.pageBytes) || reaches(l.fileBytes.Load(), l.limits.fileBytes)
}

// keyBytesPerVersion is how many bytes of heldKeys take as long to replay as one version. The replay may have to
// search Pebble for each key.
const keyBytesPerVersion = 20

// batchLimit returns the size of a fold's batch. A large one pays by leaving versions out, which it hardly can if the
// keys are too many for the cache.
func (l *heldLoad) batchLimit() int {
	if l.exceedsCache.Load() {
		return int(l.limits.batchBytes / 3 * 2)
	}
	return int(l.limits.batchBytes)
}

// replay estimates the work of a replay, in versions.
func (l *heldLoad) replay() int64 {
	work := max(l.versions.Load(), l.entries.Load())
	if l.exceedsCache.Load() {
		work += l.keyBytes.Load() / keyBytesPerVersion
	}
	return work
}
