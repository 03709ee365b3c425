package ledger

import (
	"errors"
	"fmt"
	"math"

	"github.com/ledgerkv/ledgerkv/raft"
)

// Scrubber rereads the sealed (completed) segments, to find damage while other replicas still have
// the entries. It verifies each record's checksums, including the checksum that links the record to
// the previous record. It also compares the records with the ledger's in-memory index. A Scrubber
// is not safe for concurrent use.
type Scrubber struct {
	l    *Ledger
	next raft.Index
	// full is set by FullScrubber. pass is nil between a full scrubber's passes.
	full bool
	pass *fullPass
}

// fullPass has the checks of files that remain in a pass, and the entry with which the pass ends.
type fullPass struct {
	files []fileCheck
	last  raft.Index
}

// FullScrubber returns a scrubber that checks all the data that [Open] needs. Each pass first
// checks the ledger's metadata files, and each segment's header and index file. The pass then reads
// all records that were durable when the pass began, even in the segment that is still being
// filled. If the scrubber finds a damaged index file, [Ledger.Provision] later rewrites that file.
// FullScrubber may be called from any goroutine.
func (l *Ledger) FullScrubber() *Scrubber { return &Scrubber{l: l, full: true} }

// scrubPiece is a part of a segment from one waypoint to the next, or to the segment's end.
type scrubPiece struct {
	readStart
	// to is the last entry of the piece; its Time is not known where a waypoint follows.
	to Tip
	// endsSegment: the segment ends with this piece.
	endsSegment bool
}

// Next verifies the next piece of the log, and returns the piece's approximate size in bytes. At
// the end of a pass over the log, Next returns 0 and a nil error, and the next call starts over.
//
// If a piece is damaged, Next returns a *CorruptionError or *FormatError, and the next call
// continues after that piece. An error that wraps ErrNoSpace reports a lack of resources, such as
// file descriptors, rather than damage. In that case n is 0, and the next call retries the piece.
// Next reads through the operating system's page cache, and may block on the disk.
func (s *Scrubber) Next() (n int, err error) {
	if s.full && s.pass == nil {
		files, err := s.l.fileChecks()
		if err != nil {
			return 0, err
		}
		s.pass = &fullPass{files: files, last: s.l.Last().Index}
	}
	if s.full && len(s.pass.files) > 0 {
		return s.nextFile()
	}
	for {
		s.l.mu.Lock()
		piece, ok := s.l.idx.scrubPieceFrom(s.next, s.full)
		s.l.mu.Unlock()
		if !ok || (s.full && s.next > s.pass.last) {
			s.next, s.pass = 0, nil
			return 0, nil
		}
		err := s.l.checkPiece(&piece)
		if errors.Is(err, errStale) {
			continue
		}
		if errors.Is(err, ErrClosed) || errors.Is(err, ErrNoSpace) {
			return 0, err
		}
		s.next = piece.to.ID.Index + 1
		return int(piece.to.End - piece.tip.End), err
	}
}

// scrubPieceFrom returns the piece that holds entry i, or the first one after it. It returns false
// if there is none in a sealed, durable segment. If unsealed is true, the durable entries of other
// segments count too. REQUIRES: the mutex.
func (x *index) scrubPieceFrom(i raft.Index, unsealed bool) (scrubPiece, bool) {
	i = max(i, x.first())
	if i > x.tip.ID.Index {
		return scrubPiece{}, false
	}
	k := lastWhere(len(x.segs), func(n int) bool { return x.segs[n].first.Index <= i })
	// The filler is written to disk together with the record after it.
	sealed := k+1 < len(x.segs) && max(x.segs[k].appended, x.segs[k+1].appended) <= x.tail.synced
	if !sealed && (!unsealed || x.truncatedFrom != 0 || i > x.durable.ID.Index) {
		return scrubPiece{}, false
	}
	s := x.segs[k]
	n := lastWhere(len(s.points), func(n int) bool { return s.points[n].index <= i })
	p := s.points[n]
	piece := scrubPiece{to: s.tip, endsSegment: n+1 == len(s.points)}
	piece.number, piece.epoch, piece.truncations = s.number, x.epoch, x.truncations
	piece.tip = Tip{ID: raft.EntryID{Index: p.index - 1}, End: p.pos, Checksum: p.prev, Time: minTime}
	if !piece.endsSegment {
		q := s.points[n+1]
		piece.to = Tip{ID: raft.EntryID{Index: q.index - 1, Term: s.termAt(q.index - 1)}, End: q.pos, Checksum: q.prev}
	}
	if !sealed {
		piece.endsSegment = false
		if piece.to.ID.Index > x.durable.ID.Index {
			piece.to = x.durable
		}
	}
	return piece, true
}

// checkPiece reads a piece from its file.
func (l *Ledger) checkPiece(piece *scrubPiece) error {
	c := diskCursor{l: l, at: piece.readStart}
	defer c.close()
	c.at.stop, c.at.limit = math.MaxUint64, 0
	if err := c.enter(); err != nil {
		return err
	}
	c.scan.block = min(int(piece.to.End-piece.tip.End), readBlock)
	for c.at.tip.ID.Index < piece.to.ID.Index {
		r, _, err := c.scan.next(c.at.tip, true, true)
		if err != nil {
			return c.fault(err)
		}
		c.at.tip = r.tip()
	}
	if found := c.at.tip; found.ID != piece.to.ID || found.End != piece.to.End || found.Checksum != piece.to.Checksum {
		return c.mismatchError(piece.to.ID, found.ID)
	}
	if !piece.endsSegment {
		return nil
	}
	_, _, err := c.scan.next(c.at.tip, false, true)
	switch {
	case errors.Is(err, errSegmentEnd):
		return nil
	case err == nil:
		err = fmt.Errorf("a record where the segment should end, after %v", piece.to.ID)
	}
	return c.fault(err)
}
