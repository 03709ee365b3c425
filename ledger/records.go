package ledger

import (
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/raft"
)

// Records reads the entries in the interval (prev, last], and appends their encoded records to
// bufs. The unused space at the end of a segment is left out. Each appended slice holds one or more
// whole records. The call may stop before last, but appends at least one record if the interval is
// not empty. The records total at most maxBytes, except that a larger first record is appended
// alone. Records returns the extended slice, the ID of the last entry appended, and the number of
// bytes appended.
//
// Records returns a *CompactedError if the entry after prev has been trimmed. The error wraps
// ErrMismatch if prev or last does not match the log. The caller must not modify the records.
// Checksums are verified for the records that are read from disk. Records is safe for concurrent
// use.
func (l *Ledger) Records(
	prev, last raft.EntryID, maxBytes int, bufs [][]byte,
) (recs [][]byte, got raft.EntryID, size int, err error) {
	return l.BorrowRecords(nil, prev, last, maxBytes, bufs)
}

// BorrowRecords is like Records, but the records are valid only until loan.Return is called.
func (l *Ledger) BorrowRecords(
	loan *Loan, prev, last raft.EntryID, maxBytes int, bufs [][]byte,
) (recs [][]byte, got raft.EntryID, size int, err error) {
	type found struct {
		recs [][]byte
		got  raft.EntryID
		size int
	}
	f, err := retryStale(func() (found, error) {
		l.mu.Lock()
		if err := l.idx.holds(prev, last); err != nil || prev == last {
			l.mu.Unlock()
			return found{recs: bufs, got: prev}, err
		}
		if n := l.idx.tail.search(prev.Index + 1); n >= 0 {
			defer l.mu.Unlock()
			recs, got, size := l.idx.tail.records(loan, n, prev.Index, last.Index, maxBytes, bufs)
			return found{recs, got, size}, nil
		}
		l.mu.Unlock()
		raw, got, err := l.recordsFromDisk(prev, last, maxBytes)
		if err != nil {
			return found{recs: bufs}, err
		}
		return found{append(bufs, raw), got, len(raw)}, nil
	})
	if err != nil {
		return bufs, prev, 0, err
	}
	return f.recs, f.got, f.size, nil
}

// holds checks that prev and last are entries of the log, in order. REQUIRES: the mutex.
func (x *index) holds(prev, last raft.EntryID) error {
	switch {
	case prev.Index < x.base.ID.Index:
		return x.compacted()
	case last.Index < prev.Index:
		return mismatch("entries (%v, %v] are asked for", prev, last)
	case !x.has(prev):
		return mismatch("entry %v is not in the log, which ends at %v", prev, x.tip.ID)
	case !x.has(last):
		return mismatch("entry %v is not in the log, which ends at %v", last, x.tip.ID)
	}
	return nil
}

// records appends the records (prev, last] to bufs, from chunk n on, which holds the first of them.
func (t *tail) records(
	loan *Loan, n int, prev, last raft.Index, maxBytes int, bufs [][]byte,
) (recs [][]byte, got raft.EntryID, size int) {
	next := prev + 1
	for ; n < len(t.chunks) && next <= last; n++ {
		c := t.chunks[n]
		i := int(next - c.first)
		from := int(c.items[i].offset)
		to := from
		for ; i < len(c.items) && next <= last; i++ {
			_, end := c.bounds(i)
			if size+end-from > maxBytes && size+to-from > 0 {
				break
			}
			to, got = end, raft.EntryID{Index: next, Term: c.term(i)}
			next++
		}
		if to == from {
			break
		}
		loan.add(c)
		bufs = append(bufs, c.buf[from:to:to])
		size += to - from
		if i < len(c.items) {
			break
		}
	}
	return bufs, got, size
}

// recordsFromDisk reads the records (prev, last] as far as they fit into maxBytes and are in one
// segment, at least one.
func (l *Ledger) recordsFromDisk(prev, last raft.EntryID, maxBytes int) ([]byte, raft.EntryID, error) {
	c := diskCursor{l: l}
	defer c.close()
	if err := c.seek(prev.Index + 1); err != nil {
		return nil, prev, err
	}
	// The cursor notices only the truncations after its seek, and one may have come before.
	l.mu.Lock()
	err := l.idx.holds(prev, last)
	if err == nil { // The result keeps the whole window in memory, so that ends soon after last.
		maxBytes = int(min(int64(maxBytes), l.idx.bytesAround(prev.Index+1, last.Index)))
	}
	l.mu.Unlock()
	if err != nil {
		return nil, prev, errStale
	}
	if c.at.tip.ID.Term != 0 && c.at.tip.ID != prev {
		return nil, prev, c.mismatchError(prev, c.at.tip.ID)
	}
	// The scanner's window is returned, so it is filled only once, from the first record on.
	c.scan.buf, c.scan.block = nil, max(maxBytes, headerSize)
	got, n := prev, 0
	for got.Index < last.Index {
		r, err := c.next(n == 0)
		if errors.Is(err, errWindow) {
			break
		}
		if err != nil {
			return nil, prev, err
		}
		if n > 0 && n+len(r.Raw) > maxBytes {
			break
		}
		got, n = r.ID, n+len(r.Raw)
	}
	if c.stale() {
		return nil, prev, errStale
	}
	if got.Index == last.Index && got != last {
		return nil, prev, c.mismatchError(last, got)
	}
	return c.scan.buf[:n:n], got, nil
}

// bytesAround returns the distance between the waypoints that enclose the entries [first, last], which is at least
// their size. REQUIRES: the mutex, and the log has them.
func (x *index) bytesAround(first, last raft.Index) int64 {
	s := x.segmentFor(last)
	end := s.tip.End
	if next := s.pointNumber(last) + 1; next < len(s.points) {
		end = s.points[next].pos
	}
	return int64(end - x.segmentFor(first).pointFor(first).pos)
}

// mismatchError returns the error for an entry on disk that differs from the index. That is corruption,
// unless the log changed during the read.
func (c *diskCursor) mismatchError(want, found raft.EntryID) error {
	return c.fault(fmt.Errorf("expected entry %v, found %v", want, found))
}
