package handle

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/once"
	"github.com/ledgerkv/ledgerkv/internal/api/paging"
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
	// remoteWrites has the writes that wait for another node. It grows under mu, and only until alive ends.
	remoteWrites sync.WaitGroup

	// routes has a *route for each name that has a store, or may have one. It changes under mu.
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

// current is find, but first drops a route whose store is known to have been replaced.
func (t *Table) current(name string) *route {
	r := t.find(name)
	if r == nil {
		return nil
	}
	known := t.remotes.KnownID(name)
	if known <= r.knownAtFirst {
		return r
	}
	r.id.CompareAndSwap(0, known)
	id := r.id.Load()
	if id >= known { // IDs rise, and a request may have reached a store that is not known otherwise yet.
		return r
	}
	_ = r.noteFailure(model.ErrNoGroup, id) // The route keeps the error for its handles.
	t.drop(r)
	return nil
}

// acquire returns the route of a name. If it has not reached a store yet, it is held, and the caller must release it.
// gone is the ID of a store that the caller has found dropped, or 0.
func (t *Table) acquire(name string, gone uint64) (r *route, held bool, _ error) {
	if r = t.current(name); r != nil && r.id.Load() != 0 {
		return r, false, nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.alive.Err() != nil {
		return nil, false, once.ErrClosed
	}
	if r = t.find(name); r == nil {
		r = newRoute(t, name, gone)
		t.routes.Store(r.name, r)
		t.size++
	}
	r.holders++
	if t.sweepAt != 0 && t.size >= t.sweepAt {
		t.sweepAt = 0
		t.sweeper.Go(t.sweep)
	}
	return r, true, nil
}

func (t *Table) release(r *route) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r.holders--
}

// dropIfUnused frees a route that has reached no store, unless a call holds it.
func (t *Table) dropIfUnused(r *route) {
	t.mu.Lock()
	unused := r.holders == 0 && r.id.Load() == 0 && t.remove(r)
	t.mu.Unlock()
	if unused {
		r.abandonSessions()
	}
}

// remove reports whether the table had r. REQUIRES: mu.
func (t *Table) remove(r *route) bool {
	if current := t.find(r.name); current == nil || current == r { // Otherwise the client knows the next store.
		t.remotes.Forget(r.name, r.id.Load())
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
			t.dropIfUnused(r)
			continue
		}
		ctx, cancel := context.WithTimeout(t.alive, sweepTimeout)
		_, err := try(ctx, r, func(s Store, _ path) (model.RangeResult, error) {
			return s.Range(ctx, paging.NoKeys(model.Local))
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

// FreeLeases is once.Set.FreeLeases for the handles of a store.
func (t *Table) FreeLeases(ctx context.Context, name string) bool {
	r := t.find(name)
	return r != nil && r.sessions.FreeLeases(ctx)
}

// beginRemoteWrite adds a write to remoteWrites, unless the table is closed.
func (t *Table) beginRemoteWrite() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.alive.Err() != nil {
		return false
	}
	t.remoteWrites.Add(1)
	return true
}

// Close ends the sessions as once.Implicit.Close does. Later calls fail with once.ErrClosed.
func (t *Table) Close(ctx context.Context) {
	var closing sync.WaitGroup
	for _, found := range t.routes.Range {
		closing.Go(func() { found.(*route).sessions.Close(ctx) })
	}
	closing.Wait() // Their revocation needs the routes.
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

// Disconnect calls disconnect once no write waits for another node, or ctx has ended. A write that loses its connection
// can't learn its outcome. REQUIRES: Close has returned, and disconnect ends those writes.
func (t *Table) Disconnect(ctx context.Context, disconnect func()) {
	disconnect = sync.OnceFunc(disconnect)
	defer context.AfterFunc(ctx, disconnect)()
	t.remoteWrites.Wait()
	disconnect()
}
