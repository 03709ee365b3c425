package keyset

import "github.com/ledgerkv/ledgerkv/statemachine"

// Run is the part of a range that lies in some neighboring pages. All have changed since a revision, or none has.
type Run struct {
	Changed bool
	// Keys is how many keys it has now.
	Keys int
	// End is where the rest of the range begins, or nil if there is no rest.
	End []byte
}

// FirstRun returns the run of at most maxPages with which [from, to) begins. REQUIRES: the range is not empty.
func (s *Set[V]) FirstRun(from, to []byte, revision statemachine.Revision, maxPages int) Run {
	last := s.last
	inLast := last.len()
	if to != nil {
		last = s.pageOf(to)
		inLast, _ = last.search(to)
	}
	p := s.pageOf(from)
	before, _ := p.search(from)
	run := Run{Changed: p.since > revision, Keys: -before}
	for pages := 1; p != last; pages++ {
		run.Keys += p.len()
		p = p.next
		if pages == maxPages || (p.since > revision) != run.Changed {
			run.End = p.low
			return run
		}
	}
	run.Keys += inLast
	return run
}
