package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/clock"
	"github.com/ledgerkv/ledgerkv/internal/fault"
)

// ErrStale means that a mirror may be out of date. Every error from [Mirror.Stale] wraps it.
var ErrStale = errors.New("mirror: stale")

// Stale checks whether the mirror lags behind the store by more than Options.StaleAfter. It returns
// nil if the newest snapshot is known to include every write that completed longer ago than that.
// Otherwise, or if the mirror has stopped, it returns an error that wraps ErrStale and describes
// the mirror's state. Stale does not block, so it suits a readiness check.
func (m *Mirror[K, V]) Stale() error {
	if m.life.Err() != nil {
		return fmt.Errorf("%w: stopped: %w", ErrStale, context.Cause(m.life))
	}
	loaded := m.current.Load().tree != nil
	h := &m.health
	h.mu.Lock()
	defer h.mu.Unlock()
	state := "the keys are not loaded yet"
	if loaded {
		age := now() - h.confirmed
		if age <= m.opts.StaleAfter {
			return nil
		}
		state = fmt.Sprintf("last known to be current %v ago", age.Round(time.Millisecond))
	}
	if reason := cmp.Or(h.interrupted, h.unconfirmed); reason != nil {
		return fmt.Errorf("%w: %s: %w", ErrStale, state, reason)
	}
	return fmt.Errorf("%w: %s", ErrStale, state)
}

// checkFreshness syncs the mirror periodically. A silent watch proves nothing, because the replica
// that serves it may be partitioned from the others.
func (m *Mirror[K, V]) checkFreshness() {
	for sleep(m.life, m.opts.StaleAfter/3) {
		// With this timeout, the reason is known before the mirror counts as stale.
		ctx, cancel := context.WithTimeout(m.life, m.opts.StaleAfter/2)
		_, err := m.Sync(ctx)
		cancel()
		if fault.IsPermanent(err) {
			m.stop(err)
		}
		m.health.setUnconfirmed(err)
	}
}

// now reads a clock that also runs while the machine is suspended.
func now() time.Duration { return clock.System().Now() }

// health tracks a mirror's freshness.
type health struct {
	mu sync.Mutex
	// confirmed is the latest time for which the mirror is known to include all of the store's changes.
	confirmed time.Duration
	// interrupted is why the follower had to start over, until it has recovered. unconfirmed is the
	// error of the last periodic check.
	interrupted, unconfirmed error
}

func (h *health) confirm(at time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.confirmed = max(h.confirmed, at)
}

// loaded publishes a loaded snapshot and confirms it, so that Stale sees both or neither.
func (h *health) loaded(at time.Duration, publish func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	publish()
	h.confirmed, h.interrupted = max(h.confirmed, at), nil
}

func (h *health) setUnconfirmed(err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.unconfirmed = err
}

func (h *health) setInterrupted(err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.interrupted = err
}

func (h *health) interruption() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.interrupted
}
