package ledger

import (
	"encoding/binary"
	"sort"

	"github.com/ledgerkv/ledgerkv/raft"
)

// formatEntry is an entry of raft.KindFormat.
type formatEntry struct {
	index  raft.Index
	format uint32
}

// TrimEntry describes a raft.KindTrim entry, which requests the removal of the log's oldest
// entries. At is the trim entry's own index. Once the trim entry is committed, the entries with an
// index below KeepFrom may be removed.
type TrimEntry struct {
	At       raft.Index
	KeepFrom raft.Index
}

// index describes the log's entries and their locations. The owner changes it and all goroutines
// read it, under the ledger's mutex.
type index struct {
	base raft.Base
	// epoch identifies the ledger directory. A reset starts a new epoch.
	epoch uint32
	// truncations counts the owner's truncations since Open. A reader that finds invalid bytes uses
	// it to check whether the log changed during the read.
	truncations uint64
	// truncatedFrom is the first entry that was removed by a truncation which may not have reached the
	// files; 0 when all have. Below it the files and the index hold the same log.
	truncatedFrom raft.Index
	tip           Tip
	// durable is the end of what was flushed last. It is an entry of this log while truncatedFrom is 0.
	durable Tip
	// segs holds the segments that hold records, ascending.
	segs []*segment
	// configs and formats are the configuration and format entries above the base, ascending.
	configs []raft.ConfigurationEntry
	formats []formatEntry
	// trims are the trim entries above the base, ascending.
	trims []TrimEntry
	tail  tail
}

// first returns the log's first index, or its next one if the log is empty.
func (x *index) first() raft.Index { return x.base.ID.Index + 1 }

func (x *index) compacted() *CompactedError {
	return &CompactedError{FirstIndex: x.first(), FirstPosition: x.base.Position}
}

// specialEntry holds the parts of a record's body that the index needs. It is decoded before the
// index is changed.
type specialEntry struct {
	config *raft.ConfigurationEntry
	format *formatEntry
	trim   *TrimEntry
}

// decodeSpecial decodes the bodies that the index keeps.
func decodeSpecial(id raft.EntryID, k raft.Kind, body []byte) (p specialEntry, err error) {
	switch k {
	case raft.KindConfig:
		c, err := raft.DecodeConfiguration(body)
		if err != nil {
			return p, err
		}
		p.config = &raft.ConfigurationEntry{ID: id, Configuration: c}
	case raft.KindFormat:
		if err := checkBodyLen(k, len(body)); err != nil {
			return p, err
		}
		p.format = &formatEntry{index: id.Index, format: binary.LittleEndian.Uint32(body)}
	case raft.KindTrim:
		if keep, err := raft.DecodeTrim(body); err == nil { // a trim that can't be decoded removes nothing
			p.trim = &TrimEntry{At: id.Index, KeepFrom: keep}
		}
	}
	return p, nil
}

// extend adds the record that follows the tip. segmentSize is S in docs/internals/format.md.
func (x *index) extend(r *Record, p specialEntry, segmentSize uint64) {
	number := segmentOf(r.Position, segmentSize)
	n := len(x.segs)
	if n == 0 || x.segs[n-1].number != number {
		x.segs = append(x.segs, &segment{number: number})
		n++
	}
	s := x.segs[n-1]
	s.add(r)
	s.appended, s.sidecar = x.tail.appended, false
	x.note(p)
	x.tip = r.tip()
}

func (x *index) note(p specialEntry) {
	if p.config != nil {
		x.configs = append(x.configs, *p.config)
	}
	if p.format != nil {
		x.formats = append(x.formats, *p.format)
	}
	if p.trim != nil {
		x.trims = append(x.trims, *p.trim)
	}
}

// truncate removes the entries after to. It replaces segments instead of modifying them, because
// the provisioner may be writing the sidecar of an old one.
func (x *index) truncate(to Tip) {
	next := to.ID.Index + 1
	x.truncations++
	if x.truncatedFrom == 0 || next < x.truncatedFrom {
		x.truncatedFrom = next
	}
	x.tip = to
	x.tail.truncate(next)
	for n := len(x.segs); n > 0 && x.segs[n-1].first.Index >= next; n-- {
		x.segs = x.segs[:n-1]
	}
	if n := len(x.segs); n > 0 && x.segs[n-1].tip.ID.Index >= next {
		s := *x.segs[n-1]
		s.tip, s.sidecar = to, false
		s.terms = s.terms[:sort.Search(len(s.terms), func(i int) bool { return s.terms[i].Index >= next }):len(s.terms)]
		s.special = s.special[:sort.Search(len(s.special), func(i int) bool { return s.special[i] >= next }):len(s.special)]
		s.points = s.points[:sort.Search(len(s.points), func(i int) bool { return s.points[i].index >= next }):len(s.points)]
		s.terms, s.special, s.points = clip(s.terms), clip(s.special), clip(s.points)
		x.segs[n-1] = &s
	} else if n > 0 {
		s := *x.segs[n-1]
		s.sidecar = false
		x.segs[n-1] = &s
	}
	x.configs = clip(x.configs[:sort.Search(len(x.configs), func(i int) bool { return x.configs[i].ID.Index >= next })])
	x.formats = clip(x.formats[:sort.Search(len(x.formats), func(i int) bool { return x.formats[i].index >= next })])
	x.trims = clip(x.trims[:sort.Search(len(x.trims), func(i int) bool { return x.trims[i].At >= next })])
}

// thinAt thins segment n of the log, if there is one, unless it is among those that keep all
// waypoints or has no sidecar that keeps them.
func (x *index) thinAt(n int) {
	if n >= 0 && n < len(x.segs)-fullSegments && x.segs[n].sidecar && !x.segs[n].thinned {
		x.segs[n] = x.segs[n].thin()
	}
}

// clip removes a slice's spare capacity, so that append copies it instead of writing to shared memory.
func clip[T any](s []T) []T { return s[:len(s):len(s)] }

// rebase moves the base up to b, which lies in the log, and removes the segments that have no
// entry after it. It returns them.
func (x *index) rebase(b raft.Base) []*segment {
	var gone []*segment
	for len(x.segs) > 0 && x.segs[0].first.Index <= b.ID.Index {
		if x.segs[0].tip.ID.Index > b.ID.Index {
			x.segs[0] = x.segs[0].from(b)
			break
		}
		gone = append(gone, x.segs[0])
		x.segs = x.segs[1:]
	}
	x.segs = append([]*segment(nil), x.segs...)
	x.configs = append([]raft.ConfigurationEntry(nil),
		x.configs[sort.Search(len(x.configs), func(i int) bool { return x.configs[i].ID.Index > b.ID.Index }):]...)
	x.formats = append([]formatEntry(nil),
		x.formats[sort.Search(len(x.formats), func(i int) bool { return x.formats[i].index > b.ID.Index }):]...)
	x.trims = append([]TrimEntry(nil), x.trims[sort.Search(len(x.trims), func(i int) bool { return x.trims[i].At > b.ID.Index }):]...)
	x.base = b
	return gone
}

// segmentFor returns the segment that holds an entry. REQUIRES: the entry is in the log.
func (x *index) segmentFor(i raft.Index) *segment {
	return x.segs[lastWhere(len(x.segs), func(n int) bool { return x.segs[n].first.Index <= i })]
}

// termAt returns the term of an entry or of the base.
func (x *index) termAt(i raft.Index) (raft.Term, bool) {
	switch {
	case i == x.base.ID.Index:
		return x.base.ID.Term, true
	case i < x.base.ID.Index || i > x.tip.ID.Index:
		return 0, false
	}
	return x.segmentFor(i).termAt(i), true
}

// has reports whether id is an entry of the log or its base.
func (x *index) has(id raft.EntryID) bool {
	t, ok := x.termAt(id.Index)
	return ok && t == id.Term
}

// baseAt returns the base for a snapshot of the state after entry tip.ID, with the configuration
// and format that are active there.
func (x *index) baseAt(tip Tip) raft.Base {
	b := raft.Base{ID: tip.ID, Position: tip.End, Checksum: tip.Checksum, LogTime: tip.Time,
		Configuration: x.base.Configuration}
	if n := sort.Search(len(x.configs), func(i int) bool { return x.configs[i].ID.Index > tip.ID.Index }); n > 0 {
		b.Configuration = x.configs[n-1].Configuration
	}
	b.Format = x.formatAt(tip.ID.Index)
	b.Configuration = b.Configuration.Clone()
	return b
}

// formatAt returns the format that is active after an entry. Below the base, it returns the base's.
func (x *index) formatAt(i raft.Index) uint32 {
	if n := sort.Search(len(x.formats), func(n int) bool { return x.formats[n].index > i }); n > 0 {
		return x.formats[n-1].format
	}
	return x.base.Format
}

// restart returns the state from which a Raft core starts.
func (x *index) restart(hard raft.HardState) raft.Restart {
	r := raft.Restart{State: hard, Base: x.base, Last: x.tip.ID, Commit: x.base.ID.Index}
	r.Base.Configuration = x.base.Configuration.Clone()
	for _, s := range x.segs {
		for _, t := range s.terms {
			if n := len(r.Terms); n == 0 || r.Terms[n-1].Term != t.Term {
				r.Terms = append(r.Terms, t)
			}
		}
		for _, p := range s.points {
			if p.index > x.base.ID.Index+1 {
				r.Waypoints = append(r.Waypoints, raft.Waypoint{Index: p.index - 1, End: p.pos})
			}
		}
	}
	if x.tip.ID.Index > x.base.ID.Index {
		r.Waypoints = append(r.Waypoints, raft.Waypoint{Index: x.tip.ID.Index, End: x.tip.End})
	}
	for _, c := range x.configs {
		r.Configurations = append(r.Configurations,
			raft.ConfigurationEntry{ID: c.ID, Configuration: c.Configuration.Clone()})
	}
	return r
}
