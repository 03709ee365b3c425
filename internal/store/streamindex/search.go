package streamindex

import (
	"slices"
	"sync"

	"github.com/ledgerkv/ledgerkv/raft"
)

// Log is the log that holds the blocks and messages. *ledger.Ledger implements it.
type Log interface {
	// Peek copies the bytes at pos into dst without verifying them, and reports whether it could.
	Peek(dst []byte, pos raft.Position) bool
	// ReadAt returns verified bytes, or the reason why it cannot. It is much slower than Peek.
	ReadAt(pos raft.Position, length int) ([]byte, error)
}

// load copies the verified bytes of e into dst, which has their length.
func load(log Log, dst []byte, e Extent) error {
	if log.Peek(dst, e.Position) && e.matches(dst) {
		return nil
	}
	// Only the log can tell a trim from damage, which it also reports to its node.
	b, err := log.ReadAt(e.Position, len(dst))
	if err != nil {
		return err
	}
	copy(dst, b)
	if !e.matches(dst) {
		return damaged("the %d bytes at position %d do not have the checksum %#x", e.Length, e.Position, e.Checksum)
	}
	return nil
}

// Target selects the first message that meets both bounds. Offset must be at least the stream's
// first retained offset, because the blocks of older messages may have been trimmed.
type Target struct {
	// Offset is the lowest offset.
	Offset uint64
	// Time is the earliest time, or 0 for any.
	Time int64
}

// after reports whether the target is after m.
func (t Target) after(m Mark) bool { return m.Offset <= t.Offset || (t.Time != 0 && m.Time < t.Time) }

// Found is a row with its place in the stream.
type Found struct {
	Row
	// Before is the mark before the message. Its Offset is the message's.
	Before Mark
}

// Walk calls visit for each message from the target on, in order, until it returns false. It reads
// O(log n) blocks to find the first message, and then each block once. It fails with ErrDamaged or an
// error of log.ReadAt.
func (s Stream) Walk(log Log, target Target, visit func(Found) bool) error {
	w := walker{log: log, target: target, visit: visit}
	if more, err := w.links(s.Links, maxLinks); !more {
		return err
	}
	at := s.End
	for i := range s.Pending {
		if !w.row(&at, &s.Pending[i]) {
			break
		}
	}
	return nil
}

type walker struct {
	log    Log
	target Target
	visit  func(Found) bool
}

// links walks trees whose levels must be below parent. It reports whether the walk continues.
func (w *walker) links(links []Link, parent uint8) (more bool, err error) {
	for _, l := range links {
		if l.Level >= parent {
			return false, damaged("expected a link below level %d, found level %d", parent, l.Level)
		}
		if w.target.after(l.End) {
			continue
		}
		if more, err := w.block(l); !more {
			return false, err
		}
	}
	return true, nil
}

// blockBuffers has memory for blocks. A search reads several, each of tens of kilobytes.
var blockBuffers = sync.Pool{New: func() any { return new([]byte) }}

// block walks the older blocks of l's tree, and then its own rows.
func (w *walker) block(l Link) (more bool, err error) {
	buffer := blockBuffers.Get().(*[]byte)
	defer blockBuffers.Put(buffer)
	b := slices.Grow((*buffer)[:0], int(l.Length))[:l.Length]
	*buffer = b
	if err := load(w.log, b, l.Extent); err != nil {
		return false, err
	}
	older, rows, err := DecodeTree(b)
	if err != nil {
		return false, err
	}
	if more, err := w.links(older.Links, l.Level); !more {
		return false, err
	}
	d, at := newDecoder(rows), older.End
	for r := (Row{}); d.more(); {
		d.row(&r)
		if d.Err != nil || !w.row(&at, &r) {
			return false, d.damage()
		}
	}
	if at != l.End {
		return false, damaged("expected the block at position %d to end at %+v, found %+v", l.Position, l.End, at)
	}
	return true, nil
}

// row moves at over r, and visits r unless it is before the target.
func (w *walker) row(at *Mark, r *Row) (more bool) {
	before := *at
	*at = before.next(r)
	return w.target.after(*at) || w.visit(Found{Row: *r, Before: before})
}
