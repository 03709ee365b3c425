package ledger

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/raft"
)

// recovery reads a ledger from the disk (docs/internals/format/log.md, "Durable mark and recovery"). It writes
// nothing.
type recovery struct {
	fs    fs.FS
	names layout
	group groupState

	idx index
	// mark is the current durable mark. durable is the end of the entries that it covers, or the
	// base's end if there is no mark above the base.
	mark    mark
	durable Tip
	// sizes holds the length of each segment file from the base's on.
	sizes map[uint64]int64
	// below are the numbers of the segment files below the base. unneeded are the files in the
	// ledger directory that serve no purpose.
	below    []uint64
	unneeded []string

	scan scanner
	// ended: the log's end was found.
	ended bool
	// progress is Options.Progress; read and total are in bytes.
	progress    Progress
	read, total uint64
}

// reportProgress reports newly read bytes to Options.Progress; bytes is 0 for the header of a
// segment file. An error ends the recovery.
func (r *recovery) reportProgress(bytes int64) error {
	r.read += uint64(bytes)
	if r.progress == nil {
		return nil
	}
	return r.progress.Recovered(r.read, r.total)
}

func (r *recovery) segmentSize() uint64 { return r.group.segmentSize }

func (r *recovery) path(number uint64) string { return r.names.segment(r.group.ledgerEpoch, number) }

func (r *recovery) run() error {
	base, err := readBase(r.fs, r.names.base(r.group.baseEpoch))
	if err != nil {
		return err
	}
	r.idx = index{base: base, epoch: r.group.ledgerEpoch, tip: baseTip(base)}
	r.durable = r.idx.tip
	if err := r.list(); err != nil {
		return err
	}
	if err := r.findMark(); err != nil {
		return err
	}
	if err := r.readSegments(); err != nil {
		return err
	}
	r.listUnneeded()
	return nil
}

// readSegments builds the index, up to the log's end or the first damage.
func (r *recovery) readSegments() error {
	r.scan = scanner{segmentSize: r.segmentSize(), block: readBlock}
	for number := segmentOf(r.idx.base.Position, r.segmentSize()); !r.ended; number++ {
		if err := r.recoverSegment(number); err != nil {
			return err
		}
		if err := r.reportProgress(r.sizes[number]); err != nil {
			return err
		}
		r.idx.thinAt(len(r.idx.segs) - 1 - fullSegments)
	}
	if r.idx.tip.End < r.mark.end {
		return r.corrupt(r.markSegment(), r.idx.tip, fmt.Errorf("the log ends at position %d, below the durable mark %d", r.idx.tip.End, r.mark.end))
	}
	return nil
}

// list reads the ledger directory and classifies its files.
func (r *recovery) list() error {
	dir := r.names.ledger(r.group.ledgerEpoch)
	entries, err := r.fs.List(dir)
	if err != nil {
		return damage(dir, 0, r.idx.first(), err)
	}
	r.sizes = make(map[uint64]int64)
	first := segmentOf(r.idx.base.Position, r.segmentSize())
	for _, name := range entries {
		var number uint64
		switch {
		case scanName(name, "%016x.seg", &number) && number < first:
			r.below = append(r.below, number)
		case scanName(name, "%016x.seg", &number):
			if r.sizes[number], err = r.fs.Stat(dir + "/" + name); err != nil {
				return damage(dir+"/"+name, 0, 0, err)
			}
			r.total += uint64(r.sizes[number])
		case scanName(name, "%016x.idx", &number) && number >= first:
		default:
			if strings.HasSuffix(name, ".tmp") || strings.HasSuffix(name, ".idx") {
				r.unneeded = append(r.unneeded, name)
			}
		}
	}
	return nil
}

// listUnneeded lists the files after the log's end that the log can't grow into: sidecars, and
// segment files after a gap.
func (r *recovery) listUnneeded() {
	last := r.lastSegment()
	entries, err := r.fs.List(r.names.ledger(r.group.ledgerEpoch))
	if err != nil {
		return
	}
	for _, name := range entries {
		var number uint64
		if (scanName(name, "%016x.idx", &number) && number >= last) ||
			(scanName(name, "%016x.seg", &number) && number > last && !r.contiguous(last, number)) {
			r.unneeded = append(r.unneeded, name)
		}
	}
}

// contiguous reports whether all segment files between from and to exist.
func (r *recovery) contiguous(from, to uint64) bool {
	for ; from < to; from++ {
		if _, ok := r.sizes[from]; !ok {
			return false
		}
	}
	return true
}

func (r *recovery) lastSegment() uint64 {
	return lastSegmentOf(r.idx.tip.End, r.idx.base.Position, r.segmentSize())
}

func (r *recovery) markSegment() uint64 {
	return lastSegmentOf(r.mark.end, r.idx.base.Position, r.segmentSize())
}

// provisioned returns the position up to which segment files have space after the log's end.
func (r *recovery) provisioned() uint64 {
	number := r.lastSegment()
	end := uint64(pageCeil(r.idx.tip.End))
	for {
		size, ok := r.sizes[number]
		if !ok {
			return end
		}
		have := min(pageFloor(uint64(max(size-pageSize, 0))), r.segmentSize())
		end = max(end, number*r.segmentSize()+have)
		if have < r.segmentSize() {
			return end
		}
		number++
	}
}

// findMark reads the local pages and takes the highest mark. A mark below the base is ignored.
func (r *recovery) findMark() error {
	for _, number := range slices.Sorted(maps.Keys(r.sizes)) {
		if err := r.reportProgress(0); err != nil {
			return err
		}
		page, err := r.localPage(number)
		if err != nil {
			return err
		}
		if m, _, ok := bestMark(page); ok && r.mark.below(m) {
			r.mark = m
		}
	}
	return nil
}

// localPage reads a segment file's local page and checks its header. A segment file gets its name
// only after its header is durable, so a bad header is corruption in any segment.
func (r *recovery) localPage(number uint64) ([]byte, error) {
	path := r.path(number)
	f, err := r.fs.Open(path)
	if err != nil {
		return nil, damage(path, 0, 0, err)
	}
	defer f.Close()
	page := make([]byte, pageSize)
	if err := readFull(f, page, 0); err != nil {
		return nil, damage(path, 0, 0, err)
	}
	return page, checkSegmentHeader(page, path, number, &r.group)
}

// checkSegmentHeader checks that a segment file's header is valid and belongs to this log.
func checkSegmentHeader(page []byte, path string, number uint64, g *groupState) error {
	h, err := decodeSegmentHeader(page)
	var unknown *unknownFormat
	if errors.As(err, &unknown) {
		return &FormatError{Path: path, What: unknown.what}
	}
	want := segmentHeader{
		cluster: g.id.Cluster, group: g.id.Group, incarnation: g.id.Incarnation,
		number: number, size: g.segmentSize,
	}
	if err == nil && h != want {
		err = fmt.Errorf("the header is of segment %d, size %d, group %d, incarnation %d; "+
			"expected segment %d, size %d, group %d, incarnation %d of this cluster",
			h.number, h.size, h.group, h.incarnation, want.number, want.size, want.group, want.incarnation)
	}
	if err != nil {
		return &CorruptionError{Path: path, Err: err}
	}
	return nil
}

// recoverSegment recovers the records of one segment, or finds that the log ended before it.
func (r *recovery) recoverSegment(number uint64) error {
	if _, ok := r.sizes[number]; !ok {
		r.ended = true
		if number <= r.markSegment() {
			return r.corrupt(number, r.idx.tip, errors.New("the segment file is missing"))
		}
		return nil
	}
	if number < r.markSegment() {
		s, specials, err := r.fromSidecar(number)
		if err != nil {
			return err
		}
		if s != nil {
			r.idx.segs = append(r.idx.segs, s)
			r.idx.tip = s.tip
			for _, p := range specials {
				r.idx.note(p)
			}
			return nil
		}
	}
	f, err := r.fs.Open(r.path(number))
	if err != nil {
		return r.corrupt(number, r.idx.tip, err)
	}
	defer f.Close()
	r.scan.seek(f, number)
	return r.scanSegment(number)
}

// scanSegment reads the records of a segment up to its end, or to the log's.
func (r *recovery) scanSegment(number uint64) error {
	for {
		rec, _, err := r.scan.next(r.idx.tip, true, true)
		var bad *badRecord
		switch {
		case errors.Is(err, errSegmentEnd):
			return r.requireNextSegment(number)
		case errors.As(err, &bad) && r.idx.tip.End >= r.mark.end:
			r.ended = true
			return nil
		case err != nil:
			return faultAt(r.path(number), r.idx.tip, r.segmentSize(), err)
		}
		if err := r.addRecord(number, &rec); err != nil {
			return err
		}
	}
}

// addRecord adds a record to the index and compares it with the mark.
func (r *recovery) addRecord(number uint64, rec *Record) error {
	p, err := decodeSpecial(rec.ID, rec.Kind, rec.Body)
	if err != nil {
		return r.corrupt(number, r.idx.tip, err)
	}
	r.idx.extend(rec, p, r.segmentSize())
	t := r.idx.tip
	if t.End == r.mark.end && (t.ID != r.mark.id || t.Checksum != r.mark.checksum) {
		return r.corrupt(number, t,
			fmt.Errorf("entry %v with checksum %#x ends at the durable mark, which says %v, %#x",
				t.ID, t.Checksum, r.mark.id, r.mark.checksum))
	}
	if t.End <= r.mark.end {
		r.durable = t
	} else if r.durable.End < r.mark.end {
		return r.corrupt(number, t, fmt.Errorf("no entry ends at the durable mark, position %d", r.mark.end))
	}
	return nil
}

// requireNextSegment fails if there is no file of the next segment. It is called where a segment
// ends with a filler or is full to the last byte. The next file was made durable before that, so if
// it is missing, it was lost, and perhaps the mark with it.
func (r *recovery) requireNextSegment(number uint64) error {
	if _, ok := r.sizes[number+1]; !ok {
		return r.corrupt(number+1, r.idx.tip, errNextMissing)
	}
	return nil
}

var errNextMissing = errors.New("the segment file is missing: the one before it is sealed")

func (r *recovery) corrupt(number uint64, tip Tip, err error) error {
	return damage(r.path(number), fileOffset(max(tip.End, raft.Position(number*r.segmentSize())), r.segmentSize()),
		tip.ID.Index+1, err)
}
