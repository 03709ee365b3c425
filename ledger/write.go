package ledger

import (
	"errors"

	"github.com/ledgerkv/ledgerkv/raft"
)

// Write writes the records of w to the preallocated space of the segment files, in whole pages. It
// does not make the records durable. Any Raft hard state in w, such as the term and vote, is kept
// in memory until the next Flush. If w truncates the log, Write waits for a disk sync before it
// overwrites any record. Only the syncer, the goroutine that calls [Ledger.Flush], may call Write.
//
// After an error that wraps ErrNoSpace, call Write again with the same w once [Ledger.Provision]
// has succeeded. The retry overwrites anything that the failed call wrote. The other possible
// errors are ErrClosed and *FailedError. A *FailedError means that the ledger has stopped.
func (l *Ledger) Write(w Write) error {
	err := l.write(w)
	l.noteShortage(&l.shortage.write, err)
	return err
}

func (l *Ledger) write(w Write) error {
	if err := l.usable(); err != nil {
		return err
	}
	s := &l.sync
	if w.hard != nil {
		s.hard = w.hard
	}
	if w.epoch != l.idx.epoch {
		return nil // the ledger has been reset, so the write belongs to the discarded log
	}
	if w.truncatedTo != nil {
		if err := l.lowerMark(*w.truncatedTo); err != nil {
			return err
		}
	}
	if n := len(w.runs); n > 0 {
		// First ensure space for the whole write, plus one page if it fills a segment to its last
		// byte. A segment that is sealed on disk, by a filler or by being full, implies that the
		// next segment file exists.
		end := pageCeil(w.runs[n-1].end)
		if uint64(end)%l.segmentSize == 0 {
			end += pageSize
		}
		if err := l.ensureSpace(end); err != nil {
			return err
		}
	}
	for i := range w.runs {
		if err := l.writeRun(&w.runs[i]); err != nil {
			return err
		}
	}
	if len(w.runs) > 0 {
		s.written = w.tip
	}
	s.appended, s.truncations = w.appended, w.truncations
	return nil
}

// lowerMark prepares the files for a truncation (docs/internals/format/log.md, "Durable mark and recovery").
// Before anything after to is overwritten, it durably writes a mark that is not above the new end
// to both slots of the segment that holds that end.
func (l *Ledger) lowerMark(to Tip) error {
	s := &l.sync
	if to.End < s.durable.End {
		s.durable = to
	}
	wf, err := l.openWrite(lastSegmentOf(to.End, l.idx.base.Position, l.segmentSize))
	if err != nil {
		return err
	}
	m := markOf(s.lastMark.truncations+1, s.durable)
	for range markSlots {
		if err := l.writeMark(wf, m); err != nil {
			return err
		}
	}
	if err := l.datasync(wf.f, wf.path); err != nil {
		return err
	}
	wf.dirty = false
	if err := l.overrideLaterMarks(wf.number, m); err != nil {
		return err
	}
	s.written = to
	s.closeLater(wf.number)
	return nil
}

// overrideLaterMarks writes a truncation's mark to the segments after the new end, too. Otherwise
// their marks would be valid again if the file with the new end were lost.
func (l *Ledger) overrideLaterMarks(after uint64, m mark) error {
	last := lastSegmentOf(l.sync.written.End, l.idx.base.Position, l.segmentSize)
	for n := after + 1; n <= last; n++ {
		later, err := l.openWrite(n)
		if err == nil {
			err = l.writeMark(later, m)
		}
		if err == nil {
			err = l.datasync(later.f, later.path)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func markOf(truncations uint64, t Tip) mark {
	return mark{truncations: truncations, id: t.ID, end: t.End, checksum: t.Checksum}
}

// writeMark writes a mark to the next slot of a segment file.
func (l *Ledger) writeMark(wf *writeFile, m mark) error {
	at := int64(firstMarkSlot + wf.slot*sectorSize)
	m.put(&l.sync.sector)
	if _, err := wf.f.WriteAt(l.sync.sector[:], at); err != nil {
		return l.failUnlessNoSpace("write", wf.path, err)
	}
	wf.slot, wf.dirty = 1-wf.slot, true
	l.sync.lastMark, l.sync.markedAt = m, l.sync.durable.Time
	return nil
}

// writeRun writes a run as whole pages. It fills the start of the first page with the bytes that
// were written before, and the end of the last page with zeros.
func (l *Ledger) writeRun(r *run) error {
	s := &l.sync
	wf, err := l.openWrite(segmentOf(r.pos, l.segmentSize))
	if err != nil {
		return err
	}
	head, err := l.pageHead(wf, r.pos)
	if err != nil {
		return err
	}
	bufs := s.bufs[:0]
	if len(head) > 0 {
		bufs = append(bufs, head)
	}
	bufs = append(bufs, r.bufs...)
	if pad := int(pageCeil(r.end) - r.end); pad > 0 {
		bufs = append(bufs, zeroPage[:pad])
	}
	wf.dirty = true
	_, err = wf.f.WritevAt(bufs, fileOffset(pageFloor(r.pos), l.segmentSize))
	clear(bufs)
	s.bufs = bufs[:0]
	if err != nil {
		return l.failUnlessNoSpace("write", wf.path, err)
	}
	s.keepPage(r)
	return nil
}

// pageHead returns the log's bytes from the beginning of pos's page up to pos.
func (l *Ledger) pageHead(wf *writeFile, pos raft.Position) ([]byte, error) {
	s := &l.sync
	n := int(pos - pageFloor(pos))
	if n == 0 {
		return nil, nil
	}
	if pageFloor(s.pageEnd) == pageFloor(pos) && s.pageEnd >= pos {
		return s.page[:n], nil
	}
	s.pageEnd = 0
	if err := readFull(wf.f, s.page[:n], fileOffset(pageFloor(pos), l.segmentSize)); err != nil {
		return nil, l.failUnlessNoSpace("read", wf.path, err)
	}
	s.pageEnd = pos
	return s.page[:n], nil
}

// keepPage remembers the beginning of the page in which the run ended.
func (s *syncerState) keepPage(r *run) {
	start := max(pageFloor(r.end), r.pos)
	at := int(start - pageFloor(r.end))
	skip := int(start - r.pos)
	for _, b := range r.bufs {
		if skip >= len(b) {
			skip -= len(b)
			continue
		}
		at += copy(s.page[at:], b[skip:])
		skip = 0
	}
	s.pageEnd = r.end
}

// openWrite returns a segment file for writing. If it has to open the file, it reads the marks to
// learn which slot to write next.
func (l *Ledger) openWrite(number uint64) (*writeFile, error) {
	s := &l.sync
	at := len(s.files)
	for n, wf := range s.files {
		if wf.number == number {
			return wf, nil
		}
		if wf.number > number {
			at = n
			break
		}
	}
	path := l.names.segment(l.idx.epoch, number)
	f, err := l.opts.FS.Open(path)
	if err != nil {
		return nil, l.failUnlessNoSpace("open", path, err)
	}
	var page [pageSize]byte
	if err := readFull(f, page[:], 0); err != nil {
		return nil, errors.Join(l.failUnlessNoSpace("read", path, err), f.Close())
	}
	_, next, _ := bestMark(page[:])
	wf := &writeFile{number: number, path: path, f: f, slot: next}
	s.files = append(s.files, nil)
	copy(s.files[at+1:], s.files[at:])
	s.files[at] = wf
	return wf, nil
}
