package ledger

import (
	"cmp"
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/raft"
)

// errStale means that the log changed during a read. The reader must discard the result and retry.
var errStale = errors.New("the log was changed meanwhile")

// readStart is a point on disk from which records can be read: a tip, the segment that holds the
// record after it, and the state of the log for which both are valid.
type readStart struct {
	tip         Tip
	number      uint64
	epoch       uint32
	truncations uint64
	// limit is where the records of the segment end.
	limit raft.Position
	// stop is the last entry that is not in memory. The disk holds the entries up to it, but only
	// in this state of the log.
	stop raft.Index
}

// readStartFor returns the last indexed point from which entry i can be reached by reading forward.
// REQUIRES: the mutex, and that i is in the log.
func (x *index) readStartFor(i raft.Index) readStart {
	s := x.segmentFor(i)
	p := s.pointFor(i)
	// The tip's time is unknown. minTime is valid before any record, because the only check is that
	// time does not decrease.
	start := readStart{
		number: s.number, epoch: x.epoch, truncations: x.truncations,
		limit: s.tip.End, stop: x.lastOnDisk(),
	}
	start.tip = Tip{ID: raft.EntryID{Index: p.index - 1}, End: p.pos, Checksum: p.prev, Time: minTime}
	return start
}

const minTime = -1 << 63

// lastOnDisk returns the last entry that is not in memory, and is therefore certain to be on disk.
// REQUIRES: the mutex.
func (x *index) lastOnDisk() raft.Index {
	if first := x.tail.first(); first != 0 {
		return first - 1
	}
	return x.tip.ID.Index
}

// changed reports whether the log was truncated, trimmed or reset since start was taken, so that
// what was read from there may no longer be in it. REQUIRES: the mutex.
func (x *index) changed(start *readStart) bool {
	return x.epoch != start.epoch || x.truncations != start.truncations || start.tip.ID.Index < x.base.ID.Index
}

// diskCursor reads records in order from one segment file after the other, checking each.
type diskCursor struct {
	l *Ledger
	// at is the point of the next read.
	at   readStart
	rf   *readFile
	scan scanner
	// block is how many bytes are read at once; 0 means readBlock.
	block int
	// hold is the segment that a holding reader is in, or nil. heldEntry is where its last read began.
	hold      *hold
	heldEntry raft.Index
}

// seek moves the cursor so that next returns entry i. It fails with errStale if the entry is in
// memory. REQUIRES: the ledger's mutex is not held.
func (c *diskCursor) seek(i raft.Index) error {
	c.l.mu.Lock()
	x := c.index()
	if i <= x.base.ID.Index {
		defer c.l.mu.Unlock()
		return x.compacted()
	}
	if i > x.tip.ID.Index {
		defer c.l.mu.Unlock()
		return mismatch("entry %d, the log ends at %v", i, x.tip.ID)
	}
	if i > x.lastOnDisk() {
		// The disk may still hold entries there that were truncated since the caller checked.
		c.l.mu.Unlock()
		return errStale
	}
	c.at = x.readStartFor(i)
	c.l.mu.Unlock()
	if err := c.enter(); err != nil {
		return err
	}
	for c.at.tip.ID.Index+1 < i {
		if err := c.skip(); err != nil {
			return err
		}
	}
	return nil
}

// enter opens the segment file for the next read.
func (c *diskCursor) enter() error {
	if c.rf == nil || c.rf.epoch != c.at.epoch || c.rf.number != c.at.number {
		c.close()
		rf, err := c.l.files.get(c.at.epoch, c.at.number)
		if err != nil {
			return c.fault(err)
		}
		c.rf = rf
	}
	c.scan.segmentSize, c.scan.block = c.l.segmentSize, cmp.Or(c.block, readBlock)
	c.scan.seek(c.rf.f, c.at.number)
	c.scan.limit = c.at.limit
	return nil
}

func (c *diskCursor) stale() bool {
	c.l.mu.Lock()
	defer c.l.mu.Unlock()
	return c.index().changed(&c.at)
}

// confirm checks that a record read from disk is the one that the log has at its index. The
// checksum chain then confirms all earlier records too. This matters if the disk has lost the
// writes of a later leader's entries: the entries that they should have replaced are still there,
// and intact.
func (c *diskCursor) confirm(r *Record) error {
	c.l.mu.Lock()
	x := c.index()
	changed := x.changed(&c.at)
	term, _ := x.termAt(r.ID.Index)
	c.l.mu.Unlock()
	if changed {
		return errStale
	}
	if want := (raft.EntryID{Index: r.ID.Index, Term: term}); r.ID != want {
		c.unread(r)
		return c.mismatchError(want, r.ID)
	}
	return nil
}

// skip moves over a record, reading only its header.
func (c *diskCursor) skip() error {
	r, size, err := c.scan.next(c.at.tip, false, true)
	if err != nil {
		return c.fault(err)
	}
	c.at.tip = tipAfter(&r, size)
	return nil
}

// skipTo moves over the records of the segment that end at or before pos, reading only their
// headers, and confirms the last of them.
func (c *diskCursor) skipTo(pos raft.Position) error {
	var last Record
	for c.at.tip.ID.Index < c.at.stop && c.at.tip.End < min(pos, c.at.limit) {
		r, size, err := c.scan.next(c.at.tip, false, true)
		if err != nil {
			return c.fault(err)
		}
		tip := tipAfter(&r, size)
		if tip.End > pos {
			break
		}
		last, c.at.tip = r, tip
	}
	if last.ID.Index == 0 {
		return nil
	}
	return c.confirm(&last)
}

// next returns the next record, from the following segment if this one has no more. Its slices are
// valid until the window moves. If move is false, next fails with errWindow instead of moving the
// window. It fails with errStale if the record is in memory.
func (c *diskCursor) next(move bool) (Record, error) {
	if c.at.tip.ID.Index >= c.at.stop || c.at.tip.End >= c.scan.limit {
		if !move {
			return Record{}, errWindow
		}
		if err := c.advance(); err != nil {
			return Record{}, err
		}
	}
	r, _, err := c.scan.next(c.at.tip, true, move)
	if err != nil {
		return Record{}, c.fault(err)
	}
	c.at.tip = r.tip()
	return r, nil
}

// advance locates the next record: in the next segment, or among the records that have been written
// to disk since the cursor was positioned.
func (c *diskCursor) advance() error {
	next := c.at.tip.ID.Index + 1
	c.l.mu.Lock()
	x := c.index()
	if x.changed(&c.at) || next > x.lastOnDisk() {
		c.l.mu.Unlock()
		return errStale
	}
	s := x.segmentFor(next)
	c.at.number, c.at.limit, c.at.stop = s.number, s.tip.End, x.lastOnDisk()
	c.l.mu.Unlock()
	return c.enter()
}

// fault converts a read error for the caller. It returns errStale if the log changed during the
// read, and otherwise an error that names the file and the offset.
func (c *diskCursor) fault(err error) error {
	switch {
	case errors.Is(err, errWindow), errors.Is(err, ErrClosed):
		return err
	case c.stale():
		return errStale
	}
	if failed := c.failedFlush(); failed != nil {
		return failed
	}
	err = faultAt(c.l.names.segment(c.at.epoch, c.at.number), c.at.tip, c.l.segmentSize, err)
	if o := c.l.opts.Damage; o != nil && !errors.Is(err, ErrNoSpace) {
		o.Damaged(err)
	}
	return err
}

// failedFlush returns a *FailedError if a flush of the cursor's segment has failed. The kernel may
// then have dropped pages that only the node's journal holds. That is not damage: the next start
// writes them again.
func (c *diskCursor) failedFlush() error {
	if err := c.l.Failed(); err != nil || c.rf == nil {
		return err
	}
	// The journal also flushes this ledger's files on behalf of other groups.
	if f, ok := c.rf.f.(interface{ FlushError() error }); ok && f.FlushError() != nil {
		return &FailedError{Op: "datasync", Path: c.rf.path, Err: fs.Lost(f.FlushError())}
	}
	return nil
}

// faultAt returns the error for a segment file whose bytes after tip are invalid or temporarily
// unreadable.
func faultAt(path string, tip Tip, segmentSize uint64, err error) error {
	var unknown *unknownFormat
	if errors.As(err, &unknown) {
		return &FormatError{Path: path, Offset: fileOffset(tip.End, segmentSize), What: unknown.what}
	}
	at := tip.End
	var bad *badRecord
	if errors.As(err, &bad) {
		at, err = bad.pos, bad.err
	}
	return damage(path, fileOffset(at, segmentSize), tip.ID.Index+1, err)
}

func (c *diskCursor) close() {
	if c.rf != nil {
		c.l.files.release(c.rf)
		c.rf = nil
	}
}

// retryStale repeats read while that fails with errStale.
func retryStale[T any](read func() (T, error)) (T, error) {
	for {
		v, err := read()
		if !errors.Is(err, errStale) {
			return v, err
		}
	}
}

// tipAt returns the end of entry i, from memory or from disk.
func (l *Ledger) tipAt(i raft.Index) (Tip, error) {
	return retryStale(func() (Tip, error) {
		l.mu.Lock()
		t, ok := l.idx.tipInMemory(i)
		trimmed := i < l.idx.base.ID.Index // The tail drops only whole chunks, so it may still have the entry.
		l.mu.Unlock()
		if ok && !trimmed {
			return t, nil
		}
		c := diskCursor{l: l, block: minPointRead} // It needs only the headers since a waypoint.
		defer c.close()
		if err := c.seek(i); err != nil {
			return Tip{}, err
		}
		r, size, err := c.scan.next(c.at.tip, false, true)
		if err != nil {
			return Tip{}, c.fault(err)
		}
		return tipAfter(&r, size), c.confirm(&r)
	})
}
