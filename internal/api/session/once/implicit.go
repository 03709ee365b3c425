package once

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/base/outcome"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// TTL is that of the lease of the implicit session in which transactions commit.
	TTL = 30 * time.Second
	// IdleTime is how long an implicit session stays open without a write. Opening one costs a commit,
	// but its lease has to be renewed, with a clock entry each time. It exceeds kvlimit.MaxReservationTTL,
	// because a reservation ends with its session.
	IdleTime = time.Minute
	// checkInterval is how often an implicit session is checked for idleness and renewal.
	checkInterval = 2 * time.Second
	// CloseTimeout limits how long Implicit.Close waits for the store.
	CloseTimeout = time.Second
)

type requestKey struct{}

// Request returns a context that asks for exactly-once execution of the transactions that are sent
// with it. The request passes through a wrapper that rebuilds the transaction; see also Mark.
func Request(ctx context.Context) context.Context { return context.WithValue(ctx, requestKey{}, true) }

// Requested reports whether ctx comes from Request, and its write is not yet part of a session.
func Requested(ctx context.Context) bool {
	return ctx.Value(requestKey{}) != nil && session.Of(ctx).ID == 0
}

// Store is the owner of an Implicit.
type Store interface {
	// GrantID creates a lease. It must not repeat an attempt whose outcome is unknown.
	GrantID(ctx context.Context, id model.LeaseID, ttl time.Duration) error
	// KeepAlive renews a lease.
	KeepAlive(ctx context.Context, id model.LeaseID) error
	// Revoke ends a lease.
	Revoke(ctx context.Context, id model.LeaseID) error
	// Txn executes a transaction, in the session that ctx names.
	Txn(ctx context.Context, txn model.Txn) (model.TxnResult, error)
}

// Implicit is a session that opens on demand, closes when it is idle and is replaced when it has
// expired. It holds one lease at a time, and has no goroutine while it holds none. It is safe for
// concurrent use.
type Implicit struct {
	store Store
	ttl   time.Duration
	// optional is set if the writes can do without the session. With impatient, they don't wait while it is full.
	optional, impatient bool
	// alive ends with Close, which waits for the goroutines in keepers.
	alive   context.Context
	stop    context.CancelFunc
	keepers sync.WaitGroup

	// turn is a lock whose waiters can give up. It is held while a lease is granted or revoked.
	turn chan struct{}
	// orphan is a lease that is not used and may still exist, or 0. It is guarded by turn.
	orphan model.LeaseID

	mu      sync.Mutex
	current *lease
	closed  bool
	// opening is set while openLater opens a session.
	opening bool
	// refused is when the user was last refused an optional session. It is zero once one has opened.
	refused time.Time
}

// lease is one of the successive sessions of an Implicit.
type lease struct {
	writes *Sequencer
	// users counts the writes in progress, and used is when one last ended. drained, if not nil, is
	// closed when the last one ends. All are guarded by Implicit.mu.
	users   int
	used    time.Time
	drained chan struct{}
}

// NewImplicit returns the implicit session of a store. It does not call the store.
func NewImplicit(store Store) *Implicit { return newImplicit(store, TTL) }

func newImplicit(store Store, ttl time.Duration) *Implicit {
	s := &Implicit{store: store, ttl: ttl, turn: make(chan struct{}, 1)}
	s.alive, s.stop = context.WithCancel(context.Background())
	return s
}

// Txn executes a transaction exactly once; see Resolve.
func (s *Implicit) Txn(ctx context.Context, txn model.Txn) (model.TxnResult, error) {
	return run(ctx, s, s.acquire, func(ctx context.Context) (model.TxnResult, error) { return s.store.Txn(ctx, txn) })
}

// run executes a write exactly once, in a new session if the current one has ended.
func run[T any](
	ctx context.Context, s *Implicit, acquire func(context.Context) (*lease, error),
	attempt func(context.Context) (T, error),
) (none T, _ error) {
	for {
		l, err := acquire(ctx)
		if err != nil {
			return none, err
		}
		result, err := send(ctx, s, l, attempt)
		if !errors.Is(err, model.ErrSessionEnded) {
			return result, err
		}
		s.forget(l)
		if errors.Is(err, ErrUncertain) { // A new session would not know the earlier attempt.
			return result, err
		}
	}
}

// send executes a write in a session that was acquired, and releases that.
func send[T any](
	ctx context.Context, s *Implicit, l *lease, attempt func(context.Context) (T, error),
) (none T, _ error) {
	defer s.release(l)
	w, err := s.begin(ctx, l)
	if err != nil {
		return none, err
	}
	defer l.writes.End(w)
	return Resolve(ctx, w, attempt)
}

// begin numbers a write in a session that was acquired.
func (s *Implicit) begin(ctx context.Context, l *lease) (session.Write, error) {
	if s.impatient {
		return l.writes.tryBegin()
	}
	return l.writes.Begin(ctx, nil)
}

// acquire returns the current session for one write, and opens one if there is none.
func (s *Implicit) acquire(ctx context.Context) (*lease, error) {
	if l, err := s.join(); l != nil || err != nil {
		return l, err
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	l, err := s.open(ctx)
	if err != nil && ctx.Err() != nil {
		// The next write may have no more time than this one, and would first have to revoke the orphan.
		s.openLater()
	}
	return l, err
}

// open is acquire, but stops opening the session when ctx ends.
func (s *Implicit) open(ctx context.Context) (*lease, error) {
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if l, err := s.join(); l != nil || err != nil {
		return l, err
	}
	id, err := s.grant(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.optional && refusesUser(err) {
		s.refused = time.Now()
	}
	if err != nil {
		return nil, GrantFailed("the lease of its session", err)
	}
	if s.closed {
		s.orphan = id
		return nil, ErrClosed
	}
	l := &lease{writes: NewSequencer(id), users: 1}
	s.current = l
	s.refused = time.Time{}
	s.keepers.Go(func() { s.keep(l) })
	return l, nil
}

// openLater opens a session in the background.
func (s *Implicit) openLater() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || s.opening {
		return
	}
	s.opening = true
	s.keepers.Go(func() {
		ctx, cancel := context.WithTimeout(s.alive, openTime)
		defer cancel()
		if l, err := s.open(ctx); err == nil { // If it fails, the next write tries again.
			s.release(l)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.opening = false
	})
}

// join is acquire without opening a session. It returns nil if there is none, and errNotOpen if it is too early to ask
// for one again.
func (s *Implicit) join() (*lease, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closed:
		return nil, ErrClosed
	case s.current != nil:
		s.current.users++
	case time.Since(s.refused) < refusalPause:
		return nil, errNotOpen
	}
	return s.current, nil
}

// release ends a write.
func (s *Implicit) release(l *lease) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l.used = time.Now()
	if l.users--; l.users == 0 && l.drained != nil {
		close(l.drained)
	}
}

// Reset makes the next write open a new session. The current one's lease is left to expire.
func (s *Implicit) Reset() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.current = nil
}

// forget notes that a session's lease does not exist any more.
func (s *Implicit) forget(l *lease) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current == l {
		s.current = nil
	}
}

// grant creates a lease, after revoking the orphan so that leases don't add up against a quota.
//
// It never uses a lease whose grant went unanswered. That request could arrive after the lease has
// been revoked, and create it again without its results. A late copy of a write would then be
// executed a second time. REQUIRES: the caller holds turn.
func (s *Implicit) grant(ctx context.Context) (model.LeaseID, error) {
	ctx = outcome.Resending(ctx)
	ctx = session.WithGrant(ctx, session.Grant{Essential: true, Optional: s.optional})
	for attempt := 0; ; attempt++ {
		err := s.revokeOrphan(ctx)
		if err == nil {
			id := NewLeaseID()
			if err = s.store.GrantID(ctx, id, s.ttl); err == nil {
				return id, nil
			}
			if errors.Is(err, ErrUncertain) {
				s.orphan = id
			}
		}
		if !errors.Is(err, ErrUncertain) || Pause(ctx, attempt) != nil {
			return 0, err
		}
	}
}

// NewLeaseID returns a random id. It has more than 32 bits and fewer than 64, as other programs may
// take an id for a number of seconds or for a signed number.
func NewLeaseID() model.LeaseID { return model.LeaseID(rand.Uint64N(1<<63-1<<32) + 1<<32) }

// revokeOrphan revokes the orphan, if there is one. REQUIRES: the caller holds turn.
func (s *Implicit) revokeOrphan(ctx context.Context) error {
	if s.orphan == 0 {
		return nil
	}
	ctx = outcome.Resending(ctx) // Otherwise a follower would open a session for this write, and wait for turn.
	if err := s.store.Revoke(ctx, s.orphan); err != nil && !errors.Is(err, model.ErrLeaseNotFound) {
		return err
	}
	s.orphan = 0
	return nil
}

// keep renews a session while it is used, and then revokes it.
func (s *Implicit) keep(l *lease) {
	ticker := time.NewTicker(checkInterval)
	defer ticker.Stop()
	for renewed := time.Now(); ; {
		select {
		case <-ticker.C:
		case <-s.alive.Done():
			return
		}
		if s.retireIfIdle(l) {
			return
		}
		if began := time.Now(); began.Sub(renewed) >= s.ttl/3 {
			ctx, cancel := context.WithTimeout(s.alive, TTL/6)
			ctx = outcome.Resending(ctx)
			if s.store.KeepAlive(ctx, l.writes.id) == nil { // If the lease is gone, the next write finds out.
				renewed = began
			}
			cancel()
		}
	}
}

// retireIfIdle revokes a session that was not used for IdleTime. It reports whether the
// session is over.
func (s *Implicit) retireIfIdle(l *lease) (over bool) {
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-s.alive.Done():
		return true
	}
	s.mu.Lock()
	replaced, idle := s.current != l, l.users == 0 && time.Since(l.used) >= IdleTime
	if idle && !replaced {
		s.current = nil
	}
	s.mu.Unlock()
	if idle && !replaced {
		s.orphan = l.writes.id
		ctx, cancel := context.WithTimeout(s.alive, checkInterval)
		defer cancel()
		_ = s.revokeOrphan(ctx) // If it fails, the next grant tries again, or the lease expires.
	}
	return idle || replaced
}

// Close refuses further writes with ErrClosed, waits for those in progress and revokes the lease.
// When ctx ends or CloseTimeout has passed, it leaves the lease to expire.
func (s *Implicit) Close(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, CloseTimeout)
	defer cancel()
	drained := make(chan struct{})
	s.mu.Lock()
	l := s.current
	s.current, s.closed = nil, true
	if l != nil && l.users > 0 {
		l.drained = drained
	} else {
		close(drained)
	}
	s.mu.Unlock()
	defer s.keepers.Wait()
	defer s.stop()

	select {
	case <-drained:
	case <-ctx.Done():
		return
	}
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return
	}
	if l != nil {
		s.orphan = l.writes.id
	}
	if ctx.Err() == nil {
		_ = s.revokeOrphan(ctx) // If it fails, the lease expires.
	}
}
