package once

import (
	"context"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Sequencer numbers the writes of one session. It is safe for concurrent use.
type Sequencer struct {
	id model.LeaseID

	mu sync.Mutex
	// last is the sequence of the newest write, and open has those that have not ended. lowest is the
	// lowest of them, or last+1.
	last, lowest uint64
	open         map[uint64]struct{}
	// moved is closed when lowest rises. It is nil while no write waits for that.
	moved chan struct{}
}

// NewSequencer returns the sequencer of a new session.
func NewSequencer(id model.LeaseID) *Sequencer {
	return &Sequencer{id: id, lowest: 1, open: map[uint64]struct{}{}}
}

// Begin numbers a write, for which the caller must call End. It waits while the store could not
// remember another result (model.MaxSessionWrites). That wait fails with ctx's error, or with
// model.ErrSessionEnded when ended is closed.
func (s *Sequencer) Begin(ctx context.Context, ended <-chan struct{}) (session.Write, error) {
	for {
		s.mu.Lock()
		if s.last+1-s.lowest < model.MaxSessionWrites {
			s.last++
			s.open[s.last] = struct{}{}
			w := session.Write{ID: uint64(s.id), Sequence: s.last, Acknowledged: s.lowest}
			s.mu.Unlock()
			return w, nil
		}
		if s.moved == nil {
			s.moved = make(chan struct{})
		}
		moved := s.moved
		s.mu.Unlock()
		select {
		case <-moved:
		case <-ended:
			return session.Write{}, model.ErrSessionEnded
		case <-ctx.Done():
			return session.Write{}, ctx.Err()
		}
	}
}

// End notes that a write will not be sent again, so that the store may forget its result.
func (s *Sequencer) End(w session.Write) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, w.Sequence)
	before := s.lowest
	for ; s.lowest <= s.last; s.lowest++ {
		if _, open := s.open[s.lowest]; open {
			break
		}
	}
	if s.lowest != before && s.moved != nil {
		close(s.moved)
		s.moved = nil
	}
}
