package ledger

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/ledgerkv/ledgerkv/internal/base/byteread"
	"github.com/ledgerkv/ledgerkv/raft"
)

const sidecarMagic = "LKVIDX\x00\x01"

// waypoint records an entry's position and the checksum that it chains to, so that reading can
// start there.
type waypoint struct {
	index raft.Index
	pos   raft.Position
	prev  uint32
}

// segment is the index's information about a segment that holds records. The segment's sidecar
// stores it.
type segment struct {
	number uint64
	first  raft.EntryID
	// prev is the header checksum before the first entry, firstTime the first entry's time.
	prev      uint32
	firstTime int64
	// tip is the last entry in the segment.
	tip Tip
	// terms holds the first entry of each run of entries with one term; the segment's first entry is
	// always there.
	terms []raft.EntryID
	// special holds the indexes of configuration, format and trim entries, which recovery has to read.
	special []raft.Index
	// points holds a waypoint for the first entry and then about one for each 64 KiB, for each MiB
	// once thinned.
	points  []waypoint
	thinned bool

	// appended is tail.appended after the last append to this segment.
	appended uint64
	// sidecar: the segment's sidecar is written and current.
	sidecar bool
}

// termAt returns the term of an entry of the segment. REQUIRES: it is in the segment.
func (s *segment) termAt(i raft.Index) raft.Term {
	lo, hi := 0, len(s.terms)
	for hi-lo > 1 {
		if mid := (lo + hi) / 2; s.terms[mid].Index <= i {
			lo = mid
		} else {
			hi = mid
		}
	}
	return s.terms[lo].Term
}

// pointFor returns the last waypoint at or below an entry of the segment.
func (s *segment) pointFor(i raft.Index) waypoint { return s.points[s.pointNumber(i)] }

// pointNumber returns the index in s.points of the waypoint that pointFor returns.
func (s *segment) pointNumber(i raft.Index) int {
	return lastWhere(len(s.points), func(n int) bool { return s.points[n].index <= i })
}

// lastWhere returns the last index in [0, n) for which ok is true, or 0 if there is none. ok must
// be true for a prefix of the range.
func lastWhere(n int, ok func(int) bool) int {
	lo, hi := 0, n
	for hi-lo > 1 {
		if mid := (lo + hi) / 2; ok(mid) {
			lo = mid
		} else {
			hi = mid
		}
	}
	return lo
}

// The index keeps all waypoints of the last fullSegments segments, and one per thinnedBytes for
// older ones. That costs 24 bytes per 64 KiB and per MiB of log, respectively. Finding an old entry
// therefore reads up to 1 MiB. The sidecar on disk has all waypoints.
const (
	fullSegments = 16
	thinnedBytes = 1 << 20
)

// thin returns a copy with fewer waypoints.
func (s *segment) thin() *segment {
	t := *s
	t.points, t.thinned = nil, true
	for n, p := range s.points {
		if n == 0 || p.pos-t.points[len(t.points)-1].pos >= thinnedBytes {
			t.points = append(t.points, p)
		}
	}
	return &t
}

// add indexes the next record of the segment.
func (s *segment) add(r *Record) {
	if len(s.points) == 0 {
		s.first, s.prev, s.firstTime = r.ID, r.PrevChecksum, r.Time
	}
	if n := len(s.points); n == 0 || r.Position-s.points[n-1].pos >= waypointBytes {
		s.points = append(s.points, waypoint{index: r.ID.Index, pos: r.Position, prev: r.PrevChecksum})
	}
	if n := len(s.terms); n == 0 || s.terms[n-1].Term != r.ID.Term {
		s.terms = append(s.terms, r.ID)
	}
	if r.Kind == raft.KindConfig || r.Kind == raft.KindFormat || r.Kind == raft.KindTrim {
		s.special = append(s.special, r.ID.Index)
	}
	s.tip = r.tip()
}

// encodeSidecar returns the contents of a segment's sidecar (docs/internals/format/log.md, "Sidecar").
func (s *segment) encodeSidecar() []byte {
	le := binary.LittleEndian
	b := append([]byte(nil), sidecarMagic...)
	b = le.AppendUint64(b, s.number)
	b = le.AppendUint64(b, uint64(s.first.Index))
	b = le.AppendUint64(b, uint64(s.first.Term))
	b = le.AppendUint64(b, uint64(s.tip.ID.Index))
	b = le.AppendUint64(b, uint64(s.tip.ID.Term))
	b = le.AppendUint64(b, uint64(s.tip.Time))
	b = le.AppendUint64(b, uint64(s.tip.End))
	b = le.AppendUint32(b, s.prev)
	b = le.AppendUint32(b, s.tip.Checksum)
	b = le.AppendUint64(b, uint64(s.firstTime))
	b = le.AppendUint32(b, uint32(len(s.terms)))
	for _, t := range s.terms {
		b = le.AppendUint64(le.AppendUint64(b, uint64(t.Index)), uint64(t.Term))
	}
	b = le.AppendUint32(b, uint32(len(s.special)))
	for _, i := range s.special {
		b = le.AppendUint64(b, uint64(i))
	}
	b = le.AppendUint32(b, uint32(len(s.points)))
	for _, p := range s.points {
		b = le.AppendUint64(le.AppendUint64(b, uint64(p.index)), uint64(p.pos))
		b = le.AppendUint32(b, p.prev)
	}
	return le.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// fieldReader decodes the fields of sidecars and of repair messages.
type fieldReader struct{ byteread.Reader }

func newFieldReader(b []byte) *fieldReader { return &fieldReader{byteread.Reader{Rest: b}} }

// count reads the length of a list whose items have the given size. The result never exceeds what
// the remaining bytes can hold.
func (f *fieldReader) count(itemSize int) int {
	n := f.Uint32()
	if uint64(n)*uint64(itemSize) > uint64(len(f.Rest)) {
		f.Fail("expected %d items, found %d bytes", n, len(f.Rest))
		return 0
	}
	return int(n)
}

func (f *fieldReader) id() raft.EntryID {
	i := raft.Index(f.Uint64())
	return raft.EntryID{Index: i, Term: raft.Term(f.Uint64())}
}

// decodeSidecar is the reverse of encodeSidecar. It checks that the sidecar is self-consistent. The
// caller must check that it fits the log.
func decodeSidecar(src []byte) (*segment, error) {
	if err := checkMagicAndCRC(src, sidecarMagic); err != nil {
		return nil, err
	}
	f := newFieldReader(src[8 : len(src)-4])
	s := &segment{sidecar: true}
	s.number, s.first = f.Uint64(), f.id()
	s.tip.ID, s.tip.Time, s.tip.End = f.id(), int64(f.Uint64()), raft.Position(f.Uint64())
	s.prev, s.tip.Checksum, s.firstTime = f.Uint32(), f.Uint32(), int64(f.Uint64())
	for range f.count(16) {
		s.terms = append(s.terms, f.id())
	}
	for range f.count(8) {
		s.special = append(s.special, raft.Index(f.Uint64()))
	}
	for range f.count(20) {
		i, pos := raft.Index(f.Uint64()), raft.Position(f.Uint64())
		s.points = append(s.points, waypoint{index: i, pos: pos, prev: f.Uint32()})
	}
	if f.End() != nil {
		return nil, errors.New("the length does not fit the content")
	}
	return s, s.check()
}

// check verifies that a sidecar is self-consistent.
func (s *segment) check() error {
	last := s.tip.ID
	if s.first.Index == 0 || last.Index < s.first.Index || len(s.terms) == 0 || s.terms[0] != s.first ||
		len(s.points) == 0 || s.points[0].index != s.first.Index || s.points[0].prev != s.prev {
		return fmt.Errorf("entries %v to %v do not fit the lists", s.first, last)
	}
	for n, t := range s.terms {
		if t.Index > last.Index || n > 0 && (t.Index <= s.terms[n-1].Index || t.Term <= s.terms[n-1].Term) {
			return fmt.Errorf("term run %v is out of order", t)
		}
	}
	if s.terms[len(s.terms)-1].Term != last.Term {
		return fmt.Errorf("the last term run does not hold %v", last)
	}
	for n, i := range s.special {
		if i < s.first.Index || i > last.Index || n > 0 && i <= s.special[n-1] {
			return fmt.Errorf("listed entry %d is out of order", i)
		}
	}
	for n, p := range s.points {
		if p.index > last.Index || p.pos >= s.tip.End ||
			n > 0 && (p.index <= s.points[n-1].index || p.pos <= s.points[n-1].pos) {
			return fmt.Errorf("waypoint %d is out of order", p.index)
		}
	}
	return nil
}
