package pebble

import (
	"bytes"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// scanMerge is the part of a scan that merges the held keys of its current part with Pebble's.
type scanMerge struct {
	// held are the held keys that remain, in the scan's order. heldBuffer is their memory.
	held, heldBuffer []heldKey
	// most is how many keys the last part could take.
	most int
	// heldSteps counts the held keys that the scan has passed, and the steps of its earlier iterators.
	heldSteps int
	// stored is Pebble's next key if hasStored is set. Both are valid only while ahead is set.
	stored           statemachine.Event
	hasStored, ahead bool
	// bare is set if the caller needs only the keys, which saves reading the held records.
	bare bool
	// points reads the held records.
	points pointReader
}

// takeHeld collects the next held keys, and returns the part of the range that has them. Pebble's iterator then stays
// near them, however many deleted records lie beyond.
func (s *scan) takeHeld() keyRange {
	s.most = min(max(2*s.most, firstHeldKeys), maxHeldKeys)
	part := s.rest
	held, next := s.engine.held.collect(s.heldBuffer[:0], heldVersions, part, s.reverse, atRevision(newest), s.most)
	s.held, s.heldBuffer, s.ahead = held, held, false
	s.prefetch()
	switch {
	case next == nil:
	case s.reverse:
		part.from = successor(next)
	default:
		part.to = next
	}
	s.rest = s.rest.after(part, s.reverse)
	return part
}

// prefetch loads the cached versions of the next held keys into the CPU cache.
func (s *scan) prefetch() {
	if s.bare || len(s.held) < 2 {
		return
	}
	var keys [prefetchKeys][]byte
	n := min(len(s.held), prefetchKeys)
	for i := range n {
		keys[i] = s.held[i].key
	}
	s.engine.store.cache.prefetch(s.scope, keys[:n], nil)
}

// next returns the next version, which is valid until the following call. ok is false after the last.
func (s *scan) next() (ev statemachine.Event, ok bool, err error) {
	for {
		ev, ok, err = s.nextVersion()
		if ok || err != nil || s.rest.empty() {
			return ev, ok, err
		}
		if err := s.beginPart(); err != nil {
			return ev, false, err
		}
	}
}

// lookAhead reads Pebble's next key.
func (s *scan) lookAhead() (err error) {
	if s.reverse {
		s.stored, s.hasStored, err = s.backward()
	} else {
		s.stored, s.hasStored, err = s.forward()
	}
	return err
}

// nextVersion returns the latest version of the part's next key, which may be a delete. A held version is newer than
// any that Pebble has.
func (s *scan) nextVersion() (ev statemachine.Event, ok bool, err error) {
	if !s.ahead {
		if err := s.lookAhead(); err != nil {
			return ev, false, err
		}
	}
	order := -1 // of Pebble's key, relative to the held one
	switch {
	case len(s.held) == 0:
	case !s.hasStored:
		order = 1
	case s.reverse:
		order = bytes.Compare(s.held[0].key, s.stored.Item.Key)
	default:
		order = bytes.Compare(s.stored.Item.Key, s.held[0].key)
	}
	s.ahead = order > 0
	if order < 0 {
		return s.stored, s.hasStored, nil
	}
	next := s.held[0]
	s.held = s.held[1:]
	s.heldSteps++
	if next.flags.deleted() {
		s.heldSteps++ // A fold may turn it into two records.
	}
	if (len(s.heldBuffer)-len(s.held))%prefetchKeys == 0 {
		s.prefetch()
	}
	if s.bare || next.flags.deleted() {
		ev.Item.Key, ev.Item.Mod, ev.Deleted = next.key, next.rev, next.flags.deleted()
		return ev, true, nil
	}
	ev, err = s.points.readHeld(next)
	return ev, err == nil, err
}
