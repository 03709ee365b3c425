package pebble

import (
	"cmp"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// rangeRead visits the live keys of a range at a revision. It reads the leaves, and loads those that are missing.
// Its caller is between enter and leave.
type rangeRead struct {
	statemachine.RangeOptions
	engine *Engine
	scope  *cacheScope
	rev    statemachine.Revision
	// bare is set if the caller needs only the keys.
	bare bool
	// long is set if the range is a part of a long scan, which keeps only costly leaves.
	long bool

	leaves *leafIndex
	fn     func(statemachine.Item) bool
	// stopped is set once fn has returned false, or unusable says why the store can't be read any more.
	stopped  bool
	unusable error
	// points reads the versions that a leaf lacks.
	points pointReader
	// steps and loadedBytes are the work of its loads.
	steps, loadedBytes int
}

// run calls fn for each item, until it returns false.
func (r *rangeRead) run(fn func(statemachine.Item) bool) (err error) {
	rest := keyRange{r.From, r.To}
	if rest.isName() && r.scope.lacks(r.From, r.rev) {
		return nil
	}
	if rest.from == nil {
		rest.from = []byte{} // It may become the end of the rest.
	}
	r.leaves, r.fn = &r.scope.leaves, fn
	r.points.engine, r.points.scope = r.engine, r.scope
	store := r.engine.store
	for err == nil && !r.stopped && !rest.empty() {
		var part keyRange
		part, err = r.step(rest)
		rest = rest.after(part, r.Reverse)
	}
	if r.steps > 0 {
		store.blocks.noteRead(int64(r.loadedBytes))
	}
	return cmp.Or(store.health.check(cmp.Or(err, r.points.close())), r.unusable)
}

// step reads the first part of a range, or in reverse the last, and returns that part.
func (r *rangeRead) step(rest keyRange) (keyRange, error) {
	x := r.leaves
	x.mu.RLock()
	part, l := x.find(rest, r.Reverse)
	switch {
	case l == nil:
		x.mu.RUnlock()
		return r.load(part, x.claim(part, r.Reverse))
	case l.claim != nil:
		x.mu.RUnlock()
		return r.load(part, nil)
	}
	if unknown, found := l.forgotten.unknownAt(r.rev); found && !part.within(unknown).empty() {
		known := part.after(unknown, !r.Reverse) // The read meets these keys first.
		if known.empty() {
			x.mu.RUnlock()
			return r.load(part.within(unknown), nil)
		}
		part = known
	}
	var buffer [maxLeafKeys]uint32
	data, slots := l.data, append(buffer[:0], l.slotsIn(part)...)
	hasOldDeletes := l.hasDeletesUpTo(x.currentHorizon())
	if !l.used.Load() {
		l.used.Store(true)
	}
	x.mu.RUnlock()
	if hasOldDeletes {
		x.forgetDeletes(part.from)
	}
	return part, r.passRecords(data, slots)
}

// passRecords passes the keys of a leaf to the caller, as they are at the read's revision.
func (r *rangeRead) passRecords(data []byte, slots []uint32) (err error) {
	var item statemachine.Item
	for i := 0; i < len(slots) && !r.stopped && err == nil; i++ {
		slot := slots[i]
		if r.Reverse {
			slot = slots[len(slots)-1-i]
		}
		switch record := leafRecord(data[slot:]); {
		case record.mod() > r.rev:
			err = r.passRead(r.points.read, record.key())
		case record.deleted():
		case r.needsGet(record):
			err = r.passRead(r.points.get, record.key())
		default:
			record.decode(&item)
			r.pass(&item)
		}
	}
	return err
}

// needsGet reports whether a record lacks something that the caller needs.
func (r *rangeRead) needsGet(record leafRecord) bool {
	if r.bare || record.valueSize() != sizeOmitted {
		return false
	}
	return !r.KeysOnly || record.version() == 0 // A bare scan has no version.
}

// passRead passes a key to the caller if a method of pointReader finds it.
func (r *rangeRead) passRead(read func([]byte, statemachine.Revision) (statemachine.Event, error), key []byte) error {
	ev, err := read(key, r.rev)
	if err == nil && !ev.Deleted {
		ev.Item.Key = key
		r.pass(&ev.Item)
	}
	return err
}

// pass calls fn. It stops once the store closes or has failed, so that a long range does not delay that.
func (r *rangeRead) pass(item *statemachine.Item) {
	if r.KeysOnly {
		item.Value = nil
	}
	more := r.fn(*item)
	if more {
		r.unusable = r.engine.store.health.usable()
	}
	r.stopped = !more || r.unusable != nil
}
