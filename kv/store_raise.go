package kv

import (
	"context"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/backup/revisions"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
)

// RaiseRevision advances the store's revision and returns the new revision. The new revision is no
// lower than minimum, and no lower than the current Unix time in microseconds.
//
// RaiseRevision keeps revisions from going backwards when a new store replaces an old one. The
// fencing tokens of locks rely on increasing revisions (docs/guides/coordination.md). If you copy data
// into a replacement store with your own code, call RaiseRevision before you copy.
//
// The call changes no key. All earlier revisions are compacted, so running watches end with
// ErrCompacted. Every lease is renewed. After ErrUncertain the call can be repeated.
//
// RaiseRevision returns an *InvalidError if minimum is above 8.9e15.
func (s *Store) RaiseRevision(ctx context.Context, minimum Revision) (_ Revision, err error) {
	var c call
	effects := s.beginChange(ctx, &c, rpc.VerbRaiseRevision)
	defer s.end(&c, nil, &err)
	floor, err := revisions.Floor(time.Now(), time.Time{}, 0, minimum)
	if err != nil {
		return 0, err
	}
	result, err := s.propose(ctx, &c, kvmachine.AppendRaise(nil, floor))
	if effects.Note(Revision(result.Value), err) {
		effects.What = fmt.Sprintf("to at least %d", floor)
	}
	return Revision(result.Value), err
}
