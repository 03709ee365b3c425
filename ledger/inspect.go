package ledger

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// Inspection reads a group's directory without modifying it, and tolerates damage. Stop the node
// first, or writes in progress may look like damage. An Inspection is not safe for concurrent use.
type Inspection struct {
	Identity    Identity
	SegmentSize uint64
	// State is the replica's stored Raft hard state, such as its term and vote.
	State                               raft.HardState
	LedgerEpoch, BaseEpoch, EngineEpoch uint32
	// Base describes the entry just before the log's first entry. If the file that stores the base
	// is damaged, Base is a placeholder with index 0, and Faults reports the damage.
	Base raft.Base
	// Durable is the entry up to which the log is known to be durable. It comes from the durable
	// mark, a marker in the segment files. An intact log reaches at least that entry. DurableEnd is
	// the position at which that entry ends. If the log has been trimmed past the mark, Durable is
	// Base.ID and DurableEnd is Base.Position.
	Durable    raft.EntryID
	DurableEnd raft.Position
	// Truncations is a counter that grows when the log's newest entries are removed from disk
	// ([Ledger.Truncate]). It is stored in the durable mark.
	Truncations uint64
	// Segments are the segment files, in ascending order.
	Segments []SegmentFile
	// Faults are the problems that [Inspect] found without reading any records. They include errors
	// such as *CorruptionError and *FormatError. Notes describe damage that is harmless because the
	// data is redundant or will be rebuilt.
	Faults []error
	Notes  []string
	// Leftovers lists the data that the most recent Walk found after the end of the log.
	Leftovers []Leftover

	rec       recovery
	baseKnown bool
}

// SegmentFile is a segment file of a ledger directory.
type SegmentFile struct {
	Number uint64
	Path   string
	// Size is the file's length in bytes.
	Size int64
	// Begin is the first log position that belongs to the segment.
	Begin raft.Position
}

// Inspect opens a group's directory for inspection. A nil fsys selects the operating system's file
// system. Inspect fails if the ledger's metadata file (the group file) is missing, damaged,
// unreadable or in an unknown format. It fails with ErrNoSpace if a resource shortage keeps it from
// reading a file. It reports other problems in Inspection.Faults and Inspection.Notes.
func Inspect(fsys vfs.FS, dir string) (*Inspection, error) {
	fsys = cmp.Or(fsys, fs.OS)
	names := layout{fs.Resolve(fsys, dir)}
	g, err := readGroup(fsys, names.group())
	if err != nil {
		return nil, err
	}
	in := &Inspection{Identity: g.id, SegmentSize: g.segmentSize, State: g.hard,
		LedgerEpoch: g.ledgerEpoch, BaseEpoch: g.baseEpoch, EngineEpoch: g.engineEpoch,
		rec: recovery{fs: fsys, names: names, group: g}}
	in.noteSlots()
	r := &in.rec
	if in.Base, err = readBase(fsys, names.base(g.baseEpoch)); errors.Is(err, ErrNoSpace) {
		return nil, err
	} else if err != nil {
		in.Faults = append(in.Faults, err)
		in.Base = raft.Base{Checksum: g.id.seed()}
	}
	in.baseKnown = err == nil
	r.idx = index{base: in.Base, epoch: g.ledgerEpoch, tip: baseTip(in.Base)}
	if err := r.list(); errors.Is(err, ErrNoSpace) {
		return nil, err
	} else if err != nil {
		in.Faults = append(in.Faults, err)
		return in, nil
	}
	for _, number := range slices.Sorted(maps.Keys(r.sizes)) {
		in.Segments = append(in.Segments, SegmentFile{Number: number, Path: r.path(number), Size: r.sizes[number],
			Begin: raft.Position(number * g.segmentSize)})
		page, err := r.localPage(number)
		if errors.Is(err, ErrNoSpace) {
			return nil, err
		}
		if err != nil {
			in.Faults = append(in.Faults, err)
		}
		if m, _, ok := bestMark(page); ok && r.mark.below(m) {
			r.mark = m
		}
	}
	in.Durable, in.DurableEnd, in.Truncations = r.mark.id, r.mark.end, r.mark.truncations
	if in.DurableEnd < in.Base.Position {
		in.Durable, in.DurableEnd = in.Base.ID, in.Base.Position
	}
	return in, nil
}

// noteSlots looks for damaged slots in the group file.
func (in *Inspection) noteSlots() {
	r := &in.rec
	b, err := fs.ReadFile(r.fs, r.names.group())
	if err != nil {
		return
	}
	for _, fault := range slotFaults(b, r.group) {
		in.Notes = append(in.Notes, fmt.Sprintf("%s: %v; the other copy is good", r.names.group(), fault))
	}
}

// Digest summarizes a log. Barring a checksum collision, two ledgers with the same Last and
// Checksum agree on all entries that both hold.
type Digest struct {
	// First and Last are the first and last entry. In an empty log, both are the ID of the log's
	// base (Inspection.Base).
	First, Last raft.EntryID
	// Begin is the position at which the first record begins. End is the position at which the last
	// record ends.
	Begin, End raft.Position
	// Checksum is the header checksum of the last entry. Header checksums are chained, so Checksum
	// also covers all earlier entries.
	Checksum uint32
	// Records is the number of records that were read. Bytes is their total size.
	Records int
	Bytes   uint64
}

// errStop ends a walk early.
var errStop = errors.New("stop")

// Leftover is a non-zero region of a segment file after the log's end. It is not reported as
// damage, because power failures, truncations and recycled files all leave such data. Later appends
// overwrite the region.
type Leftover struct {
	Path string
	// Offset is the file offset of the first non-zero byte. Bytes is the length from there up to
	// and including the last non-zero byte.
	Offset, Bytes int64
}

// Walk reads every record of the log, verifies the record and the checksum chain, and passes the
// record to visit. The record is valid only until visit returns. After damage, Walk continues at
// the next intact record.
//
// The faults result begins with a copy of Inspection.Faults. Walk adds a *CorruptionError for
// damaged records and missing segments, and a *FormatError for records of an unknown format. After
// the entry Inspection.Durable, a damaged record counts as the end of the log and not as a fault,
// because its write may never have completed. If visit returns an error, Walk stops and returns
// that error as err. If a file temporarily cannot be read, err wraps ErrNoSpace.
func (in *Inspection) Walk(visit func(Record) error) (d Digest, faults []error, err error) {
	w := &walk{in: in, visit: visit, tip: baseTip(in.Base), faults: slices.Clone(in.Faults), digest: in.baseDigest()}
	w.lost = !in.baseKnown
	w.scan = scanner{segmentSize: in.SegmentSize, block: readBlock}
	number := segmentOf(in.Base.Position, in.SegmentSize)
	if n := len(in.Segments); w.lost && n > 0 {
		number = in.Segments[0].Number
	}
	for !w.ended && err == nil {
		err = w.segment(number)
		number++
	}
	in.Leftovers = nil
	if err == nil && !w.lost {
		err = w.leftovers()
	}
	return w.digest, w.faults, err
}

// DigestAt returns the digest of the log up to and including the entry at index "last". If "last"
// is 0, the digest covers the whole log. If Inspection.Faults is not empty, DigestAt returns the
// first fault as its error. DigestAt also fails if it finds damage at or before the requested
// entry. If the log ends before that entry, the error wraps ErrMismatch. If "last" is below the
// index of Inspection.Base, the error is a *CompactedError.
func (in *Inspection) DigestAt(last raft.Index) (Digest, error) {
	if last != 0 && last < in.Base.ID.Index {
		return Digest{}, &CompactedError{FirstIndex: in.Base.ID.Index + 1, FirstPosition: in.Base.Position}
	}
	d, faults := in.baseDigest(), in.Faults
	if last != in.Base.ID.Index || last == 0 {
		var err error
		d, faults, err = in.Walk(func(r Record) error {
			if r.ID.Index == last {
				return errStop
			}
			return nil
		})
		if err != nil && !errors.Is(err, errStop) {
			return d, err
		}
	}
	if len(faults) > 0 {
		return d, faults[0]
	}
	if last != 0 && d.Last.Index != last {
		return d, mismatch("entry %d, the log ends at %v", last, d.Last)
	}
	return d, nil
}

// baseDigest returns the digest of a log without records.
func (in *Inspection) baseDigest() Digest {
	b := in.Base
	return Digest{First: b.ID, Last: b.ID, Begin: b.Position, End: b.Position, Checksum: b.Checksum}
}

// walk is the state of a Walk in progress.
type walk struct {
	in     *Inspection
	visit  func(Record) error
	scan   scanner
	tip    Tip
	digest Digest
	faults []error
	// lost is set if the next record's predecessor is unknown, so that continuity can't be checked.
	lost  bool
	ended bool
}

// segment walks one segment.
func (w *walk) segment(number uint64) error {
	r := &w.in.rec
	last := r.markSegment()
	if n := len(w.in.Segments); n > 0 && w.lost {
		last = max(last, w.in.Segments[n-1].Number)
	}
	if _, ok := r.sizes[number]; !ok {
		if w.ended = number > last; !w.ended {
			w.fault(number, errors.New("the segment file is missing"))
			w.lost = true
		}
		return nil
	}
	f, err := r.fs.Open(r.path(number))
	if errors.Is(err, ErrNoSpace) {
		return damage(r.path(number), 0, 0, err)
	}
	if err != nil {
		w.fault(number, err)
		w.lost = true
		return nil
	}
	defer f.Close()
	w.scan.seek(f, number)
	for {
		if w.lost && !w.resync() {
			w.ended = number >= last
			return nil
		}
		rec, _, err := w.scan.next(w.tip, true, true)
		var bad *badRecord
		switch {
		case errors.Is(err, errSegmentEnd):
			return w.sealed(number)
		case errors.As(err, &bad) && w.tip.End >= r.mark.end:
			w.ended = true
			return nil
		case errors.Is(err, ErrNoSpace):
			return faultAt(r.path(number), w.tip, w.in.SegmentSize, err)
		case err != nil:
			w.faults = append(w.faults, faultAt(r.path(number), w.tip, w.in.SegmentSize, err))
			w.lost = true
			w.tip.End = max(w.tip.End, w.scan.start()) + 8
			continue
		}
		w.take(&rec)
		if err := w.visit(rec); err != nil {
			return err
		}
	}
}

func (w *walk) take(rec *Record) {
	if w.digest.Records == 0 {
		w.digest.First, w.digest.Begin = rec.ID, rec.Position
	}
	w.digest.Records++
	w.digest.Bytes += uint64(len(rec.Raw))
	w.tip = rec.tip()
	w.digest.Last, w.digest.End, w.digest.Checksum = rec.ID, w.tip.End, rec.Checksum
	if r := &w.in.rec; w.tip.End == r.mark.end && (w.tip.ID != r.mark.id || w.tip.Checksum != r.mark.checksum) {
		w.fault(segmentOf(rec.Position, w.in.SegmentSize),
			fmt.Errorf("entry %v with checksum %#x ends at the durable mark, which says %v, %#x",
				rec.ID, rec.Checksum, r.mark.id, r.mark.checksum))
	}
}

// sealed checks the sidecar of a segment that was read to its end, and that the next segment exists.
func (w *walk) sealed(number uint64) error {
	r := &w.in.rec
	if _, ok := r.sizes[number+1]; !ok && number >= r.markSegment() {
		w.fault(number+1, errNextMissing)
		w.ended = true
	}
	name := r.names.sidecar(r.group.ledgerEpoch, number)
	src, err := fs.ReadFile(r.fs, name)
	if err == nil {
		if _, err = decodeSidecar(src); err != nil {
			w.in.Notes = append(w.in.Notes,
				fmt.Sprintf("%s: damaged, the next start rebuilds it: %v", path.Base(name), err))
		}
	}
	return nil
}

// resync finds the segment's next intact record at or after the tip, and makes it the next to be read.
func (w *walk) resync() bool {
	s := &w.scan
	pos := max(w.tip.End, s.start())
	for ; pos+headerSize <= s.end(); pos += 8 {
		b, err := s.window(pos, headerSize, true)
		if err != nil {
			w.faults = append(w.faults, faultAt(w.in.rec.path(s.number), w.tip, w.in.SegmentSize, err))
			return false
		}
		if len(b) < headerSize {
			return false
		}
		rec, _, err := decodeHeader(b)
		if err != nil || rec.Position != pos {
			continue
		}
		before := Tip{ID: raft.EntryID{Index: rec.ID.Index - 1}, End: pos, Checksum: rec.PrevChecksum, Time: minTime}
		if _, _, err := s.next(before, true, true); err == nil {
			w.tip, w.lost = before, false
			return true
		}
	}
	return false
}

func (w *walk) fault(number uint64, err error) {
	w.faults = append(w.faults, w.in.rec.corrupt(number, w.tip, err))
}
