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

// scan walks the latest version of each key in a range, including deletes and the writes of the open batch. This file
// reads Pebble, and scan_merge.go adds the held keys.
type scan struct {
	scanMerge
	engine *Engine
	scope  *cacheScope
	iter   *pebble.Iterator // nil before the first part, and after close
	use    iteratorUse
	// earlierSteps is how many records the iterator has passed for other scans.
	earlierSteps int
	// rest is what remains of the range after the current part.
	rest    keyRange
	reverse bool

	started bool
	// ready: in reverse, the iterator is already at the next key to look at.
	ready bool
	// manyVersions: in reverse, the last key was worth a jump, so the next one probably is.
	manyVersions bool
	// prefix, value and seek are the scan's buffers. In reverse, the first two hold the item that
	// was returned last.
	prefix, value, seek []byte
}

// scan starts a scan of a range whose from is not nil. The caller must be between enter and leave, and must close it.
func (e *Engine) scan(scope *cacheScope, r keyRange, reverse bool) *scan {
	s := &scan{engine: e, scope: scope, rest: r, reverse: reverse}
	s.points.engine, s.points.scope = e, scope
	s.ahead = true // It is at the end of an empty part.
	return s
}

// beginPart begins the next part.
func (s *scan) beginPart() error {
	part := s.takeHeld()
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
	return nil
}

// seekSteps is how many steps a seek counts as.
const seekSteps = 8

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

func (s *scan) close() error { return cmp.Or(s.closeIterator(), s.points.close()) }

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

// forward returns the latest version of Pebble's next key in the part, which may be a delete.
func (s *scan) forward() (ev statemachine.Event, ok bool, err error) {
	if s.started {
		ok = s.iter.NextPrefix()
	} else {
		s.started = true
		ok = s.iter.First()
	}
	if !ok {
		return ev, false, s.iter.Error()
	}
	prefix, _ := splitVersionKey(s.iter.Key())
	ev, err = versionAt(s.iter, s.engine.ns.userKey(prefix))
	return ev, err == nil, err
}

// backward is forward from the last key down.
func (s *scan) backward() (ev statemachine.Event, ok bool, err error) {
	switch {
	case !s.started:
		s.started = true
		ok = s.iter.Last()
	case s.ready:
		ok = s.iter.Valid()
	default:
		ok = s.iter.SeekLT(s.prefix)
	}
	if !ok {
		return ev, false, s.iter.Error()
	}
	ev, err = s.newestBackward()
	return ev, err == nil, err
}

// fewVersions is how many versions of a key a reverse scan steps over. A jump takes two seeks in every level.
const fewVersions = 16

// newestBackward reads the latest version of a key. The iterator must be at its oldest version. Most keys have few,
// so each is kept until the next step shows whether there are more; see ready.
func (s *scan) newestBackward() (ev statemachine.Event, err error) {
	prefix, mod := splitVersionKey(s.iter.Key())
	s.prefix = append(s.prefix[:0], prefix...)
	s.ready = false
	key := s.engine.ns.userKey(s.prefix)
	steps := uint64(fewVersions)
	if s.manyVersions {
		steps = 1
	}
	var kept statemachine.Revision // of the record in s.value
	for i := uint64(0); i < steps && !s.ready; i++ {
		record, err := s.iter.ValueAndErr()
		if err != nil {
			return ev, err
		}
		s.value = append(s.value[:0], record...)
		kept = mod
		valid := s.iter.Prev()
		if valid {
			prefix, mod = splitVersionKey(s.iter.Key())
		} else if err := s.iter.Error(); err != nil {
			return ev, err
		}
		s.ready = !valid || !bytes.Equal(prefix, s.prefix)
	}
	s.manyVersions = false
	if ev, err = decodeVersion(key, kept, s.value); err != nil {
		return ev, fmt.Errorf("key %s: %w", formattedKey(appendSuffix(s.prefix, kept)), err)
	}
	if s.ready {
		return ev, nil
	}
	passed := ev.Item.Version
	s.seek = appendSuffix(append(s.seek[:0], s.prefix...), newest)
	if !s.iter.SeekGE(s.seek) {
		return ev, cmp.Or(s.iter.Error(), errRecord)
	}
	ev, err = versionAt(s.iter, key)
	s.manyVersions = steps+ev.Item.Version > passed+fewVersions
	return ev, err
}
