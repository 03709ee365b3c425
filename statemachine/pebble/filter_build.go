package pebble

import (
	"cmp"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// A build reads all keys, so it waits until searches in vain have cost a good part of that: there must
// have been minVainSearches, and one more for each bytesPerVainSearch of the engine's tables.
const minVainSearches, bytesPerVainSearch = 256, 16 << 10

// getsPerVainSearch is how many gets count as one search. Pebble's own filters answer a get, whereas a range reads
// a block of each level.
const getsPerVainSearch = 128

// filterState has an engine's keyFilter. Only engines that often read what does not exist get one.
type filterState struct {
	// ready is nil or the filter. A batch adds its keys before they become visible, so a reader must
	// choose its revision before it loads the filter.
	ready atomic.Pointer[keyFilter]
	// building is nil or the next filter. It is guarded by Engine.creating.
	building *keyFilter
	writer   filterWriter
	// vain counts the searches of Pebble that a filter could have saved, and credit how many more must
	// happen before a build is considered, beyond minVainSearches.
	vain, credit atomic.Int64
	// vainGets counts the gets of missing keys.
	vainGets atomic.Int64
}

// lacks reports whether a key or directory certainly does not exist at a revision.
func (s *cacheScope) lacks(name []byte, rev statemachine.Revision) bool {
	return s.filter.ready.Load().lacks(name, rev)
}

func (x *filterState) due() bool {
	if f := x.ready.Load(); f != nil && !f.outgrown() {
		return false
	}
	return x.vain.Load() >= minVainSearches+x.credit.Load()
}

// searchedInVain records that Pebble was searched for a key or directory that does not exist.
func (e *Engine) searchedInVain(scope *cacheScope) {
	if scope.filter.vain.Add(1)%minVainSearches == 0 && scope.filter.due() {
		notify(e.store.filter)
	}
}

// gotInVain is searchedInVain for a get.
func (e *Engine) gotInVain(scope *cacheScope) {
	if scope.filter.vainGets.Add(1)%getsPerVainSearch == 0 {
		e.searchedInVain(scope)
	}
}

// add adds a key that is being created. Engine.creating is held.
func (x *filterState) add(key []byte) {
	for _, f := range [...]*keyFilter{x.ready.Load(), x.building} {
		if f != nil {
			x.writer.filter = f
			x.writer.add(key)
			x.writer.flush()
		}
	}
	x.writer.filter = nil
}

// filterLoop builds filters and loads heads. That can take seconds, for which cacheLoop must not wait. Reads
// and writes work without them, and a failure of the store is reported by every other call.
func (s *Store) filterLoop() {
	for {
		select {
		case <-s.filter:
		case <-s.health.closing:
			return
		}
		for _, e := range s.open() {
			_ = e.loadHeadsIfDue()
			_ = e.buildFilterIfDue()
		}
	}
}

// buildFilterIfDue builds the engine's filter if that pays. Only one goroutine of a store may call it.
func (e *Engine) buildFilterIfDue() error {
	x := &e.currentScope().filter
	if !x.due() {
		return nil
	}
	credit, err := e.scanCost()
	if err != nil {
		return err
	}
	x.credit.Store(credit)
	if !x.due() {
		return nil
	}
	built, err := e.buildFilter(e.store.freeFilterWords(e))
	if built {
		x.vain.Store(0)
	} else {
		x.credit.Store(16 * x.vain.Load()) // The keys don't fit, which is unlikely to change soon.
	}
	return err
}

// scanCost returns how many searches of Pebble justify reading all keys.
func (e *Engine) scanCost() (searches int64, _ error) {
	if err := e.enter(); err != nil {
		return 0, err
	}
	defer e.store.leave()
	size, err := e.store.db.EstimateDiskUsage(e.lower, e.upper)
	return int64(size / bytesPerVainSearch), err
}

// freeFilterWords returns how much of the memory for filters the other engines leave to e.
func (s *Store) freeFilterWords(e *Engine) int {
	free := s.filterWords
	for _, other := range s.open() {
		if f := other.currentScope().filter.ready.Load(); f != nil && other != e {
			free -= len(f.words)
		}
	}
	return free
}

// buildFilter replaces the filter with one of at most the given size, or with none if the keys don't fit.
func (e *Engine) buildFilter(words int) (built bool, err error) {
	if words < minFilterWords {
		return false, nil
	}
	f := &keyFilter{words: make([]atomic.Uint64, floorPowerOfTwo(words))}
	// With the lock, each new key is either found by the scan, or added by its batch.
	e.creating.Lock()
	v, err := e.view(statemachine.Latest)
	if err != nil {
		e.creating.Unlock()
		return false, err
	}
	x := &v.scope.filter
	x.building = f
	e.creating.Unlock()

	w, keys := filterWriter{filter: f}, 0
	err = v.visitNewest(nil, true, func(item statemachine.Item) bool {
		w.add(item.Key)
		keys++
		return keys%1024 != 0 || (f.holds(uselessWord) && !e.isClosed()) // Close waits for the view.
	})
	w.flush()
	f.since = e.held.newestRevision() // The scan has left out the keys that were deleted while it ran.
	err = cmp.Or(err, v.close())

	e.creating.Lock()
	defer e.creating.Unlock()
	x.building = nil
	// Neither condition is ever undone, so this also detects a scan that has stopped early.
	if err != nil || !f.holds(uselessWord) || e.isClosed() {
		x.ready.Store(nil)
		return false, err
	}
	growth := 2
	if x.ready.Load() != nil { // The keys have outgrown a filter, and are likely to go on growing.
		growth = 16
	}
	x.ready.Store(f.shrunk(growth))
	return true, nil
}
