package pebble

import (
	"bytes"
	"cmp"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

const (
	// minGapSteps is how many records without a live key make a gap. A seek counts as seekSteps.
	minGapSteps, seekSteps = 64, 8
	// A range is searched for gaps after a scan of it has passed slowScanSteps records, and
	// minGapSteps for each key that it returned.
	slowScanSteps = 2 * minGapSteps
	// That search passes at most maxSearchKeys more live keys than the scan has returned.
	maxSearchKeys = 4096
	// A range is also searched after a commit has deleted largeDelete keys in it.
	largeDelete = 256
	// maxSuspects limits the ranges that wait for a search. Further ones are dropped.
	maxSuspects = 16
	// maxSearchPuts limits the keys that a search lists in gapSearch.puts.
	maxSearchPuts = 4096
)

// suspect is a range that may have gaps. Its search ends after it has passed liveKeys live keys.
type suspect struct {
	keyRange
	liveKeys int
}

// gapSearch has the keys that are put into a range while it is searched.
type gapSearch struct {
	keyRange
	// Beyond maxSearchPuts, the last element grows to include the further keys.
	puts []keyRange
}

func (s *gapSearch) notePut(key []byte) {
	if !s.has(key) {
		return
	}
	if len(s.puts) < maxSearchPuts {
		s.puts = append(s.puts, only(key))
		return
	}
	switch last := &s.puts[maxSearchPuts-1]; {
	case last.endsBy(key):
		last.to = successor(key)
	case !last.has(key):
		last.from = only(key).from
	}
}

// queueGapSearch queues a range for searchLoop to search for gaps. The range's memory must not change.
func (e *Engine) queueGapSearch(s suspect) {
	select {
	case e.gaps.suspects <- s:
		notify(e.store.search)
	default:
	}
}

// searchLoop preloads the cache and searches for gaps. Any reader can keep it busy, so the sweeper must
// not wait for it. Reads work without it, and a failure of the store is reported by every other call.
func (s *Store) searchLoop() {
	for {
		select {
		case <-s.search:
		case <-s.health.closing:
			return
		}
		for _, e := range s.open() {
			_ = e.preload()
			_ = e.warm()
			if searched, _ := e.searchGaps(); searched {
				notify(s.search)
			}
		}
	}
}

// searchGaps searches the next suspect range, and reports whether there was one. Only one goroutine
// may call it.
func (e *Engine) searchGaps() (searched bool, err error) {
	x := &e.gaps
	var r suspect
	select {
	case r = <-x.suspects:
	default:
		return false, nil
	}
	e.creating.Lock()
	v, err := e.view(statemachine.Latest)
	if err == nil {
		x.search = &gapSearch{keyRange: r.keyRange}
	}
	parts := x.around(nil, r.keyRange, newest)
	e.creating.Unlock()
	if err != nil {
		return true, err
	}
	var found gaps
	for i := 0; i < len(parts) && r.liveKeys > 0 && err == nil; i++ {
		err = v.findGaps(&found, parts[i], &r)
	}
	err = cmp.Or(err, v.close())

	e.creating.Lock()
	defer e.creating.Unlock()
	for _, put := range x.search.puts {
		found.cut(put)
	}
	x.search = nil
	// At revision 0, a restore may be writing keys.
	if err == nil && len(found.sorted) > 0 && v.revision > 0 {
		x.add(found)
	}
	return true, err
}

// findGaps adds the gaps of a part of a suspect range. The part is between the known gaps. It subtracts
// the live keys that it passes from whole.liveKeys.
func (v *view) findGaps(found *gaps, part keyRange, whole *suspect) error {
	if err := v.enter(); err != nil {
		return err
	}
	defer v.leave()
	// The scan includes the open batch, whose earlier puts the search has not been told about.
	s := v.engine.scan(v.scope, statemachine.RangeOptions{}, newest)
	s.parts = []keyRange{part}
	s.bare, s.measured = true, true
	var err error
	from := append([]byte{}, part.from...) // not nil: it becomes the end of another range
	// A run of deletes next to a known gap extends that, however short it is. Otherwise each key that is
	// put into a gap and deleted again would cost all later scans a seek.
	afterGap, beforeGap := !bytes.Equal(part.from, whole.from), !bytes.Equal(part.to, whole.to)
	passed := 0
	for more := true; more && whole.liveKeys > 0 && v.usable() == nil; {
		var item statemachine.Item
		if item, more, err = s.next(); err != nil {
			break
		}
		// No open view is older than the deletes that were swept, so the others determine since.
		x := gap{keyRange: keyRange{from, part.to}, since: s.lastDelete, steps: s.steps() - passed}
		if more {
			live := only(item.Key)
			x.to, from = live.from, live.to
			whole.liveKeys--
		}
		extends := afterGap || (beforeGap && !more)
		if (x.steps >= minGapSteps || extends) && !x.empty() {
			found.push(x)
			found.limit()
		}
		passed = s.steps()
		if s.ahead { // Pebble's last move has led beyond this key, so its steps may belong to the next gap.
			passed -= s.lastMove
		}
		afterGap = false
		s.lastDelete = 0
	}
	return v.engine.store.health.check(cmp.Or(err, s.closeIterator()))
}
