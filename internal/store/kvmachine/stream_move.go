package kvmachine

import (
	"bytes"
	"encoding/binary"

	"github.com/ledgerkv/ledgerkv/internal/store/streamindex"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A stream is moved in steps of two entries. A copy entry holds the bytes of some messages, and changes
// nothing. A move entry then adds their rows to a second tree. Once that has all indexed messages, it
// replaces the stream's tree. Until then the originals are retained, and with them the later copies.

const (
	// moveHeaderSize is what precedes the messages of a copy entry, and the parts of a move entry. It is
	// shorter than the headers of an append, so a copy entry can hold any message.
	moveHeaderSize = envelopeHeaderSize + 1
	// partHeaderSize: generation 8, moves 8, and the lengths (4) of the name and the block.
	partHeaderSize = 24
)

// movePart is the part of a move entry for one stream.
type movePart struct {
	name string
	// generation and moves identify the tree from which the messages were copied.
	generation, moves uint64
	block             []byte
	// distance is that from the start of the block to the end of the entry.
	distance int
}

// moveEntry returns a copy or move entry, or one that removes consumed messages.
func moveEntry(kind uint8, content []byte) []byte {
	entry := appendEnvelope(make([]byte, 0, moveHeaderSize+len(content)), 1+len(content))
	return append(append(entry, kind), content...)
}

func appendMovePart(dst []byte, p movePart) []byte {
	dst = binary.LittleEndian.AppendUint64(dst, p.generation)
	dst = binary.LittleEndian.AppendUint64(dst, p.moves)
	return appendText(appendText(dst, p.name), p.block)
}

// moveCommand reads a copy or move entry. The former has no parts.
func (r *cursor) moveCommand() (parts []movePart) {
	if r.take("move", 1)[0] == commandCopy {
		r.take("messages", len(r.Rest))
	}
	for len(r.Rest) > 0 && r.Err == nil {
		p := movePart{generation: r.number(), moves: r.number(), name: string(r.text()), block: r.text()}
		p.distance = len(p.block) + len(r.Rest)
		parts = append(parts, p)
	}
	return parts
}

// move applies a move entry. It skips the parts that are outdated.
func (s *applier) move(parts []movePart) {
	end := s.entry.Position + raft.Position(len(s.entry.Body))
	for _, p := range parts {
		v := s.streams.byName[p.name]
		if v == nil || v.generation != p.generation || v.moves != p.moves {
			continue
		}
		if v.addCopies(p.block, end-raft.Position(p.distance)) {
			s.streams.rank(v)
			s.streams.touch(v, true)
		}
	}
}

// addCopies adds a block to the tree of copies, and reports whether it continues that tree.
func (v *stream) addCopies(block []byte, at raft.Position) bool {
	start, rows, err := streamindex.DecodeBlock(block)
	if err != nil || len(rows) == 0 {
		return false
	}
	first, _ := v.start()
	tree := v.copies
	if !v.moving() && start.Offset <= first {
		tree.End = start
	}
	if !bytes.Equal(block, tree.AppendBlock(nil, rows)) {
		return false
	}
	tree = tree.Add(streamindex.ExtentOf(at, block), rows)
	complete := tree.End == v.index.End
	if tree.End.Offset <= first || (tree.End.Offset >= v.index.End.Offset && !complete) {
		return false
	}
	for i := range v.segments {
		if s := &v.segments[i]; s.offset >= start.Offset && s.offset < tree.End.Offset {
			s.copied = rows[s.offset-start.Offset].Entry
		}
	}
	v.copies = tree
	if complete {
		v.finishMove()
	}
	return true
}

func (v *stream) moving() bool { return len(v.copies.Links) > 0 }

// finishMove releases the originals.
func (v *stream) finishMove() {
	v.index.Tree = v.copies
	v.moves++
	for i := range v.segments {
		s := &v.segments[i]
		s.entry = max(s.entry, s.copied)
	}
	v.dropCopies()
}

func (v *stream) dropCopies() {
	v.copies = streamindex.Tree{}
	for i := range v.segments {
		v.segments[i].copied = 0
	}
}
