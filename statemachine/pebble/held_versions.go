package pebble

import (
	"sort"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// heldTable says which table a held key belongs to.
type heldTable uint8

const (
	heldVersions heldTable = iota
	// These two are unversioned in Pebble.
	heldAttributes
	heldLeases
	heldTables
)

// heldFlags are a heldTable in the low two bits, and the flags below.
type heldFlags uint16

const (
	heldDeleted heldFlags = 4 << iota
	// heldReplaces is set if the key existed before a version of heldVersions.
	heldReplaces
)

func (f heldFlags) table() heldTable { return heldTable(f & 3) }
func (f heldFlags) deleted() bool    { return f&heldDeleted != 0 }

// versionSlot is what memory has of a held version. It has no field of 8 bytes, which would add padding.
type versionSlot struct {
	revLow, revHigh uint32
	// end is the low half of the offset at which the record ends in the log.
	end uint32
	// previous is the distance to the key's previous version, or 0 if that was not held.
	previous uint32
	// oldest is the distance to the key's oldest version in this page. It lets a search skip the page.
	oldest uint16
	flags  heldFlags
}

const (
	slotBytes = 20
	pageSlots = 4096
)

func (s *versionSlot) revision() statemachine.Revision {
	return statemachine.Revision(s.revHigh)<<32 | statemachine.Revision(s.revLow)
}

type versionPage struct {
	slots   []versionSlot
	release func()
}

// versionList has a slot for each held version. Versions are numbered from 0 in the order of their writing, so their
// revisions never decrease. A slot never changes, and a copy of the list stays valid until dropBefore.
type versionList struct {
	// The versions in [first, end) are held. The record of the first begins at the offset start.
	first, end, start uint64
	// pages begin with the version base.
	base  uint64
	pages []*versionPage
}

// heldVersion describes a held version, and where its record is.
type heldVersion struct {
	rev   statemachine.Revision
	start uint64
	size  uint32
	flags heldFlags
}

func (l *versionList) slot(n uint64) *versionSlot {
	i := n - l.base
	return &l.pages[i/pageSlots].slots[i%pageSlots]
}

func (l *versionList) at(n uint64) heldVersion {
	s, start := l.slot(n), uint32(l.start)
	if n > l.first {
		start = l.slot(n - 1).end
	}
	return heldVersion{
		rev: s.revision(), start: l.start + uint64(start-uint32(l.start)), size: s.end - start, flags: s.flags,
	}
}

// append adds a version whose record ends at an offset. after is 1 more than the number of the key's previous
// version, or 0. It returns the same for the new one.
func (l *versionList) append(after uint64, rev statemachine.Revision, flags heldFlags, end uint64) uint64 {
	n := l.end
	inPage := (n - l.base) % pageSlots
	if inPage == 0 {
		page := new(versionPage)
		page.slots, page.release = allocate[versionSlot](page, pageSlots)
		l.pages = append(l.pages, page)
	}
	s := versionSlot{revLow: uint32(rev), revHigh: uint32(rev >> 32), end: uint32(end), flags: flags}
	if after > l.first {
		s.previous = uint32(n + 1 - after)
		if uint64(s.previous) <= inPage {
			s.oldest = uint16(s.previous) + l.slot(after-1).oldest
		}
	}
	*l.slot(n) = s
	l.end++
	return l.end
}

// previous returns the version before n of the same key, if that is held.
func (l *versionList) previous(n uint64) (_ uint64, held bool) {
	distance := uint64(l.slot(n).previous)
	return n - distance, distance != 0 && n-distance >= l.first
}

// heldBound says which versions a read sees: those up to a revision whose numbers are below end.
type heldBound struct {
	rev statemachine.Revision
	end uint64
}

func atRevision(rev statemachine.Revision) heldBound { return heldBound{rev, ^uint64(0)} }

// visible returns a key's newest version within a bound, if that is held. after is as for append.
func (l *versionList) visible(after uint64, b heldBound) (_ heldVersion, held bool) {
	tooNew := func(n uint64) bool { return n >= b.end || l.slot(n).revision() > b.rev }
	n, held := after-1, after > l.first
	for held && tooNew(n) {
		oldest := n - uint64(l.slot(n).oldest)
		if oldest >= l.first && tooNew(oldest) {
			n = oldest
		}
		n, held = l.previous(n)
	}
	if !held {
		return heldVersion{}, false
	}
	return l.at(n), true
}

// search returns the first version at or after a revision, or end.
func (l *versionList) search(rev statemachine.Revision) uint64 {
	return l.first + uint64(sort.Search(int(l.end-l.first), func(i int) bool {
		return l.slot(l.first+uint64(i)).revision() >= rev
	}))
}

// dropBefore removes the versions before first, whose record begins at start. The caller releases the pages.
func (l *versionList) dropBefore(first, start uint64) (dropped []*versionPage) {
	l.first, l.start = first, start
	if first == l.end {
		dropped, l.pages, l.base = l.pages, nil, first
		return dropped
	}
	n := (first - l.base) / pageSlots
	dropped, l.pages = l.pages[:n], l.pages[n:]
	l.base += n * pageSlots
	return dropped
}
