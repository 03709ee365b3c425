package ledger

import "github.com/ledgerkv/ledgerkv/raft"

// hold keeps a segment's file from being removed or recycled while holding readers are in it. Its
// fields are guarded by the ledger's mutex.
type hold struct {
	id      segmentID
	readers int
	// trimmed is an index of this segment alone, as it was when a trim took it out of the log; nil
	// until then. Its entries are committed and on the disk, so it never changes.
	trimmed *index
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
	if h := c.hold; h != nil && h.trimmed != nil && h.id.epoch == c.l.idx.epoch {
		return h.trimmed
	}
	return &c.l.idx
}

// holdEntry moves the hold to the segment of entry i, and returns that segment's last entry. If i
// has been removed, it releases the hold. If i has not been appended yet, it releases the hold only
// if the held segment was trimmed. It returns 0 in both cases. REQUIRES: the mutex.
func (c *diskCursor) holdEntry(i raft.Index) raft.Index {
	x := &c.l.idx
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
	h.trimmed = &index{epoch: x.epoch, truncations: x.truncations, tip: s.tip, segs: []*segment{s}}
	h.trimmed.base.ID.Index = s.first.Index - 1
}
