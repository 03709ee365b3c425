package ledger

import "github.com/ledgerkv/ledgerkv/raft"

// ReadBody returns the body of a committed entry, given the body's position and length. The
// "checksum" argument is the entry's header checksum (Record.Checksum). The checksum identifies the
// record, so ReadBody normally needs only one disk read. In contrast, [Ledger.ReadAt] may have to
// scan about 1 MiB of the log to find the record. ReadBody returns the same errors as ReadAt.
// ReadBody is safe for concurrent use.
func (l *Ledger) ReadBody(pos raft.Position, length int, checksum uint32) ([]byte, error) {
	if body := l.readBody(pos, length, checksum); body != nil {
		return body, nil
	}
	return l.ReadAt(pos, length) // the body is in memory, or ReadAt reports the error
}

// readBody reads the body from disk. It returns nil if that fails for any reason.
func (l *Ledger) readBody(pos raft.Position, length int, checksum uint32) []byte {
	l.mu.Lock()
	x := &l.idx
	epoch := x.epoch
	onDisk := length >= 0 && uint64(length) <= l.segmentSize &&
		pos >= x.base.Position+headerSize && x.tail.chunkAt(pos) == nil
	l.mu.Unlock()
	if !onDisk {
		return nil
	}
	start := pos - headerSize
	f, err := l.files.get(epoch, segmentOf(start, l.segmentSize))
	if err != nil {
		return nil
	}
	defer l.files.release(f)
	raw := make([]byte, raft.RecordSize(length))
	if _, err := f.f.ReadAt(raw, fileOffset(start, l.segmentSize)); err != nil {
		return nil
	}
	r, _, err := DecodeRecord(raw)
	if err != nil || r.Position != start || r.Checksum != checksum || len(r.Body) != length {
		return nil
	}
	return r.Body
}
