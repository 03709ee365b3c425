package workers

import (
	"bytes"
	"context"
	"slices"
)

// An arrival is a delayed or resent message that has yet to enter its lane. A new message must not overtake one that
// is due, and only the tickets in dueDir show which keys have one. If other due jobs fill the memory, the scheduler
// reads past them for the arrivals. Otherwise every new message with a key would wait until those jobs have run.

func (t *ticket) isArrival() bool { return t.Outside && t.Lane != "" }

// nextArrival returns a time before which no arrival is due, except for those in memory.
func (s *scheduler) nextArrival() int64 { return max(s.due.next, s.arrivals.next) }

// needsArrivals reports whether an unread job depends on tickets that loadDue has no memory for.
func (s *scheduler) needsArrivals() bool {
	switch {
	case !s.loadedFull(), s.nextArrival() > min(s.unreadSince, s.clock.now()):
		return false
	case s.overQuota != nil, len(s.arriving) >= duePage:
		return false // Arrivals leave the memory only when they enter their lanes.
	default:
		return slices.ContainsFunc(s.unread, func(j *job) bool { return j.Lane != "" && !j.Outside })
	}
}

// loadArrivals loads the due arrivals among the next page of tickets. REQUIRES: the round has changed no ticket.
func (s *scheduler) loadArrivals(ctx context.Context) error {
	if !s.needsArrivals() {
		return nil
	}
	if bytes.Compare(s.arrivals.from, s.due.from) < 0 {
		s.arrivals.from = s.due.from
	}
	return s.loadPage(ctx, true)
}
