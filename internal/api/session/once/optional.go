package once

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/outcome"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// This file has the rules for a plain write. Its caller has not asked for a session, so the write must not fail or
// change because of one.

const (
	// openTime allows for opening a session, which takes one or two commits.
	openTime = 10 * time.Second
	// refusalPause is the time between two requests for a session that the user was refused.
	refusalPause = 10 * time.Second
)

var errNotOpen = errors.New("the session is not open yet")

// Carries reports whether a transaction means the same in a session. A reservation belongs to its session, and a
// session keeps no items of a range.
func Carries(txn *model.Txn) bool { return txn.Reservation.ID == 0 && !returnsRange(txn) }

func returnsRange(txn *model.Txn) bool {
	returns := func(op model.Op) bool {
		return (op.Kind == model.OpRange && !op.Range.CountOnly) || (op.Kind == model.OpTxn && returnsRange(op.Txn))
	}
	return slices.ContainsFunc(txn.Success, returns) || slices.ContainsFunc(txn.Failure, returns)
}

// Do executes a plain write exactly once; see Resolve. If there is no session for the write, or the session can't keep
// it, Do makes one attempt without a session instead.
func Do[T any](ctx context.Context, set *Set, attempt func(context.Context) (T, error)) (T, error) {
	s, acquire := set.choose(ctx)
	hadSession := false
	result, err := run(ctx, s, acquire, func(ctx context.Context) (T, error) {
		result, err := attempt(ctx)
		hadSession = !errors.Is(err, model.ErrSessionEnded)
		return result, err
	})
	switch {
	case err == nil, errors.Is(err, ErrUncertain), ctx.Err() != nil:
		return result, err
	case hadSession && errors.Is(err, model.ErrTooLarge) && RefusesEveryAttempt(err):
		// A session takes room in the entry, and keeps at most 64 KiB of results. None of its attempts takes effect.
		return attempt(ctx)
	case !hadSession && (s.impatient || refusesLease(err)):
		// No attempt can have taken effect, and the write may need less than a lease.
		return attempt(ctx)
	}
	return result, err
}

// choose returns the session for a plain write, and how to acquire it. If the set has one, the session outlasts ctx's
// deadline even if it can't be renewed, so that a caller who is cut off meanwhile still learns the outcome.
func (set *Set) choose(ctx context.Context) (s *Implicit, acquire func(context.Context) (*lease, error)) {
	deadline, _ := outcome.Deadline(ctx)
	left := time.Until(deadline)
	for _, s = range set.optional {
		// A lease is renewed after a third of its TTL, so more than half of it is always left.
		if left <= s.ttl/2 {
			break
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if wasRefused := !s.refused.IsZero(); wasRefused || (s.impatient && left <= openTime) {
		return s, s.joinOrOpenLater
	}
	return s, s.acquire
}

// joinOrOpenLater is acquire without waiting. If there is no session, it fails, and opens one for later writes.
func (s *Implicit) joinOrOpenLater(context.Context) (*lease, error) {
	if l, err := s.join(); l != nil || err != nil {
		return l, err
	}
	s.openLater()
	return nil, errNotOpen
}

// refusesLease reports whether a session is missing for a reason that may not apply to a write. After an outage or
// Close, a write without a session would only risk an unknown outcome.
func refusesLease(err error) bool {
	return err == errNotOpen || refusesUser(err) || isInvalid(err) ||
		errors.Is(err, model.ErrUnsupported) || errors.Is(err, fault.New(fault.DiskFull, ""))
}

// refusesUser reports whether a grant has failed because of the user's rights or quota, as the next one probably will.
func refusesUser(err error) bool {
	if errors.Is(err, model.ErrNoGroup) || exceedsNodeLimit(err) {
		return false
	}
	return errors.Is(err, model.ErrQuota) || errors.Is(err, fault.ErrPermanent)
}

// FreeLeases ends the sessions of plain writes, to make room in the user's quota for a lease that the user has asked
// for. It reports whether it has revoked a lease. Writes in progress continue without a session.
func (set *Set) FreeLeases(ctx context.Context) (freed bool) {
	for _, s := range set.optional {
		freed = s.freeLease(ctx) || freed
	}
	return freed
}

func (s *Implicit) freeLease(ctx context.Context) bool {
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return false
	}
	s.mu.Lock()
	if s.current != nil {
		s.orphan = s.current.writes.id
		s.current = nil
	}
	s.refused = time.Now() // Otherwise the next write would take the room again.
	s.mu.Unlock()
	return s.orphan != 0 && s.revokeOrphan(ctx) == nil
}
