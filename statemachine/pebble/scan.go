package pebble

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// versionAt decodes the version at an iterator's position.
func versionAt(iter *pebble.Iterator, key []byte) (statemachine.Event, error) {
	record, err := iter.ValueAndErr()
	if err != nil {
		return statemachine.Event{}, err
	}
	_, mod := splitVersionKey(iter.Key())
	ev, err := decodeVersion(key, mod, record)
	if err != nil {
		err = fmt.Errorf("key %s: %w", formattedKey(iter.Key()), err)
	}
	return ev, err
}

// scan walks the live items of a range of keys at a revision. This file reads Pebble, and scan_merge.go adds the held
// keys.
type scan struct {
	scanMerge
	engine *Engine
	scope  *cacheScope
	iter   *pebble.Iterator // nil before the first part, and after close
	use    iteratorUse
	// earlierSteps is how many records the iterator has passed for other scans.
	earlierSteps int
	// parts are the parts of the range between its gaps that remain after the current one, in ascending order.
	parts    []keyRange
	onePart  [1]keyRange
	rev      statemachine.Revision
	reverse  bool
	keysOnly bool
	// whole is the range, in the caller's memory. returned counts the items.
	whole    keyRange
	returned int
	// lastDelete is the highest revision of the deletes that were passed.
	lastDelete statemachine.Revision
	// passed is the result of steps after the last move in reverse.
	passed int

	// backwards is the direction in the current part. A crowded key is a part that is read forwards.
	backwards bool
	started   bool
	ended     bool
	// ready: in reverse, the iterator is already at the next key to look at.
	ready bool
	// manyVersions: in reverse, the last key was worth a jump, so the next one probably is.
	manyVersions bool
	// prefix, value and seek are the scan's buffers. In reverse, the first two hold the item that
	// was returned last.
	prefix, value, seek []byte
}

// scan starts a scan. The caller must be between enter and leave, and must close the scan.
func (e *Engine) scan(scope *cacheScope, opts statemachine.RangeOptions, rev statemachine.Revision) *scan {
	s := &scan{engine: e, scope: scope, rev: rev, reverse: opts.Reverse, keysOnly: opts.KeysOnly,
		whole: keyRange{opts.From, opts.To}}
	s.points.engine, s.points.scope = e, scope
	s.parts = e.gaps.around(s.onePart[:0], s.whole, rev)
	s.ahead = true // It is at the end of an empty part.
	return s
}

// beginPart begins the next part.
func (s *scan) beginPart() error {
	part := s.parts[0]
	if s.reverse {
		part = s.takeLastPart()
	}
	part = s.takeHeld(part)
	s.started = false
	e := s.engine
	s.seek = slices.Grow(s.seek[:0], 2*(len(e.ns)+2)+len(part.from)+len(part.to))
	lower, upper := e.ns.appendPrefix(s.seek, part.from), e.upper
	if part.to != nil {
		upper = e.ns.appendPrefix(lower[len(lower):], part.to)
	}
	// The iterator must have every fold that has removed keys before takeHeld.
	if s.iter != nil && s.use.generation == e.store.generation.Load() {
		s.iter.SetBounds(lower, upper)
		s.passed = s.steps()
		return nil
	}
	s.heldSteps = s.steps()
	if err := s.closeIterator(); err != nil {
		return err
	}
	e.store.health.searches.Add(1)
	iter, err := e.openScanIterator(s.scope, lower, upper)
	if err != nil {
		return err
	}
	s.iter, s.use = iter.Iterator, iter.iteratorUse
	s.earlierSteps = iteratorSteps(s.iter)
	s.passed = s.steps()
	return nil
}

// takeLastPart removes and returns the end of the last part: a crowded key, or the keys after the last one.
func (s *scan) takeLastPart() keyRange {
	last := &s.parts[len(s.parts)-1]
	part := *last
	s.backwards = true
	if key, found := s.engine.gaps.lastCrowded(part); found {
		part.from = key.to
		if part.empty() {
			part = key
			s.backwards = false
		}
	}
	if bytes.Equal(part.from, last.from) {
		s.parts = s.parts[:len(s.parts)-1]
	} else {
		last.to = part.from
	}
	return part
}

// iteratorSteps returns about how many records an iterator has passed, including those that Pebble has hidden.
func iteratorSteps(iter *pebble.Iterator) int {
	stats := iter.Stats()
	seeks := stats.ForwardSeekCount[pebble.InterfaceCall] + stats.ReverseSeekCount[pebble.InterfaceCall]
	return stats.ForwardStepCount[pebble.InternalIterCall] + stats.ReverseStepCount[pebble.InternalIterCall] +
		seekSteps*seeks
}

// steps returns about how many records the scan has passed.
func (s *scan) steps() int {
	if s.iter == nil {
		return s.heldSteps
	}
	return s.heldSteps + iteratorSteps(s.iter) - s.earlierSteps
}

// close ends the scan. If it was slow, it queues the range that it covered for a search for gaps.
func (s *scan) close() error {
	if s.iter == nil {
		return s.points.close()
	}
	if s.ended && s.returned == 0 && s.whole.isName() {
		s.engine.searchedInVain(s.scope)
	}
	steps := s.steps()
	if steps >= slowScanSteps && steps >= minGapSteps*s.returned {
		covered := s.whole
		if s.iter.Valid() {
			prefix, _ := splitVersionKey(s.iter.Key())
			if s.reverse {
				covered.from = s.engine.ns.userKey(prefix)
			} else {
				covered.to = s.engine.ns.userKey(prefix)
			}
		} else if s.reverse && len(s.parts) > 0 {
			// It has stopped at the start of a part. The parts before that could use up the search's live keys.
			covered.from = s.parts[len(s.parts)-1].to
		} else if len(s.parts) > 0 {
			covered.to = s.parts[0].from
		}
		own := keyRange{append([]byte{}, covered.from...), bytes.Clone(covered.to)}
		s.engine.queueGapSearch(suspect{own, s.returned + maxSearchKeys})
	}
	return cmp.Or(s.closeIterator(), s.points.close())
}

func (s *scan) closeIterator() error {
	if s.iter == nil {
		return nil
	}
	iter := reusableIterator{s.iter, s.use}
	s.iter = nil // Another scan may get it.
	if iteratorSteps(iter.Iterator) >= maxIteratorSteps {
		return iter.Close()
	}
	return s.engine.store.idle.release(iter)
}

// forward returns the visible version of Pebble's next key in the part, which may be a delete.
func (s *scan) forward() (ev statemachine.Event, ok bool, err error) {
	if s.started {
		ok = s.iter.NextPrefix()
	} else {
		s.started = true
		ok = s.iter.First()
	}
	for ok {
		prefix, mod := splitVersionKey(s.iter.Key())
		if mod > s.rev {
			// The newest version is too new. The one to read, if it exists, comes later in the table.
			s.seek = appendSuffix(append(s.seek[:0], prefix...), s.rev)
			ok = s.iter.SeekGE(s.seek)
			continue
		}
		ev, err = versionAt(s.iter, s.engine.ns.userKey(prefix))
		return ev, err == nil, err
	}
	return ev, false, s.iter.Error()
}

// backward iterates from the last key down. In that direction, a key's oldest version comes first.
// Most keys have few, so each is kept until the next step shows whether there are more.
func (s *scan) backward() (ev statemachine.Event, ok bool, err error) {
	if !s.started {
		s.started = true
		ok = s.movedBack(s.iter.Last())
	} else if s.ready {
		ok = s.iter.Valid()
	} else {
		ok = s.movedBack(s.iter.SeekLT(s.prefix))
	}
	for ok {
		ev, found, err := s.newestBackward()
		if found || err != nil {
			return ev, found, err
		}
		if s.ready {
			ok = s.iter.Valid()
		} else {
			ok = s.movedBack(s.iter.SeekLT(s.prefix))
		}
	}
	return ev, false, s.iter.Error()
}

// movedBack takes and returns the result of a move in reverse. If the move was long, the key that it
// has reached is probably crowded.
func (s *scan) movedBack(valid bool) bool {
	before := s.passed
	s.passed = s.steps()
	if valid && s.passed-before >= minGapSteps {
		prefix, _ := splitVersionKey(s.iter.Key())
		s.engine.gaps.addCrowded(s.engine.ns.userKey(prefix))
	}
	return valid
}

// fewVersions is how many versions of a key a reverse scan steps over. A jump takes two seeks in every level.
const fewVersions = 16

// newestBackward reads the visible version of a key. The iterator must be at its oldest version. It
// also moves to the previous key if that is cheap; see ready.
func (s *scan) newestBackward() (ev statemachine.Event, found bool, err error) {
	prefix, mod := splitVersionKey(s.iter.Key())
	s.prefix = append(s.prefix[:0], prefix...)
	s.ready = false
	key := s.engine.ns.userKey(s.prefix)
	steps := uint64(fewVersions)
	if s.manyVersions {
		steps = 1
	}
	var visible statemachine.Revision // of the record in s.value, or 0
	for i := uint64(0); i < steps && !s.ready; i++ {
		if mod <= s.rev {
			record, err := s.iter.ValueAndErr()
			if err != nil {
				return ev, false, err
			}
			s.value = append(s.value[:0], record...)
			visible = mod
		}
		valid := s.iter.Prev()
		if valid {
			prefix, mod = splitVersionKey(s.iter.Key())
		} else if err := s.iter.Error(); err != nil {
			return ev, false, err
		}
		s.ready = !valid || !bytes.Equal(prefix, s.prefix)
	}
	s.movedBack(s.iter.Valid())
	s.manyVersions = false
	if visible == 0 {
		return ev, false, nil
	}
	if ev, err = decodeVersion(key, visible, s.value); err != nil {
		return ev, false, fmt.Errorf("key %s: %w", formattedKey(appendSuffix(s.prefix, visible)), err)
	}
	if s.ready || mod > s.rev { // Any versions that remain are too new.
		return ev, true, nil
	}
	passed := ev.Item.Version
	s.seek = appendSuffix(append(s.seek[:0], s.prefix...), s.rev)
	if !s.iter.SeekGE(s.seek) {
		return ev, false, s.iter.Error()
	}
	ev, err = versionAt(s.iter, key)
	s.manyVersions = steps+ev.Item.Version > passed+fewVersions
	return ev, err == nil, err
}
