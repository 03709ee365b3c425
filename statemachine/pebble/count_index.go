package pebble

import (
	"bytes"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

const (
	// spanKeys is the number of keys with which a span begins. A count reads the spans that its bounds cut.
	spanKeys = 256
	// minSpanKeys is the fewest keys for which a span is cut twice. A smaller range is cheap to read.
	minSpanKeys = 32
	// spanOverhead is the memory of a span without its key, including the spare capacity of countIndex.spans.
	spanOverhead = 96
)

// span has the keys from low up to the next span's.
type span struct {
	low []byte
	// since is a revision after which no key in the span was created or deleted. So it has the same number of keys at
	// since and at every later revision. Every rule of the index rests on that.
	since statemachine.Revision
	// keys is that number, if counted is set.
	keys    int
	counted bool
}

// knownAt reports whether keys is the span's count at a revision.
func (s *span) knownAt(rev statemachine.Revision) bool { return s.counted && s.since <= rev }

// countIndex divides an engine's keys into spans, and remembers the counts of those that were read. Writes keep them
// up to date. It exists only in memory, and decides how much a count reads, never its result. It is safe for concurrent
// use.
type countIndex struct {
	mu sync.RWMutex
	// spans are sorted. The first begins at the empty key.
	spans []span
	// size is the memory of all spans but the first. It is changed under mu.
	size atomic.Int64
}

// reset forgets all spans. It must precede the first view of a state that commits have not led to.
func (x *countIndex) reset(rev statemachine.Revision) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.spans = []span{{since: rev}}
	x.size.Store(0)
}

// find returns the position of the span that has a key. REQUIRES: mu.
func (x *countIndex) find(key []byte) int {
	return sort.Search(len(x.spans)-1, func(i int) bool { return bytes.Compare(key, x.spans[i+1].low) < 0 })
}

// bounds returns the range of a span. Its memory never changes. REQUIRES: mu.
func (x *countIndex) bounds(i int) keyRange {
	if i == len(x.spans)-1 {
		return keyRange{from: x.spans[i].low}
	}
	return keyRange{x.spans[i].low, x.spans[i+1].low}
}

// update records that a key was created or deleted at a revision, which changes the number of keys by gain. It must
// precede the first read at that revision.
func (x *countIndex) update(key []byte, gain int, rev statemachine.Revision) {
	x.mu.Lock()
	defer x.mu.Unlock()
	s := &x.spans[x.find(key)]
	s.keys += gain
	s.since = rev
}

// countStep is a number of keys that is known, and the range after them, which has to be read. That lies within one
// span, and is not empty.
type countStep struct {
	known  int
	unread keyRange
}

// plan appends the first steps of a count to steps, up to its capacity. known is the number of keys after the last
// step, if steps has capacity left. All come from one state of the index, so that commits during the reads add no
// steps. REQUIRES: r is not empty.
func (x *countIndex) plan(steps []countStep, r keyRange, rev statemachine.Revision) (_ []countStep, known int) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	first, last := x.find(r.from), len(x.spans)-1
	cutsFirst, cutsLast := !bytes.Equal(x.spans[first].low, r.from), false
	if r.to != nil {
		last = x.find(r.to)
		cutsLast = !bytes.Equal(x.spans[last].low, r.to)
		if !cutsLast {
			last--
		}
	}
	for i := first; i <= last && len(steps) < cap(steps); i++ {
		cut := (i == first && cutsFirst) || (i == last && cutsLast)
		if s := &x.spans[i]; !cut && s.knownAt(rev) {
			known += s.keys
			continue
		}
		part := x.bounds(i)
		if i == first {
			part.from = r.from
		}
		if i == last {
			part.to = r.to
		}
		steps = append(steps, countStep{known, part})
		known = 0
	}
	return steps, known
}

// learn records how many keys a part of a span had at a revision, and makes that part a span of its own. It returns the
// memory that this takes. REQUIRES: part is not empty.
func (x *countIndex) learn(part keyRange, keys int, rev statemachine.Revision) (added int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	i := x.find(part.from)
	old, whole := x.spans[i], x.bounds(i)
	if whole.to != nil && !part.endsBy(whole.to) {
		return 0 // Another count has split the span meanwhile.
	}
	before, after := !bytes.Equal(part.from, whole.from), !bytes.Equal(part.to, whole.to)
	inside := before && after
	// If a key has come or gone since the read, the bounds are still of use to the next count, but the number is not.
	own := span{low: old.low, since: old.since, keys: keys, counted: old.since <= rev}
	others := span{low: old.low, since: old.since, keys: old.keys - keys, counted: old.knownAt(rev) && !inside}
	switch {
	case inside && keys < minSpanKeys:
		return 0
	case old.counted && old.keys <= 2*spanKeys && !others.counted:
		return 0 // Only a span that has grown too large to be read is worth the loss of its count.
	}
	pieces := make([]span, 0, 3)
	if before {
		pieces = append(pieces, others)
		own.low = bytes.Clone(part.from)
		added += spanBytes(own.low)
	}
	pieces = append(pieces, own)
	if after {
		others.low = bytes.Clone(part.to)
		added += spanBytes(others.low)
		pieces = append(pieces, others)
	}
	x.spans = slices.Replace(x.spans, i, i+1, pieces...)
	x.size.Add(added)
	return added
}

func spanBytes(low []byte) int64 { return spanOverhead + int64(len(low)) }

// halve joins each two spans.
func (x *countIndex) halve() {
	x.mu.Lock()
	defer x.mu.Unlock()
	joined := make([]span, 0, (len(x.spans)+1)/2)
	for pair := range slices.Chunk(x.spans, 2) {
		s := pair[0]
		for _, next := range pair[1:] {
			s.keys += next.keys
			s.since = max(s.since, next.since)
			s.counted = s.counted && next.counted
			x.size.Add(-spanBytes(next.low))
		}
		joined = append(joined, s)
	}
	x.spans = joined
}

// spanMemory limits the countIndex of all engines of a store together.
type spanMemory struct {
	limit int64
	// added is the memory of the spans that were made since the last check.
	added atomic.Int64
}

// noteSpans takes the memory of new spans. After each eighth of the limit, it halves the largest indexes until another
// eighth fits.
func (s *Store) noteSpans(added int64) {
	m := &s.spans
	step := m.limit / 8
	if added == 0 || m.added.Add(added) < step {
		return
	}
	m.added.Store(0)
	for engines := s.open(); ; {
		var total, most int64
		var largest *countIndex
		for _, e := range engines {
			size := e.counts.size.Load()
			total += size
			if size > most {
				most, largest = size, &e.counts
			}
		}
		if total <= m.limit-step {
			return
		}
		largest.halve()
	}
}
