package streamindex

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Extent is a range of bytes within the body of one log entry.
type Extent struct {
	Position raft.Position
	Length   uint32
	Checksum uint64
}

// ExtentOf returns the extent of b, which is in the log at pos.
func ExtentOf(pos raft.Position, b []byte) Extent {
	return Extent{Position: pos, Length: uint32(len(b)), Checksum: fs.Checksum(0, b)}
}

func (e Extent) end() raft.Position { return e.Position + raft.Position(e.Length) }

func (e Extent) matches(b []byte) bool { return fs.Checksum(0, b) == e.Checksum }

// Row locates a message. Its offset follows from its place among the stream's rows.
type Row struct {
	// Extent is the encoded message. Its length is the message's size for retention.
	Extent
	// Entry is the log entry that holds the message. For a moved message it may be lower, so that it
	// never decreases in a stream.
	Entry    raft.Index
	Revision uint64
	// Time is the entry's time in nanoseconds since the Unix epoch. It never decreases in a stream.
	Time int64
}

// Mark is a place between two messages of a stream. The zero value is the stream's beginning.
type Mark struct {
	// Offset is that of the next message.
	Offset uint64
	// Bytes is the size of all earlier messages, including those that are no longer retained.
	Bytes uint64
	// Time is that of the previous message.
	Time int64
}

// After returns the mark after rows, which begin at m.
func (m Mark) After(rows ...Row) Mark {
	for i := range rows {
		m = m.next(&rows[i])
	}
	return m
}

func (m Mark) next(r *Row) Mark {
	return Mark{Offset: m.Offset + 1, Bytes: m.Bytes + uint64(r.Length), Time: r.Time}
}

// Link points to a block, and through it to the older blocks of its tree.
type Link struct {
	Extent
	// Level is the height of the tree, which has up to 2^Level blocks.
	Level uint8
	// End is the mark after the block's last row.
	End Mark
}

// Tree is the part of a stream's index that is in the log. The zero value is an empty index.
type Tree struct {
	// Links are the roots, oldest first. Their levels decrease.
	Links []Link
	// End is the mark after the last indexed message.
	End Mark
}

// split divides the roots into those that remain and those that the next block absorbs.
func (t Tree) split() (remain, absorbed []Link) {
	n := len(t.Links)
	for n > 0 && int(t.Links[n-1].Level) == len(t.Links)-n {
		n--
	}
	return t.Links[:n:n], t.Links[n:]
}

// Add returns the tree with one more block, which AppendBlock has encoded from t and rows.
func (t Tree) Add(block Extent, rows []Row) Tree {
	remain, absorbed := t.split()
	end := t.End.After(rows...)
	return Tree{Links: slices.Concat(remain, []Link{{Extent: block, Level: uint8(len(absorbed)), End: end}}), End: end}
}

// Stream is the whole index of a stream.
type Stream struct {
	Tree
	// Pending are the rows after Tree.End, which are in no block yet.
	Pending []Row
}

// Next returns the offset of the next message to be appended.
func (s Stream) Next() uint64 { return s.End.Offset + uint64(len(s.Pending)) }
