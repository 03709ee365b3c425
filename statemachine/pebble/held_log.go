package pebble

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/byteread"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// maxHeldBytes limits an engine's log, because a versionSlot has only 32 bits of an offset. Folds keep the log far
// shorter, so only a single batch can reach it.
const maxHeldBytes = 2 << 30

var errBatchTooLarge = errors.New("statemachine/pebble: a batch may write about 1.5 GiB at most")

// heldRecord is what the log has of a held version: a CRC-32C of the rest, the key's length, the key, the revision
// of the version that it replaces or 0, and the value. It is never read after a restart, so it is no stored format.
type heldRecord struct {
	key      []byte
	replaced statemachine.Revision
	// value is that of the record in Pebble.
	value []byte
}

// beginRecord encodes the start of a record. The caller appends the value, and then calls endRecord.
func beginRecord(buf, key []byte, replaced statemachine.Revision) []byte {
	buf = binary.AppendUvarint(append(buf[:0], 0, 0, 0, 0), uint64(len(key)))
	return binary.AppendUvarint(append(buf, key...), uint64(replaced))
}

func endRecord(record []byte) {
	binary.LittleEndian.PutUint32(record, crc32.Checksum(record[4:], castagnoli))
}

// heldLog is a sequence of bytes in pages of spill.pageBytes. It only grows at its end, and offsets never repeat.
type heldLog struct {
	// pages have the bytes in [base, end).
	base, end uint64
	pages     []logPage
}

// logPage is in memory, or at an offset of a spill file.
type logPage struct {
	data   []byte
	file   *spillFile
	offset int64
}

// append adds bytes, and reports whether that has filled a page.
func (l *heldLog) append(s *spill, b []byte) (filled bool) {
	for len(b) > 0 {
		used := (l.end - l.base) % s.pageBytes
		if used == 0 {
			l.pages = append(l.pages, logPage{})
		}
		page := &l.pages[len(l.pages)-1]
		n := min(len(b), int(s.pageBytes-used))
		if len(page.data)+n > cap(page.data) {
			page.data = s.grow(page.data, n, len(l.pages) == 1)
		}
		page.data = append(page.data, b[:n]...)
		b = b[n:]
		l.end += uint64(n)
		filled = filled || len(page.data) == int(s.pageBytes)
	}
	return filled
}

// dropBefore removes the pages that end by an offset. The caller releases them.
func (l *heldLog) dropBefore(s *spill, offset uint64) (dropped []logPage) {
	if offset == l.end {
		dropped, l.pages, l.base = l.pages, nil, offset
		return dropped
	}
	n := (offset - l.base) / s.pageBytes
	dropped = slices.Clone(l.pages[:n])
	l.pages = slices.Delete(l.pages, 0, int(n))
	l.base += n * s.pageBytes
	return dropped
}

// spill moves the pages that the record in [start, end) has filled out of memory, if memory is short. The record is
// not committed, so no fold removes them meanwhile.
func (h *held) spill(start, end uint64) {
	s := &h.store.spill
	for s.isNeeded() {
		h.mu.RLock()
		i := (start - h.log.base) / s.pageBytes
		pageEnd := h.log.base + (i+1)*s.pageBytes
		var page logPage
		if pageEnd <= end {
			page = h.log.pages[i]
		}
		h.mu.RUnlock()
		if pageEnd > end {
			return
		}
		spilled, ok := s.write(page.data)
		if !ok {
			return
		}
		h.mu.Lock()
		h.log.pages[(start-h.log.base)/s.pageBytes] = spilled
		h.mu.Unlock()
		s.release(page)
		start = pageEnd
	}
}

// readPage copies bytes from an offset on, up to the end of their page at most. n is 0 if a fold has removed them.
func (h *held) readPage(dst []byte, offset uint64) (n int, err error) {
	pageBytes := h.store.spill.pageBytes
	h.mu.RLock()
	if offset < h.log.base {
		h.mu.RUnlock()
		return 0, nil
	}
	page, inPage := h.log.pages[(offset-h.log.base)/pageBytes], (offset-h.log.base)%pageBytes
	if page.file == nil {
		defer h.mu.RUnlock()
		return copy(dst, page.data[inPage:]), nil
	}
	page.file.users.Add(1)
	h.mu.RUnlock() // The writer must not wait for a reader's disk.
	defer h.store.spill.release(page)
	n = min(len(dst), int(pageBytes-inPage))
	if _, err := page.file.ReadAt(dst[:n], page.offset+int64(inPage)); err != nil {
		return 0, fmt.Errorf("reading %s: %w", page.file.name, err)
	}
	return n, nil
}

// logReader reads the records of one engine's log. It reads ahead if they are close to each other.
type logReader struct {
	// buf has the bytes from the offset start on.
	buf   []byte
	start uint64
}

// closeBytes is the distance up to which a record counts as following the last read.
const closeBytes = 2 << 10

// read returns a version's record, which is valid until the next call. held is false if a fold has removed it.
func (r *logReader) read(h *held, v heldVersion) (_ heldRecord, held bool, err error) {
	size, end := int(v.size), r.start+uint64(len(r.buf))
	if v.start < r.start || v.start+uint64(size) > end {
		capacity := size
		if len(r.buf) > 0 && v.start >= r.start && v.start <= end+closeBytes {
			capacity += min(2*len(r.buf), int(h.store.spill.pageBytes))
		}
		r.buf, r.start = slices.Grow(r.buf[:0], capacity), v.start
		for len(r.buf) < size {
			n, err := h.readPage(r.buf[len(r.buf):capacity], r.start+uint64(len(r.buf)))
			if n == 0 {
				return heldRecord{}, false, err
			}
			r.buf = r.buf[:len(r.buf)+n]
		}
	}
	record := r.buf[v.start-r.start:][:size]
	if binary.LittleEndian.Uint32(record) != crc32.Checksum(record[4:], castagnoli) {
		err := fmt.Errorf("a held version of revision %d has a wrong checksum: %w", v.rev, errRecord)
		return heldRecord{}, false, err
	}
	d := byteread.Reader{Rest: record[4:]}
	key := d.Take(d.Uvarint())
	replaced := statemachine.Revision(d.Uvarint())
	return heldRecord{key[:len(key):len(key)], replaced, d.Rest}, true, nil
}

// event is read for a version of heldVersions.
func (r *logReader) event(h *held, v heldVersion) (ev statemachine.Event, held bool, err error) {
	record, held, err := r.read(h, v)
	if held {
		ev, err = decodeVersion(record.key, v.rev, record.value)
	}
	return ev, held, err
}
