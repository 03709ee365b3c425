package handle

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/once"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// firstSweep is the number of routes at which a table first looks for those of dropped stores.
	firstSweep = 32
	// sweepTimeout limits the question about one store.
	sweepTimeout = time.Second
)

// Table has the routes of a host or a client. It is safe for concurrent use.
type Table struct {
	remotes Remotes
	host    Host // nil for a client
	// alive ends with Close.
	alive   context.Context
	stop    context.CancelFunc
	sweeper sync.WaitGroup

	// routes has a *route for each name that has a store, or a call in progress. It changes under mu.
	routes sync.Map
	mu     sync.Mutex
	// A sweep begins when size reaches sweepAt, which is 0 during a sweep.
	size, sweepAt int
}

// NewTable returns an empty table. host is nil for a client.
func NewTable(remotes Remotes, host Host) *Table {
	t := &Table{remotes: remotes, host: host, sweepAt: firstSweep}
	t.alive, t.stop = context.WithCancel(context.Background())
	return t
}

// Handle returns a new handle. onDrop, if not nil, is called before a call reports that there is no such store.
func (t *Table) Handle(name string, onDrop func()) *Handle {
	return &Handle{table: t, name: name, onDrop: onDrop}
}

func (t *Table) find(name string) *route {
	found, _ := t.routes.Load(name)
	r, _ := found.(*route)
	return r
}

// acquire returns the route of a name. If it has not reached a store yet, it is held, and the caller must release it.
func (t *Table) acquire(name string) (r *route, held bool, _ error) {
	if r = t.find(name); r != nil && r.id.Load() != 0 {
		return r, false, nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.alive.Err() != nil {
		return nil, false, once.ErrClosed
	}
	if r = t.find(name); r == nil {
		r = newRoute(t, name)
		t.routes.Store(r.name, r)
		t.size++
	}
	r.holders++
	return r, true, nil
}

func (t *Table) release(r *route) {
	t.mu.Lock()
	r.holders--
	unused := r.holders == 0 && r.id.Load() == 0 && t.remove(r)
	if r.id.Load() != 0 && t.sweepAt != 0 && t.size >= t.sweepAt && t.alive.Err() == nil {
		t.sweepAt = 0
		t.sweeper.Go(t.sweep)
	}
	t.mu.Unlock()
	if unused {
		r.abandonSessions()
	}
}

// remove reports whether the table had r. REQUIRES: mu.
func (t *Table) remove(r *route) bool {
	if current := t.find(r.name); current == nil || current == r { // Otherwise the client knows the next store.
		t.remotes.Forget(r.name)
	}
	if !t.routes.CompareAndDelete(r.name, r) {
		return false
	}
	t.size--
	return true
}

// drop frees the route of a store that was dropped.
func (t *Table) drop(r *route) {
	t.mu.Lock()
	removed := t.remove(r)
	t.mu.Unlock()
	if removed {
		r.abandonSessions()
	}
}

// sweep frees the routes of stores that were dropped after their last call. It runs whenever the table has doubled,
// so that the table's size follows the stores that exist, and an idle table does nothing.
func (t *Table) sweep() {
	for _, found := range t.routes.Range {
		r := found.(*route)
		if r.id.Load() == 0 {
			continue
		}
		ctx, cancel := context.WithTimeout(t.alive, sweepTimeout)
		_, err := try(ctx, r, func(s Store, _ path) (model.RangeResult, error) {
			return s.Range(ctx, noKeys(model.Local))
		})
		cancel()
		if errors.Is(err, model.ErrNoGroup) {
			t.drop(r)
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sweepAt = max(firstSweep, 2*t.size)
}

// ReplicaChanged makes the next call of a store ask the host for its replica again.
func (t *Table) ReplicaChanged(name string) {
	if r := t.find(name); r != nil {
		r.forgetReplica()
	}
}

// Close ends the sessions as once.Implicit.Close does. Later calls fail with once.ErrClosed.
func (t *Table) Close(ctx context.Context) {
	t.closeSessions(ctx) // Their revocation needs the routes.
	t.mu.Lock()
	t.stop()
	t.mu.Unlock()
	t.sweeper.Wait()
	for _, found := range t.routes.Range {
		r := found.(*route)
		r.forgetReplica()
		r.abandonSessions() // The route may have been added meanwhile.
	}
}

func (t *Table) closeSessions(ctx context.Context) {
	var closing sync.WaitGroup
	for _, found := range t.routes.Range {
		r := found.(*route)
		closing.Go(func() { r.updates.Close(ctx) })
		closing.Go(func() { r.writes.Close(ctx) })
	}
	closing.Wait()
}
