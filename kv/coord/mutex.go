package coord

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Token is a fencing token, a number that is higher for each new holder of a lock or winner of an
// election. Its value is the revision at which the holder joined the queue of waiters.
type Token = model.Revision

// Mutex is a distributed lock, shared by all mutexes with the same name on the same store. Waiters
// acquire the lock in the order in which the store applies their requests. The lock is released
// when the holder's session ends. A Mutex is not reentrant: Lock fails if this Mutex value already
// holds the lock or is waiting for it.
type Mutex struct {
	queue queue

	mu sync.Mutex
	// taken is set while the mutex is locked, or a call is about to lock it. held has no key while
	// it is not locked.
	taken bool
	held  place
}

// take claims the mutex for one locking call. It reports false if the mutex is locked, or another
// call has claimed it.
func (m *Mutex) take() (free bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	free = !m.taken
	m.taken = true
	return free
}

// set records the place that holds the lock. A place without a key means that it is unlocked.
func (m *Mutex) set(p place) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.taken, m.held = p.key != nil, p
}

// ErrNotLocked means that the mutex is not locked.
var ErrNotLocked = errors.New("coord: the mutex is not locked")

// NewMutex returns the mutex with the given name. Each waiter has a key in the store. The key
// consists of the mutex's name, a slash, the waiter's session ID, a hyphen and a number. Mutexes
// with nested names, such as "jobs" and "jobs/7", are independent.
func NewMutex(s *Session, name string) *Mutex { return &Mutex{queue: newQueue(s, name)} }

// Lock waits for the lock and returns its fencing token. The wait can fail with ctx's error, with
// model.ErrSessionEnded, or with an error from the store. On an embedded store, Lock fails with
// kv.ErrBehind when the replica falls behind, because the waiter would not see the lock being
// released.
func (m *Mutex) Lock(ctx context.Context) (Token, error) {
	if !m.take() {
		return 0, fmt.Errorf("coord: this Mutex already holds or is waiting for the lock %.256q", m.queue.prefix)
	}
	p, err := m.queue.enter(ctx, nil)
	m.set(p)
	return p.created, err
}

// TryLock is like Lock, but does not wait. The result "locked" is false if the lock is already
// held, or if another caller is waiting for it.
func (m *Mutex) TryLock(ctx context.Context) (token Token, locked bool, err error) {
	if !m.take() {
		return 0, false, nil
	}
	p, err := m.queue.join(ctx, nil)
	if err != nil {
		m.set(place{})
		return 0, false, err
	}
	at, err := m.queue.position(ctx, p, p.created)
	if err == nil && at.Queued && at.Ahead == nil {
		m.set(p)
		return p.created, true, nil
	}
	m.queue.abandon(p)
	m.set(place{})
	return 0, false, err
}

// Unlock releases the lock, even if ctx has ended, so it is safe to defer. It returns ErrNotLocked if the mutex is not
// locked. If ctx ends or the store is unavailable, Unlock tries for another second. It then returns nil, and the
// release completes in the background, or when the session's lease ends.
//
// Unlock fails if the store is closed or refuses the release, or if the session has ended and the attempt has failed.
// The Mutex then stays locked, and Unlock can be called again.
func (m *Mutex) Unlock(ctx context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.held.key == nil {
		return ErrNotLocked
	}
	err := m.queue.leave(ctx, m.held)
	if err != nil && !fault.IsPermanent(err) {
		select {
		case left := <-m.queue.leaveLater(m.held):
			if left {
				err = nil
			}
		case <-time.After(once.CloseTimeout):
			err = nil
		}
	}
	// An error must leave the Mutex locked. Otherwise another goroutine could lock it before the caller repeats
	// Unlock, which would then release that goroutine's lock.
	if err == nil {
		m.taken, m.held = false, place{}
	}
	return err
}

// AwaitLoss blocks while the lock is held, and returns why it no longer is: the session has ended, the lock's key
// was deleted (as Unlock does) or overwritten, or the store has not confirmed the key for the session's TTL. The
// next holder does not wait for that, so still use the fencing token. AwaitLoss returns the cause of ctx if that
// ends first, and ErrNotLocked if the mutex is not locked.
func (m *Mutex) AwaitLoss(ctx context.Context) error {
	m.mu.Lock()
	held := m.held
	m.mu.Unlock()
	if held.key == nil {
		return ErrNotLocked
	}
	ctx, lose := context.WithCancelCause(ctx)
	defer lose(nil)
	s := m.queue.session
	defer context.AfterFunc(s.alive, func() { lose(s.Err()) })()
	m.queue.monitor(ctx, held, clock.System().Now()+s.ttl, lose)
	return context.Cause(ctx)
}

// Held returns a comparison that makes a transaction conditional on holding the lock. Acquiring the
// lock creates a key in the store, and the comparison is true until that key is deleted. Add the
// comparison to a transaction on the same store, so that nothing is written without the lock. The
// comparison stays true if another client overwrites the key. Held returns ErrNotLocked if the
// mutex is not locked.
func (m *Mutex) Held() (model.Compare, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.held.key == nil {
		return model.Compare{}, ErrNotLocked
	}
	return m.held.held(), nil
}
