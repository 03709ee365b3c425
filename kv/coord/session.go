package coord

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/clock"
	"github.com/ledgerkv/ledgerkv/internal/fault"
	"github.com/ledgerkv/ledgerkv/internal/session"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// DefaultTTL is the TTL of a session that is given none.
const DefaultTTL = 15 * time.Second

// SessionOptions are the settings of a session. Zero values mean the defaults.
type SessionOptions struct {
	// TTL is for how long the session lives on when its owner is gone. Default DefaultTTL; at least
	// model.MinLeaseTTL.
	TTL time.Duration
}

// Session is a lease that is kept alive, and a Store whose writes happen exactly once: a write
// whose outcome is unknown is repeated until it is known, and the store carries it out once. Keys
// that are put with the session's lease (ID) are deleted when the session ends.
//
// Its methods may be called from any goroutine. Close it when done.
type Session struct {
	Store // for what only reads, and for leases
	id    model.LeaseID
	ttl   time.Duration

	// alive ends with the session.
	alive context.Context
	stop  context.CancelFunc
	done  chan struct{}

	mu sync.Mutex
	// until is when the session may have ended unless it is renewed, by the system's clock.
	until time.Duration
	// ended is why the session is over.
	ended error
	// closed is set by the first call of Close.
	closed bool
	// last is the sequence of the last write begun, open are those without an answer, and lowest is
	// the lowest of them, or last+1. moved is closed when lowest rises.
	last, lowest uint64
	open         map[uint64]struct{}
	moved        chan struct{}
	// numbers are those of places in queues that can be taken again. None above taken was ever used.
	numbers []uint64
	taken   uint64
}

// ErrLost: the session could not be renewed in time. Its lease has expired or will at any moment.
var ErrLost = errors.New("coord: the session could not be renewed within its TTL")

// NewSession begins a session. Errors are those of Store.Grant.
func NewSession(ctx context.Context, store Store, opts SessionOptions) (*Session, error) {
	if opts.TTL == 0 {
		opts.TTL = DefaultTTL
	}
	began := clock.System().Now()
	id, err := store.Grant(ctx, opts.TTL)
	for err == nil && clock.System().Now()-began > opts.TTL/2 { // it may be over soon
		began = clock.System().Now()
		err = store.KeepAlive(ctx, id)
	}
	if err != nil {
		return nil, err
	}
	s := &Session{Store: store, id: id, ttl: opts.TTL, until: began + opts.TTL, done: make(chan struct{}), lowest: 1, open: map[uint64]struct{}{}, moved: make(chan struct{})}
	s.alive, s.stop = context.WithCancel(context.Background())
	go s.keepAlive()
	return s, nil
}

// ID is the session's lease, for model.PutOptions.
func (s *Session) ID() model.LeaseID { return s.id }

// Done is closed when the session has ended, or may have because it could not be renewed. Whoever
// holds a lock by it has to stop then.
func (s *Session) Done() <-chan struct{} { return s.done }

// Err is why the session has ended: ErrLost, model.ErrLeaseNotFound, or a fault.Closed error after
// Close. It is nil while the session is alive. It looks at the time, so that it is right at once
// after the machine was suspended. A session that has ended once stays so.
func (s *Session) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended == nil && clock.System().Now() >= s.until {
		s.ended = ErrLost
		s.stop()
	}
	return s.ended
}

// keepAlive renews the session every third of its TTL.
func (s *Session) keepAlive() {
	defer close(s.done)
	defer s.stop()
	next := func() time.Duration { return s.until - s.ttl*2/3 - clock.System().Now() }
	for wait := next(); ; {
		timer := time.NewTimer(wait)
		select {
		case <-timer.C:
		case <-s.alive.Done():
			timer.Stop()
			return
		}
		began := clock.System().Now()
		attempt, cancel := context.WithTimeout(s.alive, min(s.ttl/3, s.until-began))
		err := s.Store.KeepAlive(attempt, s.id)
		cancel()
		if s.renewed(began, err) {
			return
		}
		if wait = next(); err != nil {
			wait = min(s.ttl/20, maxPause, s.until-clock.System().Now())
		}
	}
}

// renewed takes note of an attempt to renew the session, and says whether the session has ended.
func (s *Session) renewed(began time.Duration, err error) (ended bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.ended != nil:
	case err == nil:
		s.until = began + s.ttl
	case errors.Is(err, model.ErrLeaseNotFound):
		s.ended = err
	case clock.System().Now() >= s.until:
		s.ended = fmt.Errorf("%w: %w", ErrLost, err)
	}
	return s.ended != nil
}

// lostCloseTimeout is how long Close tries to revoke a lost session, whose store may well be
// unreachable.
const lostCloseTimeout = 5 * time.Second

// Close ends the session and revokes its lease, so that its keys are deleted. If that fails, they
// are deleted when the TTL has passed. The lease of a lost session (ErrLost) may still exist, so
// Close revokes that too, but waits at most 5 seconds for the store. Later calls do nothing.
func (s *Session) Close(ctx context.Context) error {
	s.mu.Lock()
	revoke := !s.closed && !errors.Is(s.ended, model.ErrLeaseNotFound)
	lost := s.ended != nil
	if s.closed = true; !lost {
		s.ended = fault.New(fault.Closed, "coord: the session was closed")
	}
	s.mu.Unlock()
	s.stop()
	<-s.done
	if !revoke {
		return nil
	}
	if lost {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, lostCloseTimeout)
		defer cancel()
	}
	err := repeat(ctx, func() error { return s.Store.Revoke(ctx, s.id) })
	if errors.Is(err, model.ErrLeaseNotFound) {
		return nil
	}
	return err
}

// PutWith sets key to value, once. Errors as those of Txn.
func (s *Session) PutWith(ctx context.Context, key, value []byte, opts model.PutOptions) (model.Revision, error) {
	return once(ctx, s, func(ctx context.Context) (model.Revision, error) { return s.Store.PutWith(ctx, key, value, opts) })
}

// Put is PutWith without options.
func (s *Session) Put(ctx context.Context, key, value []byte) (model.Revision, error) {
	return s.PutWith(ctx, key, value, model.PutOptions{})
}

// Txn carries a transaction out, once. If it has an operation that writes it may read
// model.MaxSessionReadBytes at most.
//
// Its outcome is unknown (ErrUncertain of packages kv and client) only if ctx or the session ended
// before the answer came, or if a node refused to propose the retry of an unanswered attempt.
func (s *Session) Txn(ctx context.Context, txn model.Txn) (model.TxnResult, error) {
	if txn.ReadOnly() {
		return s.Store.Txn(ctx, txn)
	}
	return once(ctx, s, func(ctx context.Context) (model.TxnResult, error) { return s.Store.Txn(ctx, txn) })
}

// once carries a write out, once.
func once[T any](ctx context.Context, s *Session, do func(context.Context) (T, error)) (result T, err error) {
	w, err := s.begin(ctx)
	if err != nil {
		return result, err
	}
	defer s.end(w.Sequence)
	return attempts(ctx, w, do)
}

// attempts makes attempts at a write of a session until its outcome is known, or ctx ends.
func attempts[T any](ctx context.Context, w session.Write, do func(context.Context) (T, error)) (result T, err error) {
	marked := session.With(ctx, w)
	var doubt error // of an earlier attempt, which may have been carried out
	for attempt := 0; ; attempt++ {
		result, err = do(marked)
		var invalid *model.InvalidError
		switch {
		case err == nil:
			return result, nil
		case errors.Is(err, errUncertain):
			doubt = err
		case doubt == nil:
			return result, err
		case refusesEveryAttempt(err):
			return result, err
		case errors.As(err, &invalid), errors.Is(err, model.ErrSessionEnded), errors.Is(err, fault.New(fault.Closed, "")):
			return result, fmt.Errorf("%w: %w", doubt, fault.Reason(err))
		}
		if pause(ctx, attempt) != nil {
			return result, fmt.Errorf("%w: %w", doubt, fault.Reason(err))
		}
	}
}

// refusesEveryAttempt reports whether err shows that no attempt of a session's write takes effect.
// The store checks leases and quotas after it has looked for an earlier attempt, and remembers the
// refusal. Size limits are the same on all nodes. Other refusals, such as that of an entry format,
// come before the write is proposed, and say nothing about other attempts.
func refusesEveryAttempt(err error) bool {
	return errors.Is(err, model.ErrLeaseNotFound) || errors.Is(err, model.ErrQuota) || errors.Is(err, model.ErrTooLarge)
}

// begin numbers a write. It waits while too many are under way.
func (s *Session) begin(ctx context.Context) (session.Write, error) {
	for {
		s.mu.Lock()
		if s.ended != nil {
			defer s.mu.Unlock()
			return session.Write{}, fmt.Errorf("%w: %w", model.ErrSessionEnded, s.ended)
		}
		if s.last+1-s.lowest < model.MaxSessionWrites {
			s.last++
			s.open[s.last] = struct{}{}
			w := session.Write{ID: uint64(s.id), Sequence: s.last, Acknowledged: s.lowest}
			s.mu.Unlock()
			return w, nil
		}
		moved := s.moved
		s.mu.Unlock()
		select {
		case <-moved:
		case <-s.done:
		case <-ctx.Done():
			return session.Write{}, ctx.Err()
		}
	}
}

// takeNumber gives a number that no place of the session has.
func (s *Session) takeNumber() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if last := len(s.numbers) - 1; last >= 0 {
		number := s.numbers[last]
		s.numbers = s.numbers[:last]
		return number
	}
	s.taken++
	return s.taken
}

// freeNumber lets the number of a place that is gone be taken again.
func (s *Session) freeNumber(number uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.numbers = append(s.numbers, number)
}

// end notes that nobody waits for a write any more.
func (s *Session) end(sequence uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, sequence)
	before := s.lowest
	for ; s.lowest <= s.last; s.lowest++ {
		if _, open := s.open[s.lowest]; open {
			break
		}
	}
	if s.lowest != before {
		close(s.moved)
		s.moved = make(chan struct{})
	}
}
