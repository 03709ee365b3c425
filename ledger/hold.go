package ledger

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/raft"
)

// hold keeps a segment's file from being removed or recycled while holding readers are in it. Its
// fields are guarded by the ledger's mutex.
type hold struct {
	id      segmentID
	readers int
	// trimmed is an index of this segment alone, as it was when a trim took it out of the log; nil
	// until then. Its entries are committed and on the disk, so it never changes.
	trimmed *index
	// head describes the entries that TrimTo has removed from the segment during the hold, or is nil. What it says
	// about later entries may be outdated.
	head *segment
}

// withHead returns the held segment s, including the entries of h.head.
func (h *hold) withHead(s *segment) *segment {
	if h.head == nil {
		return s
	}
	terms := slices.DeleteFunc(slices.Clone(h.head.terms), func(id raft.EntryID) bool { return id.Index >= s.first.Index })
	points := slices.DeleteFunc(slices.Clone(h.head.points), func(p waypoint) bool { return p.index >= s.first.Index })
	whole := *h.head
	whole.terms = append(terms, s.terms...)
	whole.points = append(points, s.points...)
	whole.tip = s.tip
	return &whole
}

// only returns an index of one segment, which may begin before the base.
func (x *index) only(s *segment) *index {
	one := &index{epoch: x.epoch, truncations: x.truncations, tip: s.tip, segs: []*segment{s}}
	one.base.ID.Index = s.first.Index - 1
	return one
}

// HoldingReader is like [Ledger.Reader], but the reader can finish reading its current segment even
// if that segment is trimmed. The reader holds its current segment, which means that the segment's
// file stays readable. At first, the current segment is the one that contains the entry at index
// "from". Each read or Seek moves the hold to the segment of the entry concerned. A read returns a
// *CompactedError only if it needs another segment that has been trimmed, or if a snapshot has
// replaced the whole log (CommitReset).
//
// A holding reader never delays a trim, and keeps at most one trimmed segment file on disk.
// Provision removes or recycles that file once no reader holds it. The records from one call of
// Reader.Batch never span two segments. The caller must close the reader. HoldingReader may be
// called from any goroutine.
func (l *Ledger) HoldingReader(from raft.Index) *Reader {
	r := l.Reader(from)
	r.holding = true
	r.Seek(from)
	return r
}

// index returns the index in which the cursor looks up entries: the ledger's, or that of the
// trimmed segment that the cursor holds. REQUIRES: the mutex.
func (c *diskCursor) index() *index {
	x, h := &c.l.idx, c.hold
	switch {
	case h == nil || h.id.epoch != x.epoch:
		return x
	case h.trimmed != nil:
		return h.trimmed
	case c.heldEntry < x.first() && len(x.segs) > 0 && x.segs[0].number == h.id.number:
		whole := x.only(h.withHead(x.segs[0]))
		whole.tail = x.tail // The rest of the segment is still in the log, and may not be on the disk yet.
		return whole
	default:
		return x
	}
}

// holdEntry moves the hold to the segment of entry i, and returns that segment's last entry. If i
// has been removed, it releases the hold. If i has not been appended yet, it releases the hold only
// if the held segment was trimmed. It returns 0 in both cases. REQUIRES: the mutex.
func (c *diskCursor) holdEntry(i raft.Index) raft.Index {
	x := &c.l.idx
	c.heldEntry = i
	if held := c.index(); held != x {
		if held.first() <= i && i <= held.tip.ID.Index {
			return held.tip.ID.Index
		}
		c.releaseHold()
	}
	if i < x.first() {
		c.releaseHold()
	}
	if i < x.first() || i > x.tip.ID.Index {
		return 0
	}
	s := x.segmentFor(i)
	if id := (segmentID{epoch: x.epoch, number: s.number}); c.hold == nil || c.hold.id != id {
		c.releaseHold()
		if c.l.holds[id] == nil {
			c.l.holds[id] = &hold{id: id}
		}
		c.hold = c.l.holds[id]
		c.hold.readers++
	}
	return s.tip.ID.Index
}

// releaseHold ends the cursor's hold, if it has one. The last reader of a trimmed segment hands it
// to the provisioner. REQUIRES: the mutex.
func (c *diskCursor) releaseHold() {
	h := c.hold
	if h == nil {
		return
	}
	c.hold = nil
	if h.readers--; h.readers > 0 {
		return
	}
	delete(c.l.holds, h.id)
	if h.trimmed != nil {
		c.l.removedSegments = append(c.l.removedSegments, h.id)
	}
}

// discard hands a segment that a trim has taken out of the log to the readers that hold it, or else
// to the provisioner. REQUIRES: the mutex.
func (l *Ledger) discard(s *segment) {
	x := &l.idx
	id := segmentID{epoch: x.epoch, number: s.number}
	h := l.holds[id]
	if h == nil {
		l.removedSegments = append(l.removedSegments, id)
		return
	}
	h.trimmed = x.only(h.withHead(s))
}

// keepHead lets holding readers finish the segment into which the base is about to move. REQUIRES: the mutex.
func (l *Ledger) keepHead(b raft.Base) {
	s := l.idx.segmentFor(b.ID.Index)
	if h := l.holds[segmentID{epoch: l.idx.epoch, number: s.number}]; h != nil {
		h.head = h.withHead(s)
	}
}
