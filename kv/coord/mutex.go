package coord

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Token is a fencing token: the revision at which its holder got in line. Whoever holds a lock
// later has a higher one. Give it to what the lock protects, which refuses what comes with a lower
// token than it has seen.
type Token = model.Revision

// Mutex is a lock that one holder has at a time, among all who use a mutex of the same name on the
// same store. It is given in the order in which it was asked for, and goes on to the next when the
// holder's session ends. A Mutex can be locked once at a time.
type Mutex struct {
	queue queue

	mu sync.Mutex
	// taken: the mutex is locked, or a call is about to lock it. held has no key while it is not
	// locked.
	taken bool
	held  place
}

// take makes sure that one call at a time locks the mutex, and none while it is locked.
func (m *Mutex) take() (free bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	free = !m.taken
	m.taken = true
	return free
}

// set notes the place by which the mutex is locked; one without a key is none.
func (m *Mutex) set(p place) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.taken, m.held = p.key != nil, p
}

// ErrNotLocked: the mutex is not locked.
var ErrNotLocked = errors.New("coord: the mutex is not locked")

// NewMutex returns the mutex of a name. Each waiter has a key that consists of the name, a slash and
// its session's id. Other keys with that prefix, such as those of a mutex "name/7", don't affect it.
func NewMutex(s *Session, name string) *Mutex { return &Mutex{queue: newQueue(s, name)} }

// Lock waits for the lock, and gives its token. It fails with ctx's error, with
// model.ErrSessionEnded, or with the store's. On an embedded store that includes kv.ErrBehind when
// the replica falls behind, because the waiter would not see the lock being released.
func (m *Mutex) Lock(ctx context.Context) (Token, error) {
	if !m.take() {
		return 0, fmt.Errorf("coord: this value has locked mutex %q already, or waits for it", m.queue.prefix)
	}
	p, err := m.queue.enter(ctx, nil)
	m.set(p)
	return p.created, err
}

// TryLock is Lock without waiting: locked is false if another has the lock.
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

// Unlock gives the lock to the next. It fails with ErrNotLocked, or the store's error; then the
// mutex may still be locked, and Unlock may be called again. When the session ends the lock goes on
// anyway.
func (m *Mutex) Unlock(ctx context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.held.key == nil {
		return ErrNotLocked
	}
	err := m.queue.leave(ctx, m.held)
	if err == nil {
		m.taken, m.held = false, place{}
	}
	return err
}

// Held is a comparison that holds while the mutex is locked with the token that Lock gave last. In
// a transaction on the same store it makes sure that nothing is written without the lock.
func (m *Mutex) Held() (model.Compare, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.held.key == nil {
		return model.Compare{}, ErrNotLocked
	}
	return m.held.held(), nil
}
