package ledger

import (
	"bytes"
	"errors"
	"io"
	"sync"

	"github.com/ledgerkv/ledgerkv/raft"
)

// A point read gets one record, or a few. On the disk it follows the headers from the waypoint
// before them, even if it knows their position: a body may hold bytes that look like a record.

// minPointRead is the minimum size of a point read's disk reads, in bytes.
const minPointRead = 16 << 10

// pointBuffers holds the buffers that point reads read into. No part of one is returned to a caller.
var pointBuffers = sync.Pool{New: func() any { return new([readBlock]byte) }}

// pointReader is a Reader that expects to read only a given number of bytes after a waypoint.
type pointReader struct {
	Reader
	buffer *[readBlock]byte
}

func (l *Ledger) pointReader(from raft.Index, size uint64) *pointReader {
	r := &pointReader{Reader: *l.Reader(from), buffer: pointBuffers.Get().(*[readBlock]byte)}
	r.disk.scan.buf, r.disk.block = r.buffer[:0], int(min(max(size, minPointRead), readBlock))
	return r
}

func (r *pointReader) close() {
	r.disk.close()
	pointBuffers.Put(r.buffer)
}

// clone returns a deep copy of the record.
func (r *Record) clone() Record {
	own := *r
	own.Raw = bytes.Clone(r.Raw)
	own.Body = bodyOf(own.Raw)
	return own
}

// skipTo moves over the records on the disk that end at or before pos, without checking their
// bodies. It stays in its segment.
func (r *pointReader) skipTo(pos raft.Position) error {
	c := &r.disk
	err := c.seek(r.next)
	if err == nil {
		err = c.skipTo(pos)
	}
	if errors.Is(err, errStale) {
		c.close()
		return nil // they are in memory, or the log has changed: Next finds them
	}
	r.next = c.at.tip.ID.Index + 1
	return err
}

// bytesTo estimates how far the end of entry i is from the waypoint before it, as if the records
// between two waypoints were of one size. It is 0 if the entry is not in the log. REQUIRES: the
// mutex.
func (x *index) bytesTo(i raft.Index) uint64 {
	if i < x.first() || i > x.tip.ID.Index {
		return 0
	}
	s := x.segmentFor(i)
	n := s.pointNumber(i)
	from, to := s.points[n], waypoint{index: s.tip.ID.Index + 1, pos: s.tip.End}
	if n+1 < len(s.points) {
		to = s.points[n+1]
	}
	return uint64(to.pos-from.pos) * uint64(i+1-from.index) / uint64(to.index-from.index)
}

// Record returns the record with index i. The caller must not modify the record. Record returns a
// *CompactedError if the entry has been trimmed, a *CorruptionError if it is damaged, and
// ErrMismatch if the log ends before i. It is safe for concurrent use, and may read the disk.
func (l *Ledger) Record(i raft.Index) (Record, error) {
	l.mu.Lock()
	size := l.idx.bytesTo(i)
	l.mu.Unlock()
	r := l.pointReader(i, size)
	defer r.close()
	rec, err := r.Next(i)
	if err == io.EOF {
		err = mismatch("entry %d, the log ends at %v", i, l.Last())
	}
	if fromDisk := r.disk.rf != nil; fromDisk && err == nil {
		rec = rec.clone()
	}
	return rec, err
}

// RecordAt returns a copy of the record that begins at byte position pos of the log. It returns
// ErrMismatch if no record begins at pos. Its other errors are those of [Ledger.Record]. It is safe
// for concurrent use, and may read the disk.
func (l *Ledger) RecordAt(pos raft.Position) (Record, error) {
	recs, err := l.recordsOver(pos, 1)
	if err != nil {
		return Record{}, err
	}
	if recs[0].Position != pos {
		return Record{}, mismatch("no record begins at position %d, %v begins at %d", pos, recs[0].ID, recs[0].Position)
	}
	return recs[0], nil
}

// ReadAt returns the bytes of the log in the range [pos, pos+length). It verifies the checksums of
// the records that it reads from disk. The caller must not modify the bytes. The error wraps
// ErrMismatch if the range is longer than a segment, overlaps a filler (the unused end of a
// segment), or extends past the log's end. ReadAt can also return the errors of [Ledger.Record].
// The bytes of uncommitted entries may differ between replicas. ReadAt is safe for concurrent use,
// and may read the disk.
func (l *Ledger) ReadAt(pos raft.Position, length int) ([]byte, error) {
	if length < 0 || uint64(length) > l.segmentSize {
		return nil, mismatch("%d bytes are asked for, at most %d are possible", length, l.segmentSize)
	}
	l.mu.Lock()
	if c := l.idx.tail.chunkAt(pos); c != nil && uint64(pos-c.start)+uint64(length) <= uint64(len(c.buf)) {
		defer l.mu.Unlock()
		c.borrowers.Add(1) // never released: the caller may keep the bytes
		from := int(pos - c.start)
		return c.buf[from : from+length : from+length], nil
	}
	l.mu.Unlock()
	recs, err := l.recordsOver(pos, length)
	if err != nil {
		return nil, err
	}
	at := int(pos - recs[0].Position)
	if len(recs) == 1 {
		return recs[0].Raw[at : at+length : at+length], nil
	}
	out := make([]byte, 0, length)
	for _, r := range recs {
		out = append(out, r.Raw[at:min(len(r.Raw), at+length-len(out))]...)
		at = 0
	}
	return out, nil
}

// recordsOver returns the records that hold the bytes [pos, pos+length).
func (l *Ledger) recordsOver(pos raft.Position, length int) ([]Record, error) {
	return retryStale(func() ([]Record, error) {
		l.mu.Lock()
		from, err := l.idx.pointAt(pos, l.segmentSize)
		l.mu.Unlock()
		if err != nil {
			return nil, err
		}
		r := l.pointReader(from.index, uint64(pos-min(pos, from.pos))+uint64(length)+pageSize)
		defer r.close()
		if err := r.skipTo(pos); err != nil {
			return nil, staleIfKept(err, pos)
		}
		var recs []Record
		for end := raft.Position(0); end < pos+raft.Position(max(length, 1)); {
			rec, err := r.Next(l.Last().Index)
			if err == io.EOF {
				return nil, mismatch("positions %d to %d, the log ends at %d", pos, pos+raft.Position(length), end)
			}
			if err != nil {
				return nil, staleIfKept(err, pos)
			}
			if len(recs) > 0 && rec.Position != end {
				return nil, mismatch("positions %d to %d are not contiguous", pos, pos+raft.Position(length))
			}
			if end = rec.End(); end <= pos {
				continue
			}
			if rec.Position > pos && len(recs) == 0 {
				return nil, mismatch("position %d is in a filler", pos)
			}
			recs = append(recs, rec.clone())
		}
		return recs, nil
	})
}

// staleIfKept turns err into errStale if a trim has removed only records on the way from the waypoint to pos.
func staleIfKept(err error, pos raft.Position) error {
	if trimmed, ok := errors.AsType[*CompactedError](err); ok && trimmed.FirstPosition <= pos {
		return errStale
	}
	return err
}

// pointAt returns the waypoint from which the byte at pos can be found. REQUIRES: the mutex.
func (x *index) pointAt(pos raft.Position, segmentSize uint64) (waypoint, error) {
	switch {
	case pos < x.base.Position:
		return waypoint{}, x.compacted()
	case pos >= x.tip.End:
		return waypoint{}, mismatch("position %d, the log ends at %d", pos, x.tip.End)
	}
	s := x.segs[lastWhere(len(x.segs), func(n int) bool { return x.segs[n].number <= segmentOf(pos, segmentSize) })]
	return s.points[lastWhere(len(s.points), func(n int) bool { return s.points[n].pos <= pos })], nil
}
