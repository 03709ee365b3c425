package ledger

import (
	"errors"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

// writeSidecar writes the sidecar of one sealed, durable segment that has none, and thins the
// waypoints of old segments that have one. A concurrent truncation may make the sidecar stale.
// Recovery detects that, because it no longer chains to the next segment, and the segment gets a
// new sidecar when it is sealed again. REQUIRES: the space's lock.
func (l *Ledger) writeSidecar() (done bool, err error) {
	l.mu.Lock()
	var s *segment
	epoch, synced := l.idx.epoch, l.idx.tail.synced
	for n := 0; n+1 < len(l.idx.segs); n++ {
		l.idx.thinAt(n)
		if c := l.idx.segs[n]; !c.sidecar && c.appended <= synced {
			s = c
			break
		}
	}
	l.mu.Unlock()
	if s == nil {
		return false, nil
	}
	// s needs no mutex: the owner appends to the last segment only, and replaces any other
	// (index.truncate).
	path := l.names.sidecar(epoch, s.number)
	if err := fs.WriteFileAtomic(l.opts.FS, l.names.ledger(epoch), path, s.encodeSidecar()); err != nil {
		return false, errors.Join(err, removeIfThere(l.opts.FS, path+".tmp"))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	s.sidecar = true
	return true, nil
}

// oldestLacksSidecar reports whether the first segment is sealed and has no sidecar.
func (l *Ledger) oldestLacksSidecar() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.idx.segs) > 1 && !l.idx.segs[0].sidecar
}

func removeIfThere(fsys fs.FS, name string) error {
	if err := fsys.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// removeOne recycles or removes one segment file or ledger directory that is no longer part of the
// log. If that fails, it is retried after the others. REQUIRES: the space's lock.
func (l *Ledger) removeOne() (more bool, err error) {
	l.mu.Lock()
	var d segmentID
	var old uint32
	epoch := l.idx.epoch
	if n := len(l.removedSegments); n > 0 {
		d = l.removedSegments[n-1]
		l.removedSegments = l.removedSegments[:n-1]
	} else if n := len(l.oldLedgers); n > 0 {
		old = l.oldLedgers[n-1]
		l.oldLedgers = l.oldLedgers[:n-1]
	}
	l.mu.Unlock()
	switch {
	case old != 0:
		err = l.opts.FS.RemoveAll(l.names.ledger(old))
		l.files.retireAll(old) // no reader can open them any more
	case d.epoch == epoch: // otherwise there is nothing, or the whole directory is a leftover
		err = l.recycleOrRemove(d)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case err == nil:
		return len(l.removedSegments)+len(l.oldLedgers) > 0, nil
	case old != 0:
		l.oldLedgers = slices.Insert(l.oldLedgers, 0, old)
	default:
		l.removedSegments = slices.Insert(l.removedSegments, 0, d)
	}
	return false, err
}

// DiskSpace describes the device that holds a log, in bytes.
type DiskSpace struct {
	// Free is the space available to an unprivileged user. Total is Free plus the space in use.
	Free, Total uint64
	// Leaving is the approximate size of the trimmed segment files that still take up space. Such a
	// file is either waiting to be removed, or still in use by a reader.
	Leaving uint64
}

// DiskSpace returns the space on the log's device. It is safe for concurrent use, and may block on
// the device.
func (l *Ledger) DiskSpace() (DiskSpace, error) {
	l.mu.Lock()
	leaving := slices.Clone(l.removedSegments)
	for _, h := range l.holds {
		if h.trimmed != nil && h.id.epoch == l.idx.epoch {
			leaving = append(leaving, h.id)
		}
	}
	l.mu.Unlock()
	for _, d := range l.files.held() {
		if !slices.Contains(leaving, d) {
			leaving = append(leaving, d)
		}
	}
	free, total, err := l.opts.FS.Space(l.names.dir)
	return DiskSpace{Free: free, Total: total, Leaving: uint64(len(leaving)) * l.segmentSize}, err
}

// recycleOrRemove recycles or removes a segment file. REQUIRES: the space's lock.
func (l *Ledger) recycleOrRemove(d segmentID) error {
	if err := removeIfThere(l.opts.FS, l.names.sidecar(d.epoch, d.number)); err != nil {
		return err
	}
	if len(l.space.spare) < l.opts.RecycleSegments && l.shortage.space.Load() == nil && l.isFull(d) {
		l.space.spare = append(l.space.spare, d)
		return nil
	}
	err := removeIfThere(l.opts.FS, l.names.segment(d.epoch, d.number))
	l.files.retire(d) // no reader can open it any more
	return err
}

// isFull reports whether a segment file exists and has its full length, so that it can be recycled.
// REQUIRES: the space's lock.
func (l *Ledger) isFull(d segmentID) bool {
	if d.number < l.space.firstWhole {
		return false
	}
	size, err := l.opts.FS.Stat(l.names.segment(d.epoch, d.number))
	return err == nil && uint64(size) >= pageSize+l.segmentSize
}
