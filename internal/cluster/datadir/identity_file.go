package datadir

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"path"

	"github.com/ledgerkv/ledgerkv/internal/base/byteread"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/raft"
)

const identityMagic = "LKVNOD\x00\x02"

// The longest node ID, and the longest name of a group or a cluster.
const (
	MaxNodeIDBytes = 64
	MaxNameBytes   = 255
)

// The flags of the node file.
const (
	flagAdmitted  = 1 << 0
	flagJoined    = 1 << 1
	flagJournaled = 1 << 2
	flagTimeline  = 1 << 3
	flagCatalog   = 1 << 4
	flagRejoined  = 1 << 7
)

// The kinds of groups in the node file.
const (
	kindLog     = 1
	kindMachine = 2
)

// errUnknownFormat means that this version does not support the node file's format.
var errUnknownFormat = errors.New(
	"format not supported by this version; use one that supports it, such as the version that wrote it")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Save durably replaces the node file.
func (id *Identity) Save(fsys fs.FS, dir string) error {
	return fs.WriteFileAtomic(fsys, dir, path.Join(dir, NodeFile), id.encode())
}

// encode returns the content of the node file (docs/internals/format/directory.md, "Node file").
func (id *Identity) encode() []byte {
	le := binary.LittleEndian
	b := append([]byte(nil), identityMagic...)
	b = append(b, id.Cluster[:]...)
	b = appendNodeID(b, id.Node)
	b = append(b, id.Directory[:]...)
	flags := uint32(0)
	if id.Admitted {
		flags = flagAdmitted
	}
	if id.Rejoined {
		flags |= flagRejoined
	}
	if id.Joined {
		flags |= flagJoined
	}
	if id.NeedsCatalog {
		flags |= flagCatalog
	}
	if id.Journaled {
		flags |= flagJournaled
	}
	if id.hasTimeline() {
		flags |= flagTimeline
	}
	b = le.AppendUint32(b, flags)
	if id.hasTimeline() {
		b = id.appendTimeline(b)
	}
	b = le.AppendUint32(b, uint32(len(id.Pins)))
	for _, p := range id.Pins {
		b = appendNodeID(b, p.Node)
		b = append(b, p.Directory[:]...)
	}
	b = le.AppendUint32(b, uint32(len(id.Groups)))
	for _, g := range id.Groups {
		kind := byte(kindLog)
		if g.Machine {
			kind = kindMachine
		}
		b = le.AppendUint64(b, uint64(g.ID))
		b = le.AppendUint64(b, g.SegmentSize)
		b = append(b, kind, byte(len(g.Name)))
		b = append(b, g.Name...)
	}
	return le.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// hasTimeline reports whether the file needs the fields that released versions refuse.
func (id *Identity) hasTimeline() bool {
	return id.Timeline != 0 || id.SupersededBy != 0 || id.RecoveringFrom != 0 || id.Restoring
}

func (id *Identity) appendTimeline(b []byte) []byte {
	for _, term := range [...]raft.Term{id.Timeline, id.SupersededBy, id.RecoveringFrom} {
		b = binary.LittleEndian.AppendUint64(b, uint64(term))
	}
	if id.Restoring {
		return append(b, 1)
	}
	return append(b, 0)
}

func (f *decoder) timeline(id *Identity) {
	id.Timeline, id.SupersededBy, id.RecoveringFrom = raft.Term(f.Uint64()), raft.Term(f.Uint64()), raft.Term(f.Uint64())
	restoring := f.Byte()
	id.Restoring = restoring == 1
	if f.Err == nil && (restoring > 1 || !id.hasTimeline()) {
		f.Err = errors.New("the fields of the timeline are invalid")
	}
}

func appendNodeID(b []byte, id raft.NodeID) []byte {
	var field [1 + MaxNodeIDBytes]byte
	field[0] = byte(copy(field[1:], id))
	return append(b, field[:]...)
}

// decodeIdentity reads what encode wrote, and nothing else: every identity has one encoding.
func decodeIdentity(b []byte) (*Identity, error) {
	const least = len(identityMagic) + 4
	if len(b) < least {
		return nil, fmt.Errorf("%d bytes, expected at least %d", len(b), least)
	}
	if !bytes.Equal(b[:7], []byte(identityMagic[:7])) {
		return nil, fmt.Errorf("magic %q, expected %q", b[:7], identityMagic[:7])
	}
	if b[7] != identityMagic[7] {
		return nil, fmt.Errorf("version %d: %w", b[7], errUnknownFormat)
	}
	body, sum := b[:len(b)-4], binary.LittleEndian.Uint32(b[len(b)-4:])
	if got := crc32.Checksum(body, castagnoli); got != sum {
		return nil, fmt.Errorf("checksum %08x, expected %08x", got, sum)
	}
	f := decoder{byteread.Reader{Rest: body[len(identityMagic):]}}
	id := f.identity()
	if f.Err == nil && len(f.Rest) > 0 {
		f.Err = fmt.Errorf("%d bytes after the last group", len(f.Rest))
	}
	if f.Err != nil {
		return nil, f.Err
	}
	return id, nil
}

// decoder decodes the fields of NodeFile.
type decoder struct{ byteread.Reader }

func (f *decoder) nodeID() raft.NodeID {
	b := f.Fixed(1 + MaxNodeIDBytes)
	n := int(b[0])
	if f.Err == nil && (n == 0 || n > MaxNodeIDBytes) {
		f.Err = fmt.Errorf("node id of %d bytes, expected 1 to %d", n, MaxNodeIDBytes)
	}
	if f.Err != nil {
		return ""
	}
	if padding := b[1+n:]; len(bytes.Trim(padding, "\x00")) > 0 {
		f.Err = fmt.Errorf("node id %q is followed by %q, expected zeros", b[1:1+n], padding)
	}
	return raft.NodeID(b[1 : 1+n])
}

func (f *decoder) group() (g Group) {
	g.ID, g.SegmentSize = raft.GroupID(f.Uint64()), f.Uint64()
	kind, n := f.Byte(), int(f.Byte())
	g.Machine, g.Name = kind == kindMachine, string(f.Fixed(n))
	if f.Err == nil && kind != kindLog && kind != kindMachine {
		f.Err = fmt.Errorf("group %d is of kind %d, expected %d or %d", g.ID, kind, kindLog, kindMachine)
	}
	return g
}

func (f *decoder) identity() *Identity {
	id := &Identity{Cluster: [16]byte(f.Fixed(16)), Node: f.nodeID(), Directory: UUID(f.Fixed(16))}
	flags := f.Uint32()
	if f.Err == nil && flags&^(flagAdmitted|flagJoined|flagRejoined|flagJournaled|flagTimeline|flagCatalog) != 0 {
		f.Err = fmt.Errorf("flags %#x: %w", flags, errUnknownFormat)
	}
	id.Admitted, id.Joined, id.Journaled = flags&flagAdmitted != 0, flags&flagJoined != 0, flags&flagJournaled != 0
	id.NeedsCatalog = flags&flagCatalog != 0
	id.Rejoined = flags&flagRejoined != 0
	if flags&flagTimeline != 0 {
		f.timeline(id)
	}
	for n := f.Uint32(); n > 0 && f.Err == nil; n-- {
		p := Pin{f.nodeID(), UUID(f.Fixed(16))}
		if k := len(id.Pins); f.Err == nil && k > 0 && id.Pins[k-1].Node >= p.Node {
			f.Err = fmt.Errorf("pin of %s comes after that of %s", p.Node, id.Pins[k-1].Node)
		}
		id.Pins = append(id.Pins, p)
	}
	for n := f.Uint32(); n > 0 && f.Err == nil; n-- {
		g := f.group()
		if k := len(id.Groups); f.Err == nil && k > 0 && id.Groups[k-1].ID >= g.ID {
			f.Err = fmt.Errorf("group %d comes after group %d", g.ID, id.Groups[k-1].ID)
		}
		id.Groups = append(id.Groups, g)
	}
	return id
}
