package coord

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/api/backup/revisions"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope/turns"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// seenRevisions bounds the revisions on which a session relies: those of its writes, and those at
// which it got a lock. It is guarded by Session.mu.
type seenRevisions struct {
	first, last model.Revision
	// checked is the floor of the newest gap that lost none of them.
	checked model.Revision
}

// lost reports whether one of the revisions may lie in a gap that was not reported before.
func (r *seenRevisions) lost(gaps revisions.Gaps) bool {
	for _, gap := range gaps {
		if gap.Floor <= r.checked {
			continue
		}
		if gap.Overlaps(r.first, r.last) {
			return true
		}
		r.checked = gap.Floor
	}
	return false
}

// relyOn notes a revision whose loss must end the session. It ignores 0.
func (s *Session) relyOn(revision model.Revision) {
	if revision == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seen.first, s.seen.last = min(cmp.Or(s.seen.first, revision), revision), max(s.seen.last, revision)
}

// commit executes a transaction that writes on the store, and relies on its revision.
func (s *Session) commit(ctx context.Context, txn model.Txn) (model.TxnResult, error) {
	if w := session.Of(ctx); w.ID != 0 {
		txn = once.Mark(txn, w)
	}
	// A wrapper may send two copies at once, of which one could be deferred while the other commits.
	if !txscope.IsUnwrapped(s.Store) {
		turns.Take(ctx)
	}
	r, err := s.Store.Txn(ctx, txn)
	s.relyOn(r.Revision)
	return r, s.endIfRefused(ctx, err)
}

// checkRestored checks now, instead of at the next renewal, whether the store has lost a write of
// the session. If so it ends the session, and returns model.ErrSessionEnded.
func (s *Session) checkRestored(ctx context.Context) error {
	var gaps revisions.Gaps
	if err := s.KeepAlive(revisions.WithReport(ctx, &gaps), s.id); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.seen.lost(gaps) {
		return nil
	}
	if s.ended == nil {
		s.ended = restoredError{}
		s.stop()
	}
	return fmt.Errorf("%w: %w", model.ErrSessionEnded, s.ended)
}

func refusesSequence(err error) bool {
	invalid, ok := errors.AsType[*model.InvalidError](err)
	return ok && invalid.Field == "session" && !errors.Is(err, model.ErrSessionEnded)
}

// refusesAllWrites reports whether the store refuses even a renewal with a new sequence.
func (s *Session) refusesAllWrites(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, s.ttl/3)
	defer cancel()
	w, err := s.begin(ctx)
	if err != nil {
		return false
	}
	defer s.writes.End(w)
	return refusesSequence(s.Store.KeepAlive(session.With(ctx, w), s.id))
}

// endIfRefused returns the error of a write, and ends the session if it can't write any more. That happens
// after a restore from a file, which has the session's lease but not its results.
func (s *Session) endIfRefused(ctx context.Context, err error) error {
	if !refusesSequence(err) || !s.refusesAllWrites(ctx) {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended == nil {
		s.ended = restoredError{}
		s.stop()
	}
	return fmt.Errorf("%w: %w: %w", model.ErrSessionEnded, s.ended, err)
}

// restoredError ends a session that has lost writes in a restore.
type restoredError struct{}

// Error describes why the session has ended.
func (restoredError) Error() string {
	return "coord: the store was restored to a state without the session's last writes, so its locks are lost"
}

// Unwrap returns ErrLost and model.ErrRestored.
func (restoredError) Unwrap() []error { return []error{ErrLost, model.ErrRestored} }
