package pebble

import (
	"cmp"
	"slices"
	"sync"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

const (
	// A load ends after loadKeys keys or loadBytes. The range is then a long scan.
	loadKeys, loadBytes = 512, 256 << 10
	// maxClaimBytes limits leafClaim.written.
	maxClaimBytes = 1 << 20
)

// leafClaim notes the writes to a range while it is loaded. leafIndex.mu guards it.
type leafClaim struct {
	// written has leafRecords, in the order of their writing. It has all for the keys in intact.
	written []byte
	intact  keyRange
	reverse bool
}

// note adds a write. Without space for it, the claim gives up the keys from that one on. What it keeps is often what
// has made the load slow, such as the deleted head of a queue.
func (c *leafClaim) note(r leafRecord) {
	switch {
	case !c.intact.has(r.key()):
	case len(c.written)+len(r) <= maxClaimBytes:
		c.written = append(c.written, r...)
	case c.reverse:
		c.intact.from = successor(r.key())
	default:
		c.intact.to = append([]byte{}, r.key()...)
	}
}

// claim adds a leaf that only notes writes. It returns nil if a part of the range has a leaf by now.
func (x *leafIndex) claim(r keyRange, reverse bool) *leaf {
	l := &leaf{keyRange: r.clone()}
	l.claim = &leafClaim{intact: l.keyRange, reverse: reverse}
	x.mu.Lock()
	defer x.mu.Unlock()
	if last := x.before(r.to); x.closed || (last != nil && !last.endsBy(r.from)) {
		return nil
	}
	x.add(l)
	return l
}

// finish replaces a claim with what was loaded, unless that is nil.
func (x *leafIndex) finish(claimed, loaded *leaf) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.closed {
		return
	}
	x.remove(claimed)
	claim := claimed.claim
	claimed.claim = nil // The set may still point to the leaf.
	if loaded == nil {
		return
	}
	intact := loaded.within(claim.intact)
	if intact.empty() {
		return
	}
	loaded.slots = append(loaded.slots[:0], loaded.slotsIn(intact)...)
	loaded.keyRange = intact
	for written := claim.written; len(written) > 0; {
		r := leafRecord(written).exact()
		if intact.has(r.key()) {
			loaded.set(r)
		}
		written = written[len(r):]
	}
	parts := loaded.rewrite(x.currentHorizon(), false)
	if claim.reverse {
		slices.Reverse(parts)
	}
	for i, p := range parts {
		if !x.memory.admits(p) {
			notify(x.memory.tight)
			parts = parts[:i] // The first parts are where a queue has its deletes.
			break
		}
		x.add(p)
	}
	x.settle(parts)
}

// leafLoad is the memory of a load.
type leafLoad struct {
	leaf
	record []byte
	// lastForgotten is the revision of the newest delete that was left out.
	lastForgotten statemachine.Revision
	// keys counts the keys that are live, or may be for the reader. bytes is the size of the versions in the leaf.
	keys, bytes int
}

var idleLoads = sync.Pool{New: func() any { return new(leafLoad) }}

func (l *leafLoad) isFull() bool { return l.keys >= loadKeys || l.bytes >= loadBytes }

// take adds a version, unless it is a delete up to horizon.
func (l *leafLoad) take(ev *statemachine.Event, horizon statemachine.Revision, bare bool) {
	if ev.Deleted && ev.Item.Mod <= horizon {
		l.lastForgotten = max(l.lastForgotten, ev.Item.Mod)
		return
	}
	l.bytes += leafHeaderBytes + len(ev.Item.Key) + len(ev.Item.Value)
	l.record = appendLeafRecord(l.record[:0], ev, bare)
	l.slots = append(l.slots, l.store(l.record))
}

// load reads the beginning of a part from the held commits and Pebble, and returns what it has read. If claimed is
// not nil, it covers the part.
func (r *rangeRead) load(part keyRange, claimed *leaf) (_ keyRange, err error) {
	l := idleLoads.Get().(*leafLoad)
	defer idleLoads.Put(l)
	*l = leafLoad{leaf: leaf{keyRange: part, data: l.data[:0], slots: l.slots[:0]}, record: l.record}
	var kept *leaf
	if claimed != nil {
		l.keyRange = claimed.keyRange
		defer func() { r.leaves.finish(claimed, kept) }()
	}
	s := r.engine.scan(r.scope, part, r.Reverse)
	s.bare = r.bare
	if r.long {
		s.most = maxHeldKeys // Each smaller part would cost a seek.
	}
	err = r.fill(l, s, claimed != nil)
	l.steps = s.steps()
	r.steps += l.steps
	r.loadedBytes += l.bytes
	if err = cmp.Or(err, s.close()); err != nil {
		return part, err
	}
	if r.Reverse {
		slices.Reverse(l.slots)
	}
	r.long = r.long || l.isFull()
	// A Bloom filter remembers the absence of a name in far less memory.
	isAbsentName := l.keys == 0 && part.isName()
	if isAbsentName {
		r.engine.searchedInVain(r.scope)
	}
	switch memory := r.leaves.memory; {
	case l.steps >= costlySteps*(l.keys+1):
	case r.long, isAbsentName:
		return l.keyRange, nil
	case !memory.fits(int64(len(l.data))):
		notify(memory.tight)
		return l.keyRange, nil
	}
	kept = &l.leaf
	if l.lastForgotten != 0 {
		l.forgotten = forgotten{{l.keyRange, l.lastForgotten}}
	}
	return l.keyRange, nil
}

// fill passes the versions of a scan to the caller and to a load. If it ends early, it shortens the load's range.
func (r *rangeRead) fill(l *leafLoad, s *scan, mayKeep bool) error {
	horizon := r.leaves.currentHorizon()
	for {
		ev, ok, err := s.next()
		if err != nil || !ok {
			return err
		}
		if !ev.Deleted || ev.Item.Mod > r.rev {
			l.keys++
		}
		l.take(&ev, horizon, r.bare)
		if err := r.passLoaded(&ev); err != nil {
			return err
		}
		// If Pebble's iterator is ahead, it may have passed many deletes. The leaf must include those, or the next
		// load would pass them again.
		ends := r.stopped
		if ends && mayKeep && s.ahead {
			ends = s.steps() < costlySteps*(l.keys+1)
		}
		switch {
		case !ends && !l.isFull():
		case r.Reverse:
			l.from = append([]byte{}, ev.Item.Key...)
			return nil
		default:
			l.to = successor(ev.Item.Key)
			return nil
		}
	}
}

// passLoaded passes the key of a latest version to the caller, as it is at the read's revision.
func (r *rangeRead) passLoaded(ev *statemachine.Event) error {
	switch {
	case r.stopped:
	case ev.Item.Mod > r.rev:
		return r.passRead(r.points.read, ev.Item.Key)
	case !ev.Deleted:
		r.pass(&ev.Item)
	}
	return nil
}
