package kvmachine

import (
	"math"
	"math/bits"
	"slices"
	"time"

	"github.com/google/btree"

	"github.com/ledgerkv/ledgerkv/internal/store/streamindex"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// These numbers are part of the format: every replica has to remove the same messages.
const (
	// maxSegments limits the segments of a stream with a retention limit, and maxUnlimitedSegments
	// those of other streams, which need them only if they get a limit later.
	maxSegments, maxUnlimitedSegments = 32, 8
	// maxExpiries is how many streams one index entry trims by age, besides those that it indexes.
	maxExpiries = 1 << 10
)

// segment is a run of indexed messages that retention removes together, without reading the log. It
// ends where the next one begins.
type segment struct {
	// offset and entry are those of the first message. before is the total size of all earlier ones.
	offset, before uint64
	entry          statemachine.Index
	// oldest and newest are the readings of the stream clock at which the first and the last message
	// were indexed. That is after they were appended, so no message looks older than it is.
	oldest, newest uint64
	// copied is what entry becomes when the move in progress ends, or 0 if the first message is not copied.
	copied statemachine.Index
}

// addSegments adds rows, which begin at the end of the stream's tree, to its segments. It divides
// them even without a limit of bytes, which may be set later.
func (v *stream) addSegments(rows []streamindex.Row, clock uint64) {
	offset, before := v.index.End.Offset, sizeBefore(v.index.End)
	size := v.info().Bytes
	if v.retention.KeepBytes > 0 {
		size = min(size, v.retention.KeepBytes)
	}
	full := size / maxSegments
	for i := range rows {
		if i == 0 || before-v.segments[len(v.segments)-1].before >= full {
			v.segments = append(v.segments, segment{offset, before, rows[i].Entry, clock, clock, 0})
		}
		offset, before = offset+1, before+uint64(rows[i].Length)+messageOverhead
	}
}

// end returns the total size of the messages up to the end of a segment.
func (v *stream) end(segment int) uint64 {
	if segment+1 < len(v.segments) {
		return v.segments[segment+1].before
	}
	return sizeBefore(v.index.End)
}

// expires is agesOut, but 0 for a segment that waits for workers.
func (v *stream) expires(segment int) uint64 {
	if v.awaitsWorkers(segment) {
		return 0
	}
	return v.agesOut(segment)
}

// agesOut returns the reading at which a segment is old enough to be removed, 0 for never. Readings
// and the limit are rounded down, so it adds a millisecond for each.
func (v *stream) agesOut(segment int) uint64 {
	if v.retention.KeepFor == 0 {
		return 0
	}
	return v.segments[segment].newest + uint64(v.retention.KeepFor/time.Millisecond) + 2
}

// removable reports whether the stream's retention allows removing a segment and all before it.
func (v *stream) removable(segment int, clock uint64) bool {
	if at := v.expires(segment); (at != 0 && at <= clock) || v.end(segment) <= v.trimmed.before {
		return true
	}
	return !v.awaitsWorkers(segment) && v.displaced(segment)
}

// displaced reports whether the messages after a segment add up to KeepBytes.
func (v *stream) displaced(segment int) bool {
	return v.retention.KeepBytes > 0 && v.appended-v.end(segment) >= v.retention.KeepBytes
}

// retain removes the segments that the stream's retention allows, and limits the number of the rest.
func (s *applier) retain(v *stream) {
	t := s.streams
	first, before := v.start()
	v.delayed.dropBefore(first)
	n := 0
	for n < len(v.segments) && v.removable(n, t.clock) {
		n++
	}
	v.removeSegments(n)
	most := maxSegments
	if v.retention.KeepFor == 0 && v.retention.KeepBytes == 0 {
		most = maxUnlimitedSegments
	}
	for len(v.segments) > most {
		v.mergeSegments()
	}
	if cap(v.segments) > 2*len(v.segments)+1 {
		v.segments = slices.Clone(v.segments)
	}
	s.countRemoved(v, first, before)
	t.rank(v)
	t.touch(v, true)
}

// removeSegments removes the first n segments, and what a trim has removed of the next one.
func (v *stream) removeSegments(n int) {
	v.segments = slices.Delete(v.segments, 0, n)
	if len(v.segments) > 0 && v.segments[0].offset < v.trimmed.offset {
		v.segments[0].offset = v.trimmed.offset
		v.segments[0].before = v.trimmed.before
	}
	if v.trimmed.offset <= v.index.End.Offset {
		v.trimmed = trimPoint{}
	}
	if first, _ := v.start(); v.moving() && first >= v.copies.End.Offset {
		v.dropCopies()
	}
}

// countRemoved updates the totals and quotas after the start of a stream has advanced from first and before.
func (s *applier) countRemoved(v *stream, first, before uint64) {
	t := s.streams
	firstNow, beforeNow := v.start()
	if firstNow > first {
		s.machine.lastWrite.Store(uint64(s.entry.Index))
	}
	t.messages, t.bytes = t.messages-(firstNow-first), t.bytes-(beforeNow-before)
	s.quotas.accountStream(v.name, 0, -int64(beforeNow-before))
}

// mergeSegments joins the two neighbors that together have the smallest share of the stream's bytes
// and of its time span. More than maxSegments segments make 16 disjoint pairs, so neither share of
// the result exceeds 1/8. That is the most that a stream holds beyond its limit.
func (v *stream) mergeSegments() {
	list, last := v.segments, len(v.segments)-1
	size, duration := v.end(last)-list[0].before, list[last].newest-list[0].oldest
	best, least := 0, uint64(math.MaxUint64)
	for i := range last {
		cost := max(share(v.end(i+1)-list[i].before, size), share(list[i+1].newest-list[i].oldest, duration))
		if cost < least {
			best, least = i, cost
		}
	}
	list[best].newest = list[best+1].newest
	v.segments = slices.Delete(list, best+1, best+2)
}

// share returns part/whole in units of 2^-32, rounded down. REQUIRES: part <= whole.
func share(part, whole uint64) uint64 {
	if whole == 0 {
		return 0
	}
	quotient, _ := bits.Div64(part>>32, part<<32, whole)
	return quotient
}

// expireStreams trims the streams whose first segment has expired, earliest first: all of them,
// or up to maxExpiries.
func (s *applier) expireStreams(all bool) {
	for n := 0; all || n < maxExpiries; n++ {
		at, v := s.streams.byExpiry.first()
		if v == nil || at > s.streams.clock {
			return
		}
		s.retain(v)
	}
}

// rank updates a stream's places in byEntry and byExpiry.
func (t *streamTable) rank(v *stream) {
	var entry, expiry uint64
	if len(v.segments) > 0 {
		entry, expiry = uint64(v.segments[0].entry), v.expires(0)
	}
	t.byEntry.move(v, v.entry, entry)
	t.byExpiry.move(v, v.expiry, expiry)
	v.entry, v.expiry = entry, expiry
}

// ranking orders streams by a positive number, and then by generation.
type ranking struct{ tree orderedSet[ranked] }

type ranked struct {
	rank, generation uint64
	stream           *stream
}

func newRanking() ranking {
	return ranking{btree.NewG(32, func(a, b ranked) bool {
		return a.rank < b.rank || (a.rank == b.rank && a.generation < b.generation)
	})}
}

// move changes the rank of a stream. Rank 0 means that it is not in the ranking.
func (r ranking) move(v *stream, from, to uint64) {
	if from != to && from != 0 {
		r.tree.Delete(ranked{from, v.generation, v})
	}
	if from != to && to != 0 {
		r.tree.ReplaceOrInsert(ranked{to, v.generation, v})
	}
}

// first returns the lowest rank and its stream, or 0 and nil.
func (r ranking) first() (uint64, *stream) {
	first, _ := r.tree.Min()
	return first.rank, first.stream
}
