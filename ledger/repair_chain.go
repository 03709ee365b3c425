package ledger

import (
	"bytes"
	"errors"
	"io"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A repair follows the checksum chain backwards, from an entry that is known to belong to the log.
// Each record names the checksum of the one before it, so that record can be taken from any file of
// any replica, and is verified before it is written.

const (
	// repairBytes bounds the records of one step of a repair, unless there is a single one.
	repairBytes = 1 << 20
	// maxSearchBytes bounds the search for one record: a filler's gap and the record itself.
	maxSearchBytes = 64 << 20
)

// link identifies a record by its index, header checksum and end.
type link struct {
	index    raft.Index
	checksum uint32
	// end is where the record ends, or the end of its segment if a filler follows it.
	end raft.Position
}

func linkTo(t Tip) link { return link{t.ID.Index, t.Checksum, t.End} }

func linkBefore(r *Record) link { return link{r.ID.Index - 1, r.PrevChecksum, r.Position} }

// matches reports whether t is the entry of the link.
func (k link) matches(t Tip) bool { return k.index == t.ID.Index && k.checksum == t.Checksum }

// segment returns the number of the segment that holds the record. REQUIRES: end is not 0.
func (k link) segment(segmentSize uint64) uint64 { return segmentOf(k.end-1, segmentSize) }

// chainIn returns the record of a link and the intact ones that precede it without a gap, newest
// first. b holds bytes of one segment that begin at a position.
func chainIn(b []byte, at raft.Position, want link, segmentSize uint64) (records []Record) {
	for off := len(b)&^7 - headerSize; off >= 0; off -= 8 {
		if b[off] != 'L' || b[off+1] != 'K' {
			continue
		}
		h, size, err := decodeHeader(b[off : off+headerSize])
		if err != nil || h.Position != at+raft.Position(off) || !want.matches(h.tip()) {
			continue
		}
		if off+size > len(b) || h.attach(b[off:off+size:off+size]) != nil {
			break
		}
		if h.End() != want.end && (len(records) > 0 || uint64(want.end)%segmentSize != 0) {
			break
		}
		records, want = append(records, h), linkBefore(&h)
	}
	return records
}

// readChain is chainIn for about limit bytes of a segment file, or for one larger record. Missing
// or unreadable data counts as damaged, so it fails only with ErrNoSpace.
func readChain(fsys fs.FS, path string, want link, limit int, segmentSize uint64) ([]Record, error) {
	f, err := fsys.Open(path)
	if errors.Is(err, fs.ErrNoSpace) {
		return nil, err
	}
	if err != nil {
		return nil, nil
	}
	defer f.Close()
	available := uint64(want.end-1)%segmentSize + 1
	for n := uint64(max(limit, pageSize)); ; n *= 4 {
		n = min(n, available, maxSearchBytes)
		at := want.end - raft.Position(n)
		b := readLeniently(f, fileOffset(at, segmentSize), int(n))
		if records := chainIn(b, at, want, segmentSize); len(records) > 0 || n == min(available, maxSearchBytes) {
			return newestOf(records, max(limit, pageSize)), nil
		}
	}
}

// newestOf returns the first of the records, and those after it that fit into limit bytes with it.
func newestOf(records []Record, limit int) []Record {
	for i := range records {
		if limit -= len(records[i].Raw); limit < 0 {
			return records[:max(i, 1)]
		}
	}
	return records
}

// readLeniently reads n bytes, with zeros for the pages that can't be read.
func readLeniently(f io.ReaderAt, off int64, n int) []byte {
	b := make([]byte, n)
	if _, err := f.ReadAt(b, off); err == nil || err == io.EOF {
		return b
	}
	for from := 0; from < n; {
		to := min(from+pageSize-int((off+int64(from))%pageSize), n)
		if _, err := f.ReadAt(b[from:to], off+int64(from)); err != nil && err != io.EOF {
			clear(b[from:to])
		}
		from = to
	}
	return b
}

// joinRecords returns the bytes of contiguous records that are listed newest first.
func joinRecords(records []Record) (raw []byte) {
	for _, r := range slices.Backward(records) {
		raw = append(raw, r.Raw...)
	}
	return raw
}

// segmentPath returns the name of a segment file of the log that is being repaired.
func (r *Repair) segmentPath(number uint64) string {
	return r.names.segment(r.group.ledgerEpoch, number)
}

// patchLog durably writes b to the log at a position.
func (r *Repair) patchLog(pos raft.Position, b []byte) error {
	size := r.group.segmentSize
	if r.l != nil {
		r.l.sync.patchPage(pos, b)
	} else if err := r.ensureSegment(segmentOf(pos, size), size); err != nil {
		return err
	}
	return r.patchFile(segmentOf(pos, size), fileOffset(pos, size), b)
}

// patchFile durably writes b to a segment file at an offset. It writes only what differs.
func (r *Repair) patchFile(number uint64, off int64, b []byte) error {
	path := r.segmentPath(number)
	f, err := r.opts.FS.Open(path)
	if err != nil {
		return err
	}
	defer f.Close() // what was written is flushed below
	from, to, old := 0, len(b), make([]byte, len(b))
	if readFull(f, old, off) == nil {
		if bytes.Equal(old, b) {
			return nil
		}
		for b[from] == old[from] {
			from++
		}
		for b[to-1] == old[to-1] {
			to--
		}
	}
	r.changed = true
	if _, err := f.WriteAt(b[from:to], off+int64(from)); err != nil {
		return err
	}
	if r.l != nil {
		return r.l.datasync(f, path)
	}
	return f.Datasync()
}

// patchFiller restores the filler after an entry, if the next record begins elsewhere.
func (r *Repair) patchFiller(after Tip, next raft.Position) error {
	if after.End >= next {
		return nil
	}
	var filler [fillerSize]byte
	putFiller(filler[:], after.End, after.Checksum)
	return r.patchLog(after.End, filler[:])
}

// localPageOf returns the local page of a segment with the durable mark in both slots.
func (r *Repair) localPageOf(number uint64) []byte {
	id := r.group.id
	h := segmentHeader{cluster: id.Cluster, group: id.Group, incarnation: id.Incarnation, number: number,
		size: r.group.segmentSize}
	page := h.newLocalPage()
	for slot := 0; slot < markSlots && r.mark != (mark{}); slot++ {
		r.mark.put((*[sectorSize]byte)(page[firstMarkSlot+slot*sectorSize:]))
	}
	return page
}

// patchLocalPage rewrites a segment's local page. The marks are made durable first, because an
// intact header implies that the file has lost no mark.
func (r *Repair) patchLocalPage(number uint64) error {
	page := r.localPageOf(number)
	if err := r.patchFile(number, firstMarkSlot, page[firstMarkSlot:]); err != nil {
		return err
	}
	return r.patchFile(number, 0, page[:firstMarkSlot])
}

// createSegment makes a segment file with the durable mark and n bytes of space, which it fills
// from old if that is not nil.
func (r *Repair) createSegment(number, n uint64, old io.ReaderAt) error {
	fsys, path := r.opts.FS, r.segmentPath(number)
	if err := removeIfThere(fsys, path+".tmp"); err != nil {
		return err
	}
	f, err := fsys.Create(path + ".tmp")
	if err != nil {
		return err
	}
	r.changed = true
	_, err = f.WriteAt(r.localPageOf(number), 0)
	if err == nil && old == nil {
		err = f.Zero(pageSize, int64(n))
	}
	for at := uint64(0); err == nil && old != nil && at < n; at += repairBytes {
		off := pageSize + int64(at)
		_, err = f.WriteAt(readLeniently(old, off, int(min(n-at, repairBytes))), off)
	}
	return finishSegment(fsys, r.names, r.group.ledgerEpoch, f, path, err)
}
