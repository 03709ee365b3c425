package ledger

import "github.com/ledgerkv/ledgerkv/raft"

// Peek copies the bytes at pos into dst, and reports whether it succeeded. It does not verify the
// bytes, so the caller needs its own checksum for them. Unlike ReadAt, it reads only those bytes,
// with at most one disk read. It returns false if the bytes span two segments. For any other
// failure, call [Ledger.ReadAt] to learn the cause. Also call ReadAt if the bytes do not match your
// checksum. Peek is safe for concurrent use.
func (l *Ledger) Peek(dst []byte, pos raft.Position) bool {
	end := pos + raft.Position(len(dst))
	l.mu.Lock()
	x := &l.idx
	epoch := x.epoch
	if pos < x.base.Position || end < pos || end > x.tip.End ||
		uint64(pos)%l.segmentSize+uint64(len(dst)) > l.segmentSize {
		l.mu.Unlock()
		return false
	}
	// The end of the range may be in the tail, and then is not certain to be on the disk.
	var loan Loan
	defer loan.Return()
	parts := make([][]byte, 0, 4)
	for end > pos {
		c := x.tail.chunkAt(end - 1)
		if c == nil {
			break
		}
		loan.add(c)
		from := max(pos, c.start)
		parts, end = append(parts, c.buf[from-c.start:end-c.start]), from
	}
	l.mu.Unlock()
	for _, part := range parts {
		rest := len(dst) - len(part)
		copy(dst[rest:], part)
		dst = dst[:rest]
	}
	if len(dst) == 0 {
		return true
	}
	f, err := l.files.get(epoch, segmentOf(pos, l.segmentSize))
	if err != nil {
		return false
	}
	defer l.files.release(f)
	offset := fileOffset(pos, l.segmentSize)
	if f.mapping.Copy(dst, offset) {
		return true
	}
	n, _ := f.f.ReadAt(dst, offset)
	return n == len(dst)
}
