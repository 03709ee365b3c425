package ledger

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/raft"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Offsets of the record header's fields (docs/internals/format/log.md, "Record").
const (
	offVersion  = 2
	offKind     = 3
	offFlags    = 4
	offIndex    = 8
	offTerm     = 16
	offPosition = 24
	offTime     = 32
	offBodyLen  = 40
	offBodyCRC  = 44
	offPrev     = 48
	offChecksum = 52
	offBodySum  = 56
	offReserved = 60

	headerSize    = raft.RecordHeaderSize
	recordVersion = 1
	fillerSize    = 8
	// maxBodyLen keeps every record within the largest segment's quarter and within 32 bits.
	maxBodyLen = 1<<31 - headerSize - 8
)

// flagPack marks a data record that holds several commands. A release that would skip those refuses the flag.
const flagPack = 1

// Record is an entry as it is stored in a ledger and sent between nodes.
type Record struct {
	ID    raft.EntryID
	Kind  raft.Kind
	Flags uint32
	// Position is where the record begins in the log.
	Position raft.Position
	// Time is when the leader appended the entry, in nanoseconds since the Unix epoch. A later
	// entry never has an earlier Time.
	Time int64
	// Body is the entry's content. It is a subslice of Raw.
	Body []byte
	// BodyCRC is the checksum of Body, as computed by [BodyChecksum]. In records from older
	// releases, the upper 32 bits are 0.
	BodyCRC uint64
	// PrevChecksum is the header checksum of the previous record. Checksum is the header checksum
	// of this record.
	PrevChecksum uint32
	Checksum     uint32
	// Raw is the whole record with header and padding.
	Raw []byte
}

// End returns the position at which the record ends.
func (r *Record) End() raft.Position { return r.Position + raft.Position(len(r.Raw)) }

// Tip describes the end of a log, or the end of a prefix of a log.
type Tip struct {
	// ID identifies the last entry.
	ID raft.EntryID
	// End is the position at which the last entry ends.
	End raft.Position
	// Checksum is the last entry's header checksum. Each header includes the previous header's
	// checksum, so Checksum also covers all earlier entries.
	Checksum uint32
	// Time is the last entry's Record.Time.
	Time int64
}

func (r *Record) tip() Tip {
	return Tip{ID: r.ID, End: r.End(), Checksum: r.Checksum, Time: r.Time}
}

func baseTip(b raft.Base) Tip {
	return Tip{ID: b.ID, End: b.Position, Checksum: b.Checksum, Time: b.LogTime}
}

// BodyChecksum returns the checksum that a record header stores for a body. The lower half of the
// checksum is the body's CRC-32C, and the upper half is the body's CRC-32 (IEEE).
func BodyChecksum(body []byte) uint64 { return fs.Checksum(0, body) }

// headerChecksum returns the checksum of all other fields of the header.
func headerChecksum(h []byte) uint32 {
	return crc32.Update(crc32.Checksum(h[:offChecksum], castagnoli), castagnoli, h[offBodySum:headerSize])
}

// putRecord encodes r (all but Raw and Checksum, which it computes) into dst, whose length is the
// record's size.
func putRecord(dst []byte, r *Record) (checksum uint32) {
	clear(dst[:headerSize])
	dst[0], dst[1], dst[offVersion], dst[offKind] = 'L', 'K', recordVersion, byte(r.Kind)
	le := binary.LittleEndian
	le.PutUint32(dst[offFlags:], r.Flags)
	le.PutUint64(dst[offIndex:], uint64(r.ID.Index))
	le.PutUint64(dst[offTerm:], uint64(r.ID.Term))
	le.PutUint64(dst[offPosition:], uint64(r.Position))
	le.PutUint64(dst[offTime:], uint64(r.Time))
	le.PutUint32(dst[offBodyLen:], uint32(len(r.Body)))
	le.PutUint32(dst[offBodyCRC:], uint32(r.BodyCRC))
	le.PutUint32(dst[offBodySum:], uint32(r.BodyCRC>>32))
	le.PutUint32(dst[offPrev:], r.PrevChecksum)
	checksum = headerChecksum(dst)
	le.PutUint32(dst[offChecksum:], checksum)
	n := headerSize + copy(dst[headerSize:], r.Body)
	clear(dst[n:])
	return checksum
}

// AppendRecord appends the encoding of a record to dst and returns the extended slice. It computes
// the header checksum itself, and ignores r.Checksum and r.Raw. It does not compute r.BodyCRC: set
// that field with [BodyChecksum].
func AppendRecord(dst []byte, r *Record) []byte {
	n, size := len(dst), int(raft.RecordSize(len(r.Body)))
	dst = append(dst, make([]byte, size)...)
	putRecord(dst[n:], r)
	return dst
}

// unknownFormat reports that a record or file is intact, but in a format that this version does not
// know.
type unknownFormat struct{ what string }

func (e *unknownFormat) Error() string { return "unknown format: " + e.what }

// decodeHeader decodes and checks the 64 bytes of h. The record's Body and Raw are left nil; its
// size is returned.
func decodeHeader(h []byte) (r Record, size int, err error) {
	if h[0] != 'L' || h[1] != 'K' {
		return r, 0, fmt.Errorf("expected a record's magic, found %#x %#x", h[0], h[1])
	}
	le := binary.LittleEndian
	r.Checksum = le.Uint32(h[offChecksum:])
	if sum := headerChecksum(h); sum != r.Checksum {
		return r, 0, fmt.Errorf("header checksum: computed %#x, found %#x", sum, r.Checksum)
	}
	r.Kind, r.Flags = raft.Kind(h[offKind]), le.Uint32(h[offFlags:])
	r.ID = raft.EntryID{Index: raft.Index(le.Uint64(h[offIndex:])), Term: raft.Term(le.Uint64(h[offTerm:]))}
	r.Position, r.Time = raft.Position(le.Uint64(h[offPosition:])), int64(le.Uint64(h[offTime:]))
	r.BodyCRC, r.PrevChecksum = uint64(le.Uint32(h[offBodySum:]))<<32|uint64(le.Uint32(h[offBodyCRC:])), le.Uint32(h[offPrev:])
	bodyLen := le.Uint32(h[offBodyLen:])
	if bodyLen > maxBodyLen {
		return r, 0, fmt.Errorf("body length %d, at most %d is possible", bodyLen, maxBodyLen)
	}
	size = int(raft.RecordSize(int(bodyLen)))
	return r, size, checkHeader(h, &r, int(bodyLen))
}

// checkHeader checks the fields of a header whose checksum is right.
func checkHeader(h []byte, r *Record, bodyLen int) error {
	switch {
	case h[offVersion] != recordVersion:
		return &unknownFormat{fmt.Sprintf("record version %d, expected %d", h[offVersion], recordVersion)}
	case r.Flags != 0 && (r.Flags != flagPack || r.Kind != raft.KindData):
		return &unknownFormat{fmt.Sprintf("record flags %#x in a record of kind %d", r.Flags, r.Kind)}
	case r.Kind < raft.KindEmpty || r.Kind > raft.KindFormat:
		return &unknownFormat{fmt.Sprintf("record kind %d", r.Kind)}
	case binary.LittleEndian.Uint32(h[offReserved:]) != 0:
		return &unknownFormat{"reserved bytes are not zero"}
	case r.ID.Index == 0 || r.ID.Term == 0:
		return fmt.Errorf("entry id %v, expected an index and a term from 1 on", r.ID)
	case r.Position%8 != 0 || uint64(r.Position) > 1<<62:
		return fmt.Errorf("position %d, expected a multiple of 8 below 2^62", r.Position)
	}
	return checkBodyLen(r.Kind, bodyLen)
}

func checkBodyLen(k raft.Kind, n int) error {
	want := -1
	switch k {
	case raft.KindEmpty:
		want = 0
	case raft.KindTrim:
		want = 8
	case raft.KindFormat:
		want = 4
	}
	if want >= 0 && n != want {
		return fmt.Errorf("an entry of kind %d has a body of %d bytes, expected %d", k, n, want)
	}
	return nil
}

// bodyOf returns the body of a whole record.
func bodyOf(raw []byte) []byte {
	end := headerSize + int(binary.LittleEndian.Uint32(raw[offBodyLen:]))
	return raw[headerSize:end:end]
}

// attach sets the body of a record whose header was decoded. raw is the whole record.
func (r *Record) attach(raw []byte) error {
	r.Raw, r.Body = raw, bodyOf(raw)
	if !fs.Intact(r.Body, r.BodyCRC) {
		return fmt.Errorf("body checksum: computed %#x, found %#x", BodyChecksum(r.Body), r.BodyCRC)
	}
	for _, b := range raw[headerSize+len(r.Body):] {
		if b != 0 {
			return fmt.Errorf("padding is not zero")
		}
	}
	return nil
}

// DecodeRecord decodes the first record in raw, and verifies its checksums, fields and padding. It
// returns the record, whose slices point into raw, and the record's size in bytes. It never panics.
// If raw is shorter than the record, the error wraps io.ErrUnexpectedEOF. Use Record.Follows to
// check that the record can follow a given entry.
func DecodeRecord(raw []byte) (r Record, n int, err error) {
	if len(raw) < headerSize {
		return r, 0, fmt.Errorf("ledger: record: %d bytes are less than a header: %w", len(raw), io.ErrUnexpectedEOF)
	}
	r, n, err = decodeHeader(raw[:headerSize])
	if err != nil {
		return Record{}, 0, fmt.Errorf("ledger: record: %w", err)
	}
	if len(raw) < n {
		return Record{}, 0, fmt.Errorf("ledger: record %v: %d bytes of %d: %w", r.ID, len(raw), n, io.ErrUnexpectedEOF)
	}
	if err := r.attach(raw[:n:n]); err != nil {
		return Record{}, 0, fmt.Errorf("ledger: record %v: %w", r.ID, err)
	}
	return r, n, nil
}

// Follows checks that the record can be appended to a log that ends at prev and has the given
// segment size. It returns ErrMismatch if the record's index, term, position, time or PrevChecksum
// is inconsistent with prev. It returns ErrTooLarge if the record is larger than a quarter of a
// segment.
func (r *Record) Follows(prev Tip, segmentSize uint64) error {
	return r.follows(prev, uint32(len(r.Raw)), segmentSize)
}

func (r *Record) follows(prev Tip, size uint32, segmentSize uint64) error {
	switch {
	case r.ID.Index != prev.ID.Index+1:
		return mismatch("index %d can't follow %v", r.ID.Index, prev.ID)
	case r.ID.Term < prev.ID.Term:
		return mismatch("entry %v can't follow %v", r.ID, prev.ID)
	case r.PrevChecksum != prev.Checksum:
		return mismatch("entry %v chains to checksum %#x, the entry before has %#x",
			r.ID, r.PrevChecksum, prev.Checksum)
	case uint64(size) > segmentSize/4:
		return ErrTooLarge
	case r.Position != place(prev.End, size, segmentSize):
		return mismatch("entry %v is for position %d, expected %d",
			r.ID, r.Position, place(prev.End, size, segmentSize))
	case r.Time < prev.Time:
		return mismatch("entry %v has time %d, the entry before %d", r.ID, r.Time, prev.Time)
	}
	return nil
}

// place returns where a record of size bytes begins if the previous record ends at end
// (docs/internals/format/log.md, "Positions and segments").
func place(end raft.Position, size uint32, segmentSize uint64) raft.Position {
	left := segmentSize - uint64(end)%segmentSize
	if uint64(size) <= left {
		return end
	}
	return end + raft.Position(left)
}

// putFiller encodes the filler at pos, which follows a record with checksum prev.
func putFiller(dst []byte, pos raft.Position, prev uint32) {
	var b [16]byte
	b[0], b[1], b[2] = 'L', 'F', recordVersion
	copy(dst, b[:4])
	binary.LittleEndian.PutUint64(b[4:], uint64(pos))
	binary.LittleEndian.PutUint32(b[12:], prev)
	binary.LittleEndian.PutUint32(dst[4:], crc32.Checksum(b[:], castagnoli))
}

func isFiller(b []byte, pos raft.Position, prev uint32) bool {
	var want [fillerSize]byte
	putFiller(want[:], pos, prev)
	return string(b[:fillerSize]) == string(want[:])
}
