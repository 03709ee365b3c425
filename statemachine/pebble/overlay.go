package pebble

import (
	"bytes"
	"slices"
	"sync"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// overlay holds the newest version of each key that a batch has written, and the memory of the
// slices that the batch has returned.
type overlay struct {
	overlayTable
	arena []byte
}

// overlayTable is the part of an overlay to which no returned slice refers, so another engine can reuse it.
type overlayTable struct {
	// index is a hash table with linear probing, at most half full. A slot holds an index into
	// events plus 1, or 0. hashes has the hash of each event's key.
	index  []int32
	events []statemachine.Event
	hashes []uint64
	// stored reports for each event whether its key existed before the batch.
	stored []bool
	sorted []int32 // events in order of key, made by merge
	added  []int32 // reused by order
}

const (
	// arenaBytes is the size of a piece of memory that slices are cut from.
	arenaBytes = 64 << 10
	// keptEvents is the maximum size of a table that is reused, and ownEvents that of one which an engine keeps.
	keptEvents = 16 << 10
	ownEvents  = 64
	// minSlots is the initial size of the index, a power of two.
	minSlots = 64
)

// spareTables has the large tables between batches, so that an engine that was busy once does not hold one for good.
var spareTables sync.Pool // of *overlayTable

// reset empties the overlay. The memory of the slices that copy returned may be reused afterwards.
func (o *overlay) reset() {
	if o.index == nil {
		if spare, ok := spareTables.Get().(*overlayTable); ok {
			o.overlayTable = *spare
		} else {
			o.index = make([]int32, minSlots)
		}
	}
	o.index = o.index[:minSlots]
	clear(o.index)
	o.events, o.hashes, o.sorted, o.arena = o.events[:0], o.hashes[:0], o.sorted[:0], o.arena[:0]
	o.stored = o.stored[:0]
}

// release lets go of the batch's values, and of a large table. The slices that copy returned stay valid.
func (o *overlay) release() {
	clear(o.events)
	if cap(o.events) <= ownEvents {
		return
	}
	if len(o.events) <= keptEvents {
		spareTables.Put(new(o.overlayTable))
	}
	o.overlayTable = overlayTable{}
}

// copy returns a copy that is valid until reset.
func (o *overlay) copy(b []byte) []byte {
	if len(b) > cap(o.arena)-len(o.arena) {
		if len(b) > arenaBytes/4 {
			return bytes.Clone(b)
		}
		o.arena = make([]byte, 0, arenaBytes)
	}
	at := len(o.arena)
	o.arena = append(o.arena, b...)
	return o.arena[at:len(o.arena):len(o.arena)]
}

// slot returns the slot of a key, or the empty one that it would get.
func (o *overlay) slot(hash uint64, key []byte) *int32 {
	for i := hash; ; i++ {
		s := &o.index[i&uint64(len(o.index)-1)]
		if *s == 0 || o.hashes[*s-1] == hash && bytes.Equal(o.events[*s-1].Item.Key, key) {
			return s
		}
	}
}

func (o *overlay) get(k cacheKey) (statemachine.Event, bool) {
	if s := *o.slot(k.hash, k.key); s != 0 {
		return o.events[s-1], true
	}
	return statemachine.Event{}, false
}

// set replaces the version of a key. The event's slices must come from the overlay's copy method. existed reports
// whether the key existed before this version.
func (o *overlay) set(k cacheKey, ev statemachine.Event, existed bool) {
	s := o.slot(k.hash, k.key)
	if *s != 0 {
		o.events[*s-1] = ev
		return
	}
	o.events, o.hashes = append(o.events, ev), append(o.hashes, k.hash)
	o.stored = append(o.stored, existed)
	if *s = int32(len(o.events)); 2*len(o.events) > len(o.index) {
		slots := 4 * len(o.index)
		o.index = slices.Grow(o.index[:0], slots)[:slots]
		clear(o.index)
		for i, hash := range o.hashes {
			*o.slot(hash, o.events[i].Item.Key) = int32(i + 1)
		}
	}
}

// order adds the keys that are new since its last call to sorted. A batch can have a range after each
// few writes, so it compares only the new keys.
func (o *overlay) order() {
	end := len(o.sorted)
	o.added = o.added[:0]
	for i := end; i < len(o.events); i++ {
		o.added = append(o.added, int32(i))
	}
	slices.SortFunc(o.added, func(i, j int32) int { return bytes.Compare(o.events[i].Item.Key, o.events[j].Item.Key) })
	o.sorted = append(o.sorted, o.added...)
	for n, i := range slices.Backward(o.added) {
		at := o.search(o.sorted[:end], o.events[i].Item.Key)
		copy(o.sorted[at+n+1:], o.sorted[at:end])
		o.sorted[at+n] = i
		end = at
	}
}

// search returns the position of the first of the sorted events whose key is at least key.
func (o *overlay) search(sorted []int32, key []byte) int {
	at, _ := slices.BinarySearchFunc(sorted, key, func(i int32, key []byte) int {
		return bytes.Compare(o.events[i].Item.Key, key)
	})
	return at
}

// within returns the events of a range in order of key. The result is valid until the next write.
func (o *overlay) within(r keyRange) []int32 {
	o.order()
	sorted := o.sorted[o.search(o.sorted, r.from):]
	if r.to == nil {
		return sorted
	}
	return sorted[:o.search(sorted, r.to)]
}

// gain returns what the batch's writes to the key of an event add to the number of keys: 1, 0 or -1.
func (o *overlay) gain(event int) int {
	switch exists := !o.events[event].Deleted; {
	case exists == o.stored[event]:
		return 0
	case exists:
		return 1
	}
	return -1
}

// merge calls fn for the live keys of a range, in its order. It merges the keys that stored returns with those
// of the overlay, which take precedence.
func (o *overlay) merge(
	opts statemachine.RangeOptions, stored func() (statemachine.Item, bool, error), fn func(statemachine.Item) bool,
) error {
	written := o.within(keyRange{opts.From, opts.To})
	at, direction := 0, 1
	if opts.Reverse {
		at, direction = len(written)-1, -1
	}
	item, more, err := stored()
	for err == nil {
		var own *statemachine.Event
		if at >= 0 && at < len(written) {
			own = &o.events[written[at]]
		}
		if own == nil && !more {
			return nil
		}
		if own == nil || (more && direction*bytes.Compare(item.Key, own.Item.Key) < 0) {
			if !fn(item) {
				return nil
			}
			item, more, err = stored()
			continue
		}
		at += direction
		if more && bytes.Equal(item.Key, own.Item.Key) {
			if item, more, err = stored(); err != nil {
				return err
			}
		}
		if !own.Deleted && !fn(own.Item) {
			return nil
		}
	}
	return err
}
