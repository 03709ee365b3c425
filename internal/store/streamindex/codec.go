package streamindex

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/ledgerkv/ledgerkv/internal/base/byteread"
	"github.com/ledgerkv/ledgerkv/raft"
)

// ErrDamaged means that an index cannot be decoded, or that the log does not hold what it describes.
var ErrDamaged = errors.New("damaged stream index")

const (
	// MaxRowBytes is the most that a row adds to a block. A typical row takes 17 bytes.
	MaxRowBytes = 4*binary.MaxVarintLen64 + binary.MaxVarintLen32 + 8
	// MaxTreeBytes is the most that AppendTree appends, and the most that a block has besides its rows.
	MaxTreeBytes = 1 + maxLinks*maxLinkBytes + maxMarkBytes

	maxLinks     = 64
	maxMarkBytes = 3 * binary.MaxVarintLen64
	maxLinkBytes = 1 + binary.MaxVarintLen64 + binary.MaxVarintLen32 + 8 + maxMarkBytes
)

// AppendTree appends the encoding of t to dst.
func AppendTree(dst []byte, t Tree) []byte {
	dst = append(dst, uint8(len(t.Links)))
	for _, l := range t.Links {
		dst = appendMark(appendExtent(append(dst, l.Level), l.Extent, 0), l.End)
	}
	return appendMark(dst, t.End)
}

// AppendRows appends the encoding of consecutive rows to dst. It extends to the end of its buffer.
func AppendRows(dst []byte, rows []Row) []byte {
	var previous Row
	for _, r := range rows {
		dst = appendExtent(dst, r.Extent, previous.end())
		dst = binary.AppendUvarint(dst, uint64(r.Entry-previous.Entry))
		dst = binary.AppendUvarint(dst, r.Revision-previous.Revision)
		dst = binary.AppendUvarint(dst, uint64(r.Time-previous.Time))
		previous = r
	}
	return dst
}

// AppendBlock appends the block that indexes rows, which begin at t.End, to dst. The result depends
// only on t and rows, so a replica can verify a proposed block by encoding its own.
func (t Tree) AppendBlock(dst []byte, rows []Row) []byte {
	_, absorbed := t.split()
	return AppendRows(AppendTree(dst, Tree{Links: absorbed, End: t.End}), rows)
}

func appendExtent(dst []byte, e Extent, from raft.Position) []byte {
	dst = binary.AppendUvarint(dst, uint64(e.Position-from))
	dst = binary.AppendUvarint(dst, uint64(e.Length))
	return binary.LittleEndian.AppendUint64(dst, e.Checksum)
}

func appendMark(dst []byte, m Mark) []byte {
	dst = binary.AppendUvarint(dst, m.Offset)
	dst = binary.AppendUvarint(dst, m.Bytes)
	return binary.AppendUvarint(dst, uint64(m.Time))
}

// DecodeTree decodes the tree at the start of b, and returns the bytes after it. It fails with
// ErrDamaged.
func DecodeTree(b []byte) (t Tree, rest []byte, err error) {
	d := newDecoder(b)
	if n := d.number(maxLinks); n > 0 {
		t.Links = make([]Link, n)
	}
	level := uint64(maxLinks)
	for i := range t.Links {
		if level == 0 {
			d.Fail("expected no link after one of level 0")
		}
		level = d.number(level - 1)
		t.Links[i] = Link{Level: uint8(level), Extent: d.extent(), End: d.mark()}
	}
	t.End = d.mark()
	if d.Err != nil {
		return Tree{}, nil, d.damage()
	}
	return t, d.Rest, nil
}

// DecodeBlock returns a block's own rows, and the mark before them. It fails with ErrDamaged.
func DecodeBlock(b []byte) (start Mark, rows []Row, err error) {
	older, rest, err := DecodeTree(b)
	if err != nil {
		return older.End, nil, err
	}
	d := newDecoder(rest)
	var r Row
	for d.more() {
		d.row(&r)
		rows = append(rows, r)
	}
	return older.End, rows, d.damage()
}

// decoder reads the fields of an index.
type decoder struct{ byteread.Reader }

func newDecoder(b []byte) decoder { return decoder{byteread.Reader{Rest: b}} }

func (d *decoder) more() bool { return len(d.Rest) > 0 && d.Err == nil }

// damage returns the first error as ErrDamaged, or nil.
func (d *decoder) damage() error {
	if d.Err == nil {
		return nil
	}
	return damaged("%v", d.Err)
}

func damaged(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrDamaged, fmt.Sprintf(format, args...))
}

func (d *decoder) number(limit uint64) uint64 {
	v := d.Uvarint()
	if v > limit {
		d.Fail("expected a number up to %d, found %d", limit, v)
		return 0
	}
	return v
}

func (d *decoder) extent() Extent {
	position := raft.Position(d.Uvarint())
	return Extent{Position: position, Length: uint32(d.number(math.MaxInt32)), Checksum: d.Uint64()}
}

func (d *decoder) mark() Mark {
	return Mark{Offset: d.Uvarint(), Bytes: d.Uvarint(), Time: int64(d.Uvarint())}
}

// row replaces r with the row after it. A search passes a thousand rows, so it checks for errors only once.
func (d *decoder) row(r *Row) {
	b := d.Rest
	gap, i := uvarintAt(b, 0)
	length, checksumAt := uvarintAt(b, i)
	entries, i := uvarintAt(b, checksumAt+8)
	revisions, i := uvarintAt(b, i)
	elapsed, i := uvarintAt(b, i)
	if i > len(b) || length > math.MaxInt32 {
		d.Fail("expected a row, found %d bytes that don't begin with one", len(b))
		return
	}
	r.Position = r.end() + raft.Position(gap)
	r.Length = uint32(length)
	r.Checksum = binary.LittleEndian.Uint64(b[checksumAt:])
	r.Entry += raft.Index(entries)
	r.Revision += revisions
	r.Time += int64(elapsed)
	d.Rest = b[i:]
}

// uvarintAt returns the varint at b[i], and the index after it. If there is none, that index is above len(b).
func uvarintAt(b []byte, i int) (v uint64, next int) {
	for shift := 0; i < len(b) && (shift < 63 || b[i] <= 1); shift += 7 {
		c := b[i]
		i++
		v |= uint64(c&0x7f) << (shift & 63)
		if c < 0x80 {
			return v, i
		}
	}
	return 0, len(b) + 1
}
