package once

import (
	"context"
	"errors"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Sequencer numbers the writes of one session. It is safe for concurrent use.
type Sequencer struct {
	id model.LeaseID
	// window has an element for each write from lowest on, because the store keeps a result for each of them.
	window chan struct{}

	mu sync.Mutex
	// last is the sequence of the newest write, and open has those that have not ended. lowest is the
	// lowest of them, or last+1.
	last, lowest uint64
	open         map[uint64]struct{}
}

// NewSequencer returns the sequencer of a new session.
func NewSequencer(id model.LeaseID) *Sequencer {
	return &Sequencer{
		id: id, window: make(chan struct{}, kvlimit.MaxSessionWrites), lowest: 1, open: map[uint64]struct{}{},
	}
}

// Begin numbers a write, for which the caller must call End. It waits while the store could not
// remember another result (kvlimit.MaxSessionWrites). That wait fails with ctx's error, or with
// model.ErrSessionEnded when ended is closed.
func (s *Sequencer) Begin(ctx context.Context, ended <-chan struct{}) (session.Write, error) {
	if w, err := s.tryBegin(); err == nil {
		return w, nil
	}
	select {
	case s.window <- struct{}{}:
		return s.next(), nil
	case <-ended:
		return session.Write{}, model.ErrSessionEnded
	case <-ctx.Done():
		return session.Write{}, ctx.Err()
	}
}

var errFull = errors.New("the session has too many writes in flight")

// tryBegin is Begin, but fails instead of waiting.
func (s *Sequencer) tryBegin() (session.Write, error) {
	select {
	case s.window <- struct{}{}:
		return s.next(), nil
	default:
		return session.Write{}, errFull
	}
}

// next numbers a write that has entered the window.
func (s *Sequencer) next() session.Write {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last++
	s.open[s.last] = struct{}{}
	return session.Write{ID: uint64(s.id), Sequence: s.last, Acknowledged: s.lowest}
}

// End notes that a write will not be sent again, so that the store may forget its result.
func (s *Sequencer) End(w session.Write) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, w.Sequence)
	for ; s.lowest <= s.last; s.lowest++ {
		if _, open := s.open[s.lowest]; open {
			break
		}
		<-s.window
	}
}
