package ledger

import (
	"errors"
	"fmt"
	"io"

	"github.com/ledgerkv/ledgerkv/raft"
)

// Reader reads the log in order. Each read takes a limit, and returns no entry with an index above
// that limit. If the next entry is above the limit, the read returns io.EOF. A later read with a
// higher limit continues at that entry. A read fails if the next entry has been trimmed. As an
// exception, a reader from [Ledger.HoldingReader] can finish reading its current segment. A Reader
// is not safe for concurrent use.
type Reader struct {
	l    *Ledger
	next raft.Index
	disk diskCursor
	runs [][]byte
	one  [1]Record
	// holding: see HoldingReader.
	holding bool
}

// Reader returns a reader that starts at the given index. The caller must close the reader. Reader
// may be called from any goroutine.
func (l *Ledger) Reader(from raft.Index) *Reader {
	return &Reader{l: l, next: from, disk: diskCursor{l: l}}
}

// Index returns the index of the next entry to be read.
func (r *Reader) Index() raft.Index { return r.next }

// Seek makes entry i the next to be read.
func (r *Reader) Seek(i raft.Index) {
	r.next = i
	if r.holding {
		r.disk.close()
		r.l.mu.Lock()
		defer r.l.mu.Unlock()
		r.disk.holdEntry(i)
	}
}

// Close releases the reader's resources.
func (r *Reader) Close() error {
	r.disk.close()
	r.disk.scan.buf = nil // as large as the largest record that was read
	if r.holding {
		r.l.mu.Lock()
		defer r.l.mu.Unlock()
		r.disk.releaseHold()
	}
	return nil
}

// Next returns the next record, provided that its index is at most limit. Pass a committed index as
// limit, because uncommitted entries may still be replaced. Next returns io.EOF if the next record
// is above limit or does not exist yet. It returns a *CompactedError if the record has been
// trimmed, and a *CorruptionError if the record is damaged. The record's slices must not be
// modified, and are valid until the next call of Next or Batch. Next may read the disk.
func (r *Reader) Next(limit raft.Index) (Record, error) {
	recs, err := r.Batch(limit, 0, r.one[:0])
	if err != nil {
		return Record{}, err
	}
	return recs[0], nil
}

// Batch appends one or more of the next records to recs, with indexes up to and including limit. It
// may stop before limit even if more records exist. The records total at most maxBytes, except that
// a larger first record is appended alone. Batch returns the same errors as Next. The records are
// valid until the next call of Next or Batch. After an error, recs is returned unchanged. Batch
// does not allocate per record.
func (r *Reader) Batch(limit raft.Index, maxBytes int, recs []Record) ([]Record, error) {
	return r.BorrowBatch(nil, limit, maxBytes, recs)
}

// BorrowBatch is like [Reader.Batch], but lets the ledger reuse the records' memory. The records
// are valid until the next read or until you call loan.Return, whichever comes first.
func (r *Reader) BorrowBatch(loan *Loan, limit raft.Index, maxBytes int, recs []Record) ([]Record, error) {
	return retryStale(func() ([]Record, error) {
		r.l.mu.Lock()
		stop := limit
		if r.holding {
			stop = min(stop, r.disk.holdEntry(r.next))
		}
		x := r.disk.index()
		stop = min(stop, x.tip.ID.Index)
		if r.next <= x.base.ID.Index {
			err := x.compacted()
			r.l.mu.Unlock()
			r.disk.close() // its file was removed, and uses disk space while it is open
			return recs, err
		}
		if r.next > stop {
			r.l.mu.Unlock()
			return recs, io.EOF
		}
		if n := x.tail.search(r.next); n >= 0 {
			r.runs, _, _ = x.tail.records(loan, n, r.next-1, stop, maxBytes, r.runs[:0])
			r.l.mu.Unlock()
			r.disk.scan.buf = nil // A reader that has caught up needs no buffer.
			return r.decode(recs), nil
		}
		last := x.tip.ID.Index
		r.l.mu.Unlock()
		recs, err := r.read(stop, maxBytes, recs)
		if err != nil {
			r.disk.close() // The next call reads the file again, which may have been repaired.
		}
		if r.next > last {
			r.disk.scan.buf = nil // It would stay while the log is idle.
		}
		return recs, err
	})
}

// decode appends the records of the runs, which come from memory.
func (r *Reader) decode(recs []Record) []Record {
	r.disk.close()
	for _, b := range r.runs {
		for len(b) > 0 {
			rec, n := decodeTrusted(b)
			recs = append(recs, rec)
			b = b[n:]
			r.next++
		}
	}
	clear(r.runs)
	return recs
}

// decodeTrusted decodes the first record of b, which was verified before.
func decodeTrusted(b []byte) (Record, int) {
	r, n, err := decodeHeader(b[:headerSize])
	if err != nil {
		panic(fmt.Sprintf("ledger: bytes in the tail have changed: %v", err))
	}
	r.Raw = b[:n:n]
	r.Body = bodyOf(r.Raw)
	return r, n
}

// read appends the available records from disk, up to and including entry stop.
func (r *Reader) read(stop raft.Index, maxBytes int, recs []Record) ([]Record, error) {
	c := &r.disk
	if c.rf == nil || c.at.tip.ID.Index+1 != r.next || c.stale() {
		if err := c.seek(r.next); err != nil {
			return recs, err
		}
	}
	before, size := len(recs), 0
	for next := r.next; next <= stop; next++ {
		first := len(recs) == before
		rec, err := c.next(first)
		if errors.Is(err, errWindow) {
			break
		}
		if err != nil {
			return recs[:before], err
		}
		if size += len(rec.Raw); !first && size > maxBytes {
			c.unread(&rec)
			break
		}
		recs = append(recs, rec)
	}
	if err := c.confirm(&recs[len(recs)-1]); err != nil {
		return recs[:before], err
	}
	r.next += raft.Index(len(recs) - before)
	return recs, nil
}

// unread makes next return r again. r must be the record that it returned last.
func (c *diskCursor) unread(r *Record) {
	c.at.tip = Tip{ID: raft.EntryID{Index: r.ID.Index - 1}, End: r.Position, Checksum: r.PrevChecksum, Time: minTime}
}

// BaseAt describes the state of the log at entry i. The result holds that entry's ID, end position,
// checksum and time. It also holds the entry format and Raft configuration that are active after
// the entry. Entry i must be in the log, or directly precede the log's first entry. BaseAt returns
// the same errors as [Ledger.Record]. It is safe for concurrent use, and may read the disk.
func (l *Ledger) BaseAt(i raft.Index) (raft.Base, error) {
	for {
		t, err := l.tipAt(i)
		if err != nil {
			return raft.Base{}, err
		}
		l.mu.Lock()
		if x := &l.idx; x.has(t.ID) {
			defer l.mu.Unlock()
			if i == x.base.ID.Index {
				b := x.base
				b.Configuration = b.Configuration.Clone()
				return b, nil
			}
			return x.baseAt(t), nil
		}
		l.mu.Unlock()
	}
}
