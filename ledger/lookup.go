package ledger

import (
	"sort"

	"github.com/ledgerkv/ledgerkv/raft"
)

// TermAt returns the term of entry i. It also works for the entry just before the log's first entry
// (see [Ledger.Base]). For an earlier index, TermAt returns a *CompactedError. For an index past
// the last entry, it returns ErrMismatch. TermAt is safe for concurrent use and never reads the
// disk.
func (l *Ledger) TermAt(i raft.Index) (raft.Term, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if t, ok := l.idx.termAt(i); ok {
		return t, nil
	}
	if i < l.idx.base.ID.Index {
		return 0, l.idx.compacted()
	}
	return 0, mismatch("entry %d, the last one is %v", i, l.idx.tip.ID)
}

// FormatAt returns the entry format that is active after entry i, whether or not entry i is
// committed. An entry format is a version number for the encoding of the group's entries. The last
// raft.KindFormat entry at or before i sets the active format. If the log holds no such entry,
// FormatAt returns the format recorded in [Ledger.Base]. FormatAt is safe for concurrent use and
// never reads the disk.
func (l *Ledger) FormatAt(i raft.Index) uint32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.idx.formatAt(i)
}

// Format returns the entry format (see [Ledger.FormatAt]) that is active after the last entry. It
// is safe for concurrent use and never reads the disk.
func (l *Ledger) Format() uint32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.idx.formatAt(l.idx.tip.ID.Index)
}

// IndexAt returns the index of an entry that begins at or shortly before pos. If pos precedes all
// entries, it returns the log's first index. The result is approximate, because the ledger keeps
// only some entries' positions in memory. These positions are about 64 KiB apart in the newest 16
// segments, and about 1 MiB apart in older segments. IndexAt is safe for concurrent use and never
// reads the disk.
func (l *Ledger) IndexAt(pos raft.Position) raft.Index {
	l.mu.Lock()
	defer l.mu.Unlock()
	x := &l.idx
	n := sort.Search(len(x.segs), func(i int) bool { return x.segs[i].points[0].pos > pos })
	if n == 0 {
		return x.first()
	}
	points := x.segs[n-1].points
	return points[sort.Search(len(points), func(i int) bool { return points[i].pos > pos })-1].index
}

// IndexSince finds the oldest segment with an entry that was appended at or after the given time,
// in nanoseconds since the Unix epoch. It returns the index of that segment's first entry, which
// may have been appended before that time. If there is no such segment, it returns the index after
// the last entry. It is safe for concurrent use and never reads the disk.
func (l *Ledger) IndexSince(time int64) raft.Index {
	l.mu.Lock()
	defer l.mu.Unlock()
	x := &l.idx
	if n := sort.Search(len(x.segs), func(i int) bool { return x.segs[i].tip.Time >= time }); n < len(x.segs) {
		return x.segs[n].first.Index
	}
	return x.tip.ID.Index + 1
}
