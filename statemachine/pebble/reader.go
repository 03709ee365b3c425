package pebble

import (
	"sync"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// reader is the common part of views and snapshots. From the moment they are opened, they keep the
// sweeper from removing their history, and the engine can close them when it closes. Versions are
// immutable, so that is enough to keep their data stable; no Pebble snapshot is needed.
type reader struct {
	engine *Engine
	state  state // when it was opened; the sweeper goes no further than state.compacted
	scope  *cacheScope
	// release closes iterators.
	release func() error

	prev, next *reader // in engine.readers; guarded by engine.mu

	once sync.Once
	err  error // of release

	mu     sync.Mutex
	closed bool
	users  sync.WaitGroup // calls that are running; begun under mu, so that none begins once closed is set
}

// attach opens a reader at the last committed batch.
func (e *Engine) attach(r *reader, release func() error) error {
	if e.store.health.isClosing() {
		return statemachine.ErrClosed
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed {
		return statemachine.ErrClosed
	}
	r.engine, r.state, r.release = e, e.state, release
	r.scope, r.next = e.scope, e.readers
	if r.next != nil {
		r.next.prev = r
	}
	e.readers = r
	return nil
}

// enter begins a call, to be ended by leave. Calls of one goroutine may nest.
func (r *reader) enter() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return statemachine.ErrClosed
	}
	if err := r.usable(); err != nil {
		return err
	}
	r.users.Add(1)
	return nil
}

func (r *reader) usable() error { return r.engine.store.health.usable() }

// usable returns an error if a read must not proceed.
func (h *health) usable() error {
	if h.isClosing() {
		return statemachine.ErrClosed
	}
	return h.err()
}

func (r *reader) leave() { r.users.Done() }

// close ends the reader once no call is running. It may be called again, and by the engine at the
// same time.
func (r *reader) close() error {
	r.once.Do(func() {
		r.mu.Lock()
		r.closed = true
		r.mu.Unlock()
		r.users.Wait()
		r.err = r.engine.store.health.check(r.release())
		r.engine.detach(r)
	})
	return r.err
}

// detach unregisters a reader, so that the sweeper can continue.
func (e *Engine) detach(r *reader) {
	e.mu.Lock()
	if r.prev == nil {
		e.readers = r.next
	} else {
		r.prev.next = r.next
	}
	if r.next != nil {
		r.next.prev = r.prev
	}
	held := e.state.compacted > r.state.compacted
	e.mu.Unlock()
	if held {
		notify(e.store.sweep)
	}
}

// floor returns how far history has been removed, and the revision up to which it may be removed now.
func (e *Engine) floor() (swept sweepPoint, floor statemachine.Revision) {
	e.mu.Lock()
	defer e.mu.Unlock()
	floor = e.state.compacted
	for r := e.readers; r != nil; r = r.next {
		floor = min(floor, r.state.compacted)
	}
	return e.swept, floor
}
