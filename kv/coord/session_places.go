package coord

import (
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
)

// A session reports its places in queues with each renewal, so that a node can show an operator how
// long a lock has been held, even after a restart or a change of the leader.

// noteJoined records a new place, and returns it.
func (s *Session) noteJoined(p place) place {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.places == nil {
		s.places = map[Token]session.Place{}
	}
	if len(s.places) < session.MaxPlaces {
		s.places[p.created] = session.Place{Token: uint64(p.created), Requested: clock.System().Now()}
	}
	return p
}

// noteFirst records that a place is the first of its queue.
func (s *Session) noteFirst(token Token) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p, ok := s.places[token]; ok && !p.Held {
		p.Acquired, p.Held = clock.System().Now(), true
		s.places[token] = p
	}
}

func (s *Session) noteLeft(token Token) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.places, token)
}

func (s *Session) currentPlaces() []session.Place {
	s.mu.Lock()
	defer s.mu.Unlock()
	var places []session.Place
	now := clock.System().Now()
	for _, p := range s.places {
		p.Requested, p.Acquired = now-p.Requested, now-p.Acquired
		places = append(places, p)
	}
	return places
}
