package ledger

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

// fileCheck reads a file, or the part of it that holds no records, and returns roughly how many
// bytes it read. Files are opened by name, because an open file would not show that it was deleted.
type fileCheck func() (n int, err error)

// nextFile runs the next check of a file.
func (s *Scrubber) nextFile() (int, error) {
	if s.l.closed.Load() {
		return 0, ErrClosed
	}
	n, err := retryStale(s.pass.files[0])
	if errors.Is(err, ErrNoSpace) {
		return 0, err
	}
	s.pass.files = s.pass.files[1:]
	return max(n, sectorSize), err
}

// fileChecks lists the checks of the group file, the base, the segments that hold durable records
// and those that are prepared after them. It fails only with an error that wraps ErrNoSpace.
func (l *Ledger) fileChecks() ([]fileCheck, error) {
	l.mu.Lock()
	epoch, base, end := l.idx.epoch, l.idx.base.Position, min(l.idx.durable.End, l.idx.tip.End)
	l.mu.Unlock()
	checks := []fileCheck{l.checkGroupFile, l.checkBaseFile}
	last := lastSegmentOf(end, base, l.segmentSize)
	for number := segmentOf(base, l.segmentSize); number <= last; number++ {
		d := segmentID{epoch, number}
		checks = append(checks, func() (int, error) { return l.checkHeader(d) })
		if number < last {
			checks = append(checks, func() (int, error) { return l.checkSidecar(d) })
		}
	}
	names, err := l.opts.FS.List(l.names.ledger(epoch))
	if errors.Is(err, ErrNoSpace) { // any other failure shows in the checks above
		return nil, damage(l.names.ledger(epoch), 0, 0, err)
	}
	for _, name := range names {
		if d := (segmentID{epoch: epoch}); scanName(name, "%016x.seg", &d.number) && d.number > last {
			checks = append(checks, func() (int, error) { return l.checkHeader(d) })
		}
	}
	return checks, nil
}

// currentGroup returns the durable state of the group file.
func (l *Ledger) currentGroup() groupState {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.group
}

func (l *Ledger) checkGroupFile() (int, error) {
	g, path := l.currentGroup(), l.names.group()
	b, err := fs.ReadFile(l.opts.FS, path)
	if err != nil {
		return 0, damage(path, 0, 0, err)
	}
	faults := slotFaults(b, g)
	if len(faults) == 0 {
		return len(b), nil
	}
	// The syncer may have been writing the slots.
	if again, err := fs.ReadFile(l.opts.FS, path); (err == nil && !bytes.Equal(b, again)) || l.currentGroup() != g {
		return 0, errStale
	}
	return len(b), damage(path, 0, 0, errors.Join(faults...))
}

func (l *Ledger) checkBaseFile() (int, error) {
	epoch := l.currentGroup().baseEpoch
	_, err := readBase(l.opts.FS, l.names.base(epoch))
	if err != nil && l.currentGroup().baseEpoch != epoch {
		return 0, errStale
	}
	return 0, err
}

// checkHeader checks the header of a segment file, unless the segment has left the log.
func (l *Ledger) checkHeader(d segmentID) (int, error) {
	r := recovery{fs: l.opts.FS, names: l.names, group: l.currentGroup()}
	r.group.ledgerEpoch = d.epoch
	_, err := r.localPage(d.number)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.idx.epoch != d.epoch || d.number < segmentOf(l.idx.base.Position, l.segmentSize) {
		return pageSize, nil
	}
	return pageSize, err
}

// checkSidecar checks the sidecar of a segment, if it has one. It marks a damaged one to be written
// again.
func (l *Ledger) checkSidecar(d segmentID) (int, error) {
	l.mu.Lock()
	s := l.withSidecar(d)
	l.mu.Unlock()
	if s == nil {
		return 0, nil
	}
	path := l.names.sidecar(d.epoch, d.number)
	src, err := fs.ReadFile(l.opts.FS, path)
	if err == nil {
		_, err = decodeSidecar(src)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case err == nil:
		return len(src), nil
	case l.withSidecar(d) != s:
		return 0, errStale
	case !errors.Is(err, ErrNoSpace):
		s.sidecar = false
	}
	return len(src), damage(path, 0, s.first.Index, err)
}

// withSidecar returns a segment of the log whose sidecar must be on the disk, or nil. REQUIRES: the
// mutex.
func (l *Ledger) withSidecar(d segmentID) *segment {
	n, found := slices.BinarySearchFunc(l.idx.segs, d.number, func(s *segment, number uint64) int {
		return cmp.Compare(s.number, number)
	})
	if !found || l.idx.epoch != d.epoch || d.number < l.sidecarsFrom || !l.idx.segs[n].sidecar {
		return nil
	}
	return l.idx.segs[n]
}
