package pebble

import (
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/store/keyset"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// recentDeletes is how many deletes lie between two horizons. Leaves keep the deletes of the revisions since the last
// but one, for readers that are behind.
const recentDeletes = 512

// leafIndex has an engine's leaves. It is safe for concurrent use.
type leafIndex struct {
	memory *leafMemory
	// inUse is set before the first leaf is added. Until then, writes take no lock. It stays set, because there is
	// no leaf either while the only one is being replaced, and a write must wait for the new one.
	inUse atomic.Bool
	// horizon is the revision up to which leaves forget deletes.
	horizon atomic.Uint64
	// Only the writer uses these. nextHorizon follows horizon once deletes has reached recentDeletes.
	nextHorizon statemachine.Revision
	deletes     int

	mu sync.RWMutex
	// byFrom has each leaf under its lower bound. It is nil until there has been one.
	byFrom *keyset.Set[*leaf]
	// hand is the key at which eviction continues.
	hand   []byte
	closed bool
}

// begin sets the revision that the engine has at first.
func (x *leafIndex) begin(rev statemachine.Revision) {
	x.horizon.Store(uint64(rev))
	x.nextHorizon = rev
}

func (x *leafIndex) currentHorizon() statemachine.Revision {
	return statemachine.Revision(x.horizon.Load())
}

// before returns the last leaf that begins before a key, or the last of all if key is nil. REQUIRES: mu.
func (x *leafIndex) before(key []byte) (found *leaf) {
	if x.byFrom != nil {
		x.byFrom.Descend(key, func(_ []byte, l *leaf) bool {
			found = l
			return false
		})
	}
	return found
}

// from returns the first leaf that begins at or after a key. REQUIRES: mu.
func (x *leafIndex) from(key []byte) (found *leaf) {
	if x.byFrom != nil {
		x.byFrom.Ascend(key, func(_ []byte, l *leaf) bool {
			found = l
			return false
		})
	}
	return found
}

// covering returns the leaf whose range has a key, or nil. REQUIRES: mu.
func (x *leafIndex) covering(key []byte) *leaf {
	var buffer [128]byte
	l := x.before(append(append(buffer[:0], key...), 0))
	if l == nil || l.endsBy(key) {
		return nil
	}
	return l
}

// find returns the first part of a range, or in reverse the last, that either has one leaf or none. REQUIRES: mu.
func (x *leafIndex) find(r keyRange, reverse bool) (part keyRange, _ *leaf) {
	if reverse {
		switch l := x.before(r.to); {
		case l == nil:
			return r, nil
		case l.to == nil, r.endsBy(l.to):
			return r.within(l.keyRange), l
		default:
			return r.within(keyRange{from: l.to}), nil
		}
	}
	if l := x.covering(r.from); l != nil {
		return r.within(l.keyRange), l
	}
	if next := x.from(r.from); next != nil {
		return r.within(keyRange{to: next.from}), nil
	}
	return r, nil
}

// add adds a leaf that overlaps no other. REQUIRES: mu.
func (x *leafIndex) add(l *leaf) {
	if x.byFrom == nil {
		x.byFrom = keyset.New[*leaf]()
		x.inUse.Store(true)
	}
	x.byFrom.Add(l.from, l)
	x.memory.charge(l, l.size())
}

// remove removes a leaf. REQUIRES: mu.
func (x *leafIndex) remove(l *leaf) {
	x.byFrom.Remove(l.from)
	x.memory.charge(l, 0)
	l.data, l.slots = nil, nil // The set may still point to it.
}

// write passes a new version to the leaf of its key. The held versions must have it already, because a load that
// begins afterwards finds it only there. scratch is reused memory.
func (x *leafIndex) write(ev *statemachine.Event, scratch *[]byte) {
	if ev.Deleted {
		x.noteDelete(ev.Item.Mod)
	}
	if !x.covers(ev.Item.Key) {
		return
	}
	*scratch = appendLeafRecord((*scratch)[:0], ev, false)
	record := leafRecord(*scratch)
	x.mu.Lock()
	defer x.mu.Unlock()
	switch l := x.covering(ev.Item.Key); {
	case l == nil:
	case l.claim != nil:
		l.claim.note(record)
	case l.fits(record):
		l.set(record)
		x.memory.charge(l, l.size())
	case (l.used.Load() || l.isCostly()) && x.memory.admits(l):
		l.set(record)
		x.replace(l, true)
	default:
		x.remove(l)
	}
}

// covers reports whether a key has a leaf, without making readers wait.
func (x *leafIndex) covers(key []byte) bool {
	if !x.inUse.Load() {
		return false
	}
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.covering(key) != nil
}

func (x *leafIndex) noteDelete(rev statemachine.Revision) {
	x.deletes++
	if x.deletes == recentDeletes {
		x.horizon.Store(uint64(x.nextHorizon))
		x.nextHorizon = rev
		x.deletes = 0
	}
}

// replace rewrites a leaf, for a write or else for a reader. REQUIRES: mu.
func (x *leafIndex) replace(l *leaf, forWrite bool) {
	parts := l.rewrite(x.currentHorizon(), forWrite)
	x.remove(l)
	for _, p := range parts {
		x.add(p)
	}
	if !forWrite {
		x.settle(parts)
	}
}

// settle marks the new leaves of a reader as used, and joins a single one with its neighbors. REQUIRES: mu.
func (x *leafIndex) settle(parts []*leaf) {
	for _, p := range parts {
		p.used.Store(true)
	}
	if len(parts) != 1 {
		return // Several are each half full.
	}
	l := parts[0]
	for previous := x.before(l.from); previous != nil && previous.mayJoin(l); previous = x.before(l.from) {
		x.join(previous, l)
		l = previous
	}
	if l.to == nil {
		return
	}
	if next := x.from(l.to); next != nil && l.mayJoin(next) {
		x.join(l, next)
	}
}

// join makes two neighbors one. REQUIRES: mu.
func (x *leafIndex) join(l, next *leaf) {
	l.join(next)
	l.used.Store(true)
	x.remove(next)
	x.memory.charge(l, l.size())
}

// forgetDeletes rewrites the leaf of a key without its old deletes.
func (x *leafIndex) forgetDeletes(key []byte) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if l := x.covering(key); l != nil && l.hasDeletesUpTo(x.currentHorizon()) {
		x.replace(l, false)
	}
}

// close drops all leaves, and lets no new one in.
func (x *leafIndex) close() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.closed = true
	for l := x.from(nil); l != nil; l = x.from(nil) {
		x.remove(l)
	}
}
