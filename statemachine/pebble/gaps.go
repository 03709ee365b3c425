package pebble

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// keyRange is the keys in [from, to). A nil to means no upper bound.
type keyRange struct{ from, to []byte }

func (r keyRange) endsBy(key []byte) bool { return r.to != nil && bytes.Compare(r.to, key) <= 0 }
func (r keyRange) empty() bool            { return r.endsBy(r.from) }
func (r keyRange) has(key []byte) bool    { return bytes.Compare(r.from, key) <= 0 && !r.endsBy(key) }

// successor returns the next possible key after key, in new memory.
func successor(key []byte) []byte { return slices.Concat(key, []byte{0}) }

// only returns the range of a single key, in new memory.
func only(key []byte) keyRange {
	next := successor(key)
	return keyRange{next[:len(key)], next}
}

// gap is a range without live keys that is slow to scan, because it is full of deletes: ours until
// the history is compacted, and then Pebble's until it compacts its tables.
type gap struct {
	keyRange
	// The range has had no live key at revision since or later.
	since statemachine.Revision
	// steps is about how many records a scan of it would pass. After a put has split the gap, it is a guess.
	steps int
	// cutFrom and cutTo are set if a put has made that bound.
	cutFrom, cutTo bool
}

// size is about the memory of the gap.
func (x gap) size() int { return 72 + len(x.from) + len(x.to) }

// width is the number of bytes in which the bounds differ. Few keys fit into a narrow gap.
func (x gap) width() int {
	same := 0
	for same < min(len(x.from), len(x.to)) && x.from[same] == x.to[same] {
		same++
	}
	return len(x.to) - same
}

func (x gap) betweenPuts() bool { return x.cutFrom && x.cutTo }

// compareWorth orders gaps by how much they probably save.
func compareWorth(a, b gap) int {
	switch {
	case a.betweenPuts() && b.betweenPuts():
		return cmp.Compare(a.width(), b.width())
	case a.betweenPuts():
		return -1
	case b.betweenPuts():
		return 1
	}
	return cmp.Compare(a.steps, b.steps)
}

// gaps is a set of gaps that don't overlap.
type gaps struct {
	sorted []gap
	size   int // the sum of their sizes
}

// maxGapBytes limits the size of a set of gaps. That is about 4,000 gaps between keys of 30 bytes.
const maxGapBytes = 512 << 10

// firstAfter returns the index of the first gap that ends after a key.
func (g *gaps) firstAfter(key []byte) int {
	low, high := 0, len(g.sorted)
	for low < high {
		if middle := (low + high) / 2; g.sorted[middle].endsBy(key) {
			low = middle + 1
		} else {
			high = middle
		}
	}
	return low
}

// around appends the parts of a range that may have live keys at a revision, in ascending order.
// tooNew reports whether the range has a gap that does not hold at that revision.
func (g *gaps) around(parts []keyRange, r keyRange, rev statemachine.Revision) (_ []keyRange, tooNew bool) {
	for _, x := range g.sorted[g.firstAfter(r.from):] {
		if r.endsBy(x.from) {
			break
		}
		if x.since > rev {
			tooNew = true
			continue
		}
		if before := (keyRange{r.from, x.from}); !before.empty() {
			parts = append(parts, before)
		}
		if x.to == nil {
			return parts, tooNew
		}
		r.from = x.to
	}
	if !r.empty() {
		parts = append(parts, r)
	}
	return parts, tooNew
}

// has reports whether a key is in a gap.
func (g *gaps) has(key []byte) bool {
	i := g.firstAfter(key)
	return i < len(g.sorted) && g.sorted[i].has(key)
}

// cut removes a bounded range into which keys were put. The range's memory must not change.
//
// It keeps both sides of a gap, since either may have all the deletes. The exception is the space
// between consecutive keys.
func (g *gaps) cut(r keyRange) {
	first := g.firstAfter(r.from)
	end := first
	for end < len(g.sorted) && !r.endsBy(g.sorted[end].from) {
		g.size -= g.sorted[end].size()
		end++
	}
	if end == first {
		return
	}
	before, after := g.sorted[first], g.sorted[end-1]
	before.to, before.cutTo = r.from, true
	after.from, after.cutFrom = r.to, true
	sides := slices.DeleteFunc([]gap{before, after}, func(x gap) bool {
		return x.empty() || (x.betweenPuts() && x.width() <= 2)
	})
	for i := range sides {
		sides[i].steps /= len(sides)
		g.size += sides[i].size()
	}
	g.sorted = slices.Replace(g.sorted, first, end, sides...)
	g.limit()
}

// with returns a new set that also has the found gaps, which don't overlap the old ones. It joins
// adjacent gaps.
func (g *gaps) with(found gaps) gaps {
	all := gaps{sorted: make([]gap, 0, len(g.sorted)+len(found.sorted))}
	old := g.sorted
	for _, x := range found.sorted {
		for ; len(old) > 0 && old[0].endsBy(x.from); old = old[1:] {
			all.push(old[0])
		}
		all.push(x)
	}
	for _, x := range old {
		all.push(x)
	}
	all.limit()
	return all
}

// push adds a gap after all others.
func (g *gaps) push(x gap) {
	if n := len(g.sorted) - 1; n >= 0 && bytes.Equal(g.sorted[n].to, x.from) {
		last := g.sorted[n]
		x.from, x.cutFrom = last.from, last.cutFrom
		x.since = max(x.since, last.since)
		x.steps += last.steps
		g.sorted = g.sorted[:n]
		g.size -= last.size()
	}
	g.sorted = append(g.sorted, x)
	g.size += x.size()
}

// limit forgets the least valuable gaps if the set is too large. It frees a quarter of the space, so
// that it is rarely needed.
func (g *gaps) limit() {
	if g.size <= maxGapBytes {
		return
	}
	slices.SortFunc(g.sorted, compareWorth)
	n := 0
	for ; g.size > maxGapBytes*3/4; n++ {
		g.size -= g.sorted[n].size()
	}
	g.sorted = slices.Delete(g.sorted, 0, n)
	slices.SortFunc(g.sorted, func(a, b gap) int { return bytes.Compare(a.from, b.from) })
}
