package ledger

import (
	"errors"
	"fmt"
	"io"
	"path"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/raft"
)

// An open ledger knows its log from the index, so its repair only restores bytes.

// BeginRepair starts repairing a file of an open ledger. The file argument is the Path of a
// [*CorruptionError]. Three kinds of file can be repaired: a segment, the file that records where
// the log begins, and the metadata file that stores the Raft term and vote. For any other file,
// BeginRepair returns nil. BeginRepair is safe for concurrent use and does not block.
func (l *Ledger) BeginRepair(file string) *Repair {
	file = fs.Resolve(l.opts.FS, file)
	dir, name := path.Split(file)
	isSegment := path.Dir(path.Clean(dir)) == path.Clean(l.names.dir) && scanName(name, "%016x.seg", new(uint64))
	isBase := path.Clean(dir) == path.Clean(l.names.dir) && scanName(name, "base-%08x", new(uint32))
	if !isSegment && !isBase && file != l.names.group() {
		return nil
	}
	return &Repair{opts: l.opts, names: l.names, path: file, l: l}
}

// current reports whether the log has only grown since the survey.
func (r *Repair) current() bool {
	l := r.l
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.group.baseEpoch == r.group.baseEpoch && l.idx.truncations == r.truncations
}

var errTruncating = errors.New("ledger: the log is being truncated")

// surveyOpen repairs what it can from memory, and lists the spans of a segment.
func (r *Repair) surveyOpen() error {
	l := r.l
	r.group, r.mark, r.truncations = l.group, l.sync.lastMark, l.sync.truncations
	var number uint64
	switch {
	case !r.current():
		return errTruncating
	case r.path == l.names.group():
		return r.rewriteGroupFile()
	case r.path == l.names.base(r.group.baseEpoch):
		if _, err := l.checkBaseFile(); err == nil || errors.Is(err, ErrNoSpace) {
			return err
		}
		r.changed = true
		return fs.WriteFileAtomic(l.opts.FS, l.names.dir, r.path, encodeBase(l.idx.base))
	case !scanName(path.Base(r.path), "%016x.seg", &number) || r.path != r.segmentPath(number) ||
		number < segmentOf(l.idx.base.Position, l.segmentSize):
		return nil // The file is no longer part of the log.
	}
	if err := r.restoreFile(number); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	r.spans = l.idx.spansOf(number, l.sync.durable, l.segmentSize)
	return nil
}

// rewriteGroupFile overwrites all slots of the group file, a generation at a time.
func (r *Repair) rewriteGroupFile() error {
	l := r.l
	if _, err := l.checkGroupFile(); err == nil || errors.Is(err, ErrNoSpace) {
		return err
	} else if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w until the next start: %w", ErrUnrepairable, err)
	}
	r.changed = true
	for range 2 {
		if err := l.flushGroup(func(*groupState) {}); err != nil {
			return err
		}
	}
	return nil
}

// restoreFile makes sure that a segment has a file with an intact header.
func (r *Repair) restoreFile(number uint64) error {
	l, p := r.l, &r.l.space
	p.mu.Lock()
	defer p.mu.Unlock()
	_, err := l.checkHeader(segmentID{r.group.ledgerEpoch, number})
	switch {
	case err == nil || errors.Is(err, ErrNoSpace):
		return err
	case !errors.Is(err, fs.ErrNotExist):
		return r.patchLocalPage(number)
	case p.end.Load() <= number*l.segmentSize:
		return nil // The provisioner creates it.
	}
	// The removed file may still be open, with the only copy of its records.
	var old io.ReaderAt
	s := &l.sync
	at := slices.IndexFunc(s.files, func(wf *writeFile) bool { return wf.number == number })
	if at >= 0 {
		old = s.files[at].f
	} else if rf, err := l.files.get(r.group.ledgerEpoch, number); err == nil {
		defer l.files.release(rf)
		old = rf.f
	}
	if err := r.createSegment(number, min(p.end.Load()-number*l.segmentSize, l.segmentSize), old); err != nil {
		if _, statErr := l.opts.FS.Stat(r.path); !errors.Is(statErr, fs.ErrNotExist) {
			return l.fail("create", r.path, err) // The file may exist without being durable.
		}
		return err
	}
	l.files.forget(segmentID{r.group.ledgerEpoch, number})
	if at >= 0 {
		_ = s.files[at].f.Close() // It was flushed and copied.
		s.files = slices.Delete(s.files, at, at+1)
	}
	if p.number == number {
		_ = p.closeFile()
	}
	return nil
}

// spansOf divides the durable records of a segment at its waypoints. REQUIRES: the mutex.
func (x *index) spansOf(number uint64, durable Tip, segmentSize uint64) (spans []span) {
	k := slices.IndexFunc(x.segs, func(s *segment) bool { return s.number == number })
	if k < 0 {
		return nil
	}
	s := x.segs[k]
	for n, p := range s.points {
		want := link{s.tip.ID.Index, s.tip.Checksum, raft.Position((number + 1) * segmentSize)}
		if n+1 < len(s.points) {
			q := s.points[n+1]
			want = link{q.index - 1, q.prev, q.pos}
		}
		if want.index >= durable.ID.Index {
			want = linkTo(durable)
		}
		if want.index >= p.index {
			spans = append(spans, span{want: want,
				after: Tip{ID: raft.EntryID{Index: p.index - 1}, End: p.pos, Checksum: p.prev}})
		}
	}
	return spans
}

// patchPage corrects the syncer's copy of the last page, which may have been read from damaged bytes.
func (s *syncerState) patchPage(pos raft.Position, b []byte) {
	start := pageFloor(s.pageEnd)
	if from, to := max(pos, start), min(pos+raft.Position(len(b)), s.pageEnd); from < to {
		copy(s.page[from-start:], b[from-pos:to-pos])
	}
}

// TrimTo is like [Ledger.Trim], but removes exactly the entries up to and including b.ID. Use
// TrimTo to remove damaged entries that another replica has already trimmed, and pass that
// replica's [Ledger.Base] as b. The entry b.ID must be committed. If the log cannot be trimmed at
// that entry, TrimTo does nothing and returns false. For example, the entry may not be durable in
// this log, or may already have been trimmed.
func (l *Ledger) TrimTo(b raft.Base) (bool, error) {
	if err := l.usable(); err != nil {
		return false, err
	}
	l.mu.Lock()
	x, durable := &l.idx, l.sync.durable.ID.Index
	ok := x.truncations == l.sync.truncations && b.ID.Index > x.base.ID.Index && b.ID.Index <= durable && x.has(b.ID)
	if ok && uint64(b.Position)%l.segmentSize == 0 { // The base may lie after a filler.
		ok = b.ID.Index < durable && x.segmentFor(b.ID.Index+1).number == segmentOf(b.Position, l.segmentSize)
	}
	l.mu.Unlock()
	if !ok {
		return false, nil
	}
	b.Configuration = b.Configuration.Clone()
	err := l.moveBase(b, nil)
	return err == nil, err
}

// from returns the part of a segment that follows a base. REQUIRES: the base's entry is in the
// segment, and is not its last.
func (s *segment) from(b raft.Base) *segment {
	next, t := b.ID.Index+1, *s
	t.first = raft.EntryID{Index: next, Term: s.termAt(next)}
	t.prev, t.firstTime, t.sidecar = b.Checksum, b.LogTime, false
	t.terms = slices.DeleteFunc(slices.Clone(s.terms), func(id raft.EntryID) bool { return id.Index <= next })
	t.terms = slices.Insert(t.terms, 0, t.first)
	t.points = slices.DeleteFunc(slices.Clone(s.points), func(p waypoint) bool { return p.index <= next })
	t.points = slices.Insert(t.points, 0, waypoint{index: next, pos: b.Position, prev: b.Checksum})
	t.special = slices.DeleteFunc(slices.Clone(s.special), func(i raft.Index) bool { return i < next })
	return &t
}
