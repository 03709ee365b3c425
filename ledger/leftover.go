package ledger

import (
	"bytes"
	"errors"
	"io"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

// leftovers looks for data in the segment files after the log's end. REQUIRES: the walk has found
// the end.
func (w *walk) leftovers() error {
	end := w.tip.End
	for _, s := range w.in.Segments {
		if uint64(end) >= (s.Number+1)*w.in.SegmentSize {
			continue
		}
		left, err := leftoverIn(w.in.rec.fs, s.Path, fileOffset(max(end, s.Begin), w.in.SegmentSize))
		if errors.Is(err, ErrNoSpace) {
			return damage(s.Path, left.Offset, 0, err)
		}
		if err != nil {
			w.faults = append(w.faults, damage(s.Path, left.Offset, 0, err))
		} else if left.Bytes > 0 {
			w.in.Leftovers = append(w.in.Leftovers, left)
		}
	}
	return nil
}

// leftoverIn returns the non-zero region of a file at or after off. If a read fails, the result's
// Offset is where it failed.
func leftoverIn(fsys fs.FS, path string, off int64) (Leftover, error) {
	left := Leftover{Path: path, Offset: off}
	f, err := fsys.Open(path)
	if err != nil {
		return left, err
	}
	defer f.Close()
	buf := make([]byte, readBlock)
	for {
		n, err := f.ReadAt(buf, off)
		if b := bytes.TrimRight(buf[:n], "\x00"); len(b) > 0 {
			if left.Bytes == 0 {
				left.Offset = off + int64(len(b)-len(bytes.TrimLeft(b, "\x00")))
			}
			left.Bytes = off + int64(len(b)) - left.Offset
		}
		off += int64(n)
		if err == io.EOF || (n == 0 && err == nil) {
			return left, nil
		} else if err != nil {
			return Leftover{Path: path, Offset: off}, err
		}
	}
}
