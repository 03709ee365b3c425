package pebble

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

const (
	// A new leaf has at most leafKeys records. Writes may double that.
	leafKeys, maxLeafKeys = 64, 128
	// maxLeafValue is the size of the largest value that a leaf has.
	maxLeafValue = 4 << 10
	// costlySteps is how many records a scan must pass for each key to be worth avoiding, even if it is rare.
	costlySteps = 32
)

// leaf has the latest version of each key in a range; see docs/internals/adr/0025-leaves.md. leafIndex.mu guards it.
type leaf struct {
	// The memory of the bounds never changes.
	keyRange
	forgotten forgotten
	// oldestDelete is at most the revision of any delete that it has, or 0 if there is none.
	oldestDelete statemachine.Revision
	// steps is about how many records a scan of the range would pass.
	steps int

	// data has leafRecords, and slots their offsets in the order of the keys. data is only appended to, so readers use it
	// without the lock.
	data  []byte
	slots []uint32

	// used is set if the leaf was read since it was rewritten, or since eviction has passed it.
	used atomic.Bool
	// idle counts the successive visits of eviction that have found it unused.
	idle int
	// claim is set while a range loads the leaf, which has no records then.
	claim *leafClaim
	// charged is its part of leafMemory.used.
	charged int64
}

// leafRecord begins with a version: its Mod, Create, Version and Lease, the sizes of its key and value, and those two.
type leafRecord []byte

const leafHeaderBytes = 40

// These stand for the size of a value that the record lacks.
const (
	sizeDeleted = math.MaxUint32
	sizeOmitted = math.MaxUint32 - 1
)

// appendLeafRecord encodes a version. With bare, only its key and revision are known.
func appendLeafRecord(dst []byte, ev *statemachine.Event, bare bool) []byte {
	item := &ev.Item
	value, size := item.Value, uint32(len(item.Value))
	switch {
	case ev.Deleted:
		value, size = nil, sizeDeleted
	case bare, len(value) > maxLeafValue:
		value, size = nil, sizeOmitted
	}
	dst = binary.LittleEndian.AppendUint64(dst, uint64(item.Mod))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(item.Create))
	dst = binary.LittleEndian.AppendUint64(dst, item.Version)
	dst = binary.LittleEndian.AppendUint64(dst, item.Lease)
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(item.Key)))
	dst = binary.LittleEndian.AppendUint32(dst, size)
	return append(append(dst, item.Key...), value...)
}

func (r leafRecord) mod() statemachine.Revision {
	return statemachine.Revision(binary.LittleEndian.Uint64(r))
}
func (r leafRecord) version() uint64   { return binary.LittleEndian.Uint64(r[16:]) }
func (r leafRecord) keyEnd() int       { return leafHeaderBytes + int(binary.LittleEndian.Uint32(r[32:])) }
func (r leafRecord) valueSize() uint32 { return binary.LittleEndian.Uint32(r[36:]) }
func (r leafRecord) deleted() bool     { return r.valueSize() == sizeDeleted }
func (r leafRecord) key() []byte       { return slices.Clip(r[leafHeaderBytes:r.keyEnd()]) }

// exact returns the record without what follows it.
func (r leafRecord) exact() leafRecord {
	end := r.keyEnd()
	if size := r.valueSize(); size < sizeOmitted {
		end += int(size)
	}
	return r[:end:end]
}

// decode sets an item to a version that is not a delete. An omitted value is empty.
func (r leafRecord) decode(item *statemachine.Item) {
	item.Mod = r.mod()
	item.Create = statemachine.Revision(binary.LittleEndian.Uint64(r[8:]))
	item.Version = r.version()
	item.Lease = binary.LittleEndian.Uint64(r[24:])
	item.Key = r.key()
	item.Value = r.exact()[r.keyEnd():]
}

func (l *leaf) at(slot uint32) leafRecord { return l.data[slot:] }

// search returns the position of the first record at or after a key.
func (l *leaf) search(key []byte) (i int, found bool) {
	return slices.BinarySearchFunc(l.slots, key, func(slot uint32, key []byte) int {
		return bytes.Compare(l.at(slot).key(), key)
	})
}

// slotsIn returns the slots of a range that overlaps the leaf's.
func (l *leaf) slotsIn(r keyRange) []uint32 {
	first, end := 0, len(l.slots)
	if bytes.Compare(l.from, r.from) < 0 {
		first, _ = l.search(r.from)
	}
	if r.to != nil && !l.endsBy(r.to) {
		end, _ = l.search(r.to)
	}
	return l.slots[first:end]
}

// store adds an exact record to the data, and returns its slot.
func (l *leaf) store(r leafRecord) uint32 {
	if r.deleted() && (l.oldestDelete == 0 || r.mod() < l.oldestDelete) {
		l.oldestDelete = r.mod()
	}
	l.data = append(l.data, r...)
	return uint32(len(l.data) - len(r))
}

// set adds or replaces the version of a key.
func (l *leaf) set(r leafRecord) {
	i, found := l.search(r.key())
	if found {
		l.slots[i] = l.store(r)
	} else {
		l.slots = slices.Insert(l.slots, i, l.store(r))
	}
}

// fits reports whether set stays within the leaf's limits.
func (l *leaf) fits(r leafRecord) bool {
	return len(l.slots) < maxLeafKeys && len(l.data)+len(r) <= cap(l.data)
}

// cost is what a scan of the range would pass for each record, in units of costlySteps.
func (l *leaf) cost() int { return l.steps / (costlySteps * (len(l.slots) + 1)) }

func (l *leaf) isCostly() bool { return l.cost() > 0 }

// hasDeletesUpTo reports whether a rewrite may forget something.
func (l *leaf) hasDeletesUpTo(horizon statemachine.Revision) bool {
	return l.oldestDelete != 0 && l.oldestDelete <= horizon
}

// size is about the leaf's memory.
func (l *leaf) size() int64 {
	return int64(256 + 2*len(l.from) + len(l.to) + cap(l.data) + 4*cap(l.slots) + l.forgotten.size())
}

// spareBytes is the least space for writes that a leaf gets when a write has filled it.
const spareBytes = 1 << 10

// rewrite returns new leaves for the same range, without the deletes up to horizon. With spare, they have space for
// writes. It ruins the slots of l.
func (l *leaf) rewrite(horizon statemachine.Revision, spare bool) []*leaf {
	var run forgottenRun
	slots := slices.DeleteFunc(l.slots, func(slot uint32) bool {
		r := l.at(slot)
		if !r.deleted() || r.mod() > horizon {
			return false
		}
		if run.last == 0 {
			run.from = r.key()
		}
		run.to = r.key()
		run.last = max(run.last, r.mod())
		return true
	})
	steps := l.steps + 2*(len(l.slots)-len(slots)) // Each delete has a version before it.
	forgotten := l.forgotten
	if run.last != 0 {
		run.keyRange = keyRange{append([]byte{}, run.from...), successor(run.to)}
		forgotten = forgotten.with(run)
	}
	parts := make([]*leaf, max((len(slots)+leafKeys-1)/leafKeys, 1))
	from := l.from
	for i := range parts {
		end := len(slots) / (len(parts) - i)
		p := &leaf{keyRange: keyRange{from, l.to}, forgotten: forgotten, steps: steps / len(parts), idle: l.idle}
		if end < len(slots) {
			p.to = append([]byte{}, l.at(slots[end]).key()...)
		}
		p.fill(l, slots[:end], spare)
		parts[i], from, slots = p, p.to, slots[end:]
	}
	return parts
}

// fill appends records of another leaf, which follow those of l.
func (l *leaf) fill(source *leaf, slots []uint32, spare bool) {
	size := 0
	for _, slot := range slots {
		size += len(source.at(slot).exact())
	}
	if spare {
		size += max(size, spareBytes)
	}
	l.data = slices.Grow(l.data, size)
	l.slots = slices.Grow(l.slots, len(slots))
	for _, slot := range slots {
		l.slots = append(l.slots, l.store(source.at(slot).exact()))
	}
}

// mayJoin reports whether a leaf and a later one are small neighbors.
func (l *leaf) mayJoin(next *leaf) bool {
	return l.claim == nil && next.claim == nil && bytes.Equal(l.to, next.from) &&
		len(l.slots)+len(next.slots) <= leafKeys
}

// join takes over the keys of the next leaf.
func (l *leaf) join(next *leaf) {
	l.fill(next, next.slots, false)
	l.to = next.to
	l.forgotten = l.forgotten.with(next.forgotten...)
	l.steps += next.steps
}
