package handle

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// firstSweep is the number of routes at which a registry first looks for those of dropped stores.
	firstSweep = 32
	// sweepTimeout limits the question about one store.
	sweepTimeout = time.Second
)

// Registry has the routes of a host or a client. It is safe for concurrent use.
type Registry struct {
	remotes Remotes
	host    Host // nil for a client
	// alive ends with Close.
	alive    context.Context
	lifetime *txscope.Lifetime
	stop     context.CancelFunc
	sweeper  sync.WaitGroup
	// remoteWrites has the writes that wait for another node. It grows under mu, and only until alive ends.
	remoteWrites sync.WaitGroup

	// routes has a *route for each name that has a store, or may have one. It changes under mu.
	routes sync.Map
	mu     sync.Mutex
	// A sweep begins when size reaches sweepAt, which is 0 during a sweep.
	size, sweepAt int
}

// NewRegistry returns an empty registry. host is nil for a client.
func NewRegistry(remotes Remotes, host Host) *Registry {
	reg := &Registry{remotes: remotes, host: host, sweepAt: firstSweep}
	reg.alive, reg.stop = context.WithCancel(context.Background())
	reg.lifetime = txscope.NewLifetime(reg.alive, func() error { return once.ErrClosed })
	return reg
}

// Handle returns a new handle. onDrop, if not nil, is called before a call reports that there is no such store.
func (reg *Registry) Handle(name string, onDrop func()) *Handle {
	return &Handle{Lifetime: reg.lifetime, registry: reg, name: name, onDrop: onDrop}
}

func (reg *Registry) find(name string) *route {
	found, _ := reg.routes.Load(name)
	r, _ := found.(*route)
	return r
}

// current is find, but first drops a route whose store is known to have been replaced.
func (reg *Registry) current(name string) *route {
	r := reg.find(name)
	if r == nil {
		return nil
	}
	known := reg.remotes.KnownID(name)
	if known <= r.knownAtFirst {
		return r
	}
	r.id.CompareAndSwap(0, known)
	id := r.id.Load()
	if id >= known { // IDs rise, and a request may have reached a store that is not known otherwise yet.
		return r
	}
	_ = r.noteFailure(model.ErrNoGroup, id) // The route keeps the error for its handles.
	reg.drop(r)
	return nil
}

// acquire returns the route of a name. If it has not reached a store yet, it is held, and the caller must release it.
// gone is the ID of a store that the caller has found dropped, or 0.
func (reg *Registry) acquire(name string, gone uint64) (r *route, held bool, _ error) {
	if r = reg.current(name); r != nil && r.id.Load() != 0 {
		return r, false, nil
	}
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if reg.alive.Err() != nil {
		return nil, false, once.ErrClosed
	}
	if r = reg.find(name); r == nil {
		r = newRoute(reg, name, gone)
		reg.routes.Store(r.name, r)
		reg.size++
	}
	r.holders++
	if reg.sweepAt != 0 && reg.size >= reg.sweepAt {
		reg.sweepAt = 0
		reg.sweeper.Go(reg.sweep)
	}
	return r, true, nil
}

func (reg *Registry) release(r *route) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	r.holders--
}

// dropIfUnused frees a route that has reached no store, unless a call holds it.
func (reg *Registry) dropIfUnused(r *route) {
	reg.mu.Lock()
	unused := r.holders == 0 && r.id.Load() == 0 && reg.remove(r)
	reg.mu.Unlock()
	if unused {
		r.abandonSessions()
	}
}

// remove reports whether the registry had r. REQUIRES: mu.
func (reg *Registry) remove(r *route) bool {
	if current := reg.find(r.name); current == nil || current == r { // Otherwise the client knows the next store.
		reg.remotes.Forget(r.name, r.id.Load())
	}
	if !reg.routes.CompareAndDelete(r.name, r) {
		return false
	}
	reg.size--
	return true
}

// drop frees the route of a store that was dropped.
func (reg *Registry) drop(r *route) {
	reg.mu.Lock()
	removed := reg.remove(r)
	reg.mu.Unlock()
	if removed {
		r.abandonSessions()
	}
}

// sweep frees the routes of stores that were dropped after their last call. It runs whenever the registry has doubled,
// so that the registry's size follows the stores that exist, and an idle registry does nothing.
func (reg *Registry) sweep() {
	for _, found := range reg.routes.Range {
		r := found.(*route)
		if r.id.Load() == 0 {
			reg.dropIfUnused(r)
			continue
		}
		ctx, cancel := context.WithTimeout(reg.alive, sweepTimeout)
		_, err := try(ctx, r, func(s Store, _ path) (model.RangeResult, error) {
			return s.Range(ctx, paging.NoKeys(model.Local))
		})
		cancel()
		if errors.Is(err, model.ErrNoGroup) {
			reg.drop(r)
		}
	}
	reg.mu.Lock()
	defer reg.mu.Unlock()
	reg.sweepAt = max(firstSweep, 2*reg.size)
}

// ReplicaChanged makes the next call of a store ask the host for its replica again.
func (reg *Registry) ReplicaChanged(name string) {
	if r := reg.find(name); r != nil {
		r.forgetReplica()
	}
}

// FreeLeases is once.Set.FreeLeases for the handles of a store.
func (reg *Registry) FreeLeases(ctx context.Context, name string) bool {
	r := reg.find(name)
	return r != nil && r.sessions.FreeLeases(ctx)
}

// beginRemoteWrite adds a write to remoteWrites, unless the registry is closed.
func (reg *Registry) beginRemoteWrite() bool {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if reg.alive.Err() != nil {
		return false
	}
	reg.remoteWrites.Add(1)
	return true
}

// Close ends the sessions as once.Implicit.Close does. Later calls fail with once.ErrClosed.
func (reg *Registry) Close(ctx context.Context) {
	var closing sync.WaitGroup
	for _, found := range reg.routes.Range {
		closing.Go(func() { found.(*route).sessions.Close(ctx) })
	}
	closing.Wait() // Their revocation needs the routes.
	reg.mu.Lock()
	reg.stop()
	reg.mu.Unlock()
	reg.sweeper.Wait()
	for _, found := range reg.routes.Range {
		r := found.(*route)
		r.forgetReplica()
		r.abandonSessions() // The route may have been added meanwhile.
	}
}

// Disconnect calls disconnect once no write waits for another node, or ctx has ended. A write that loses its connection
// can't learn its outcome. REQUIRES: Close has returned, and disconnect ends those writes.
func (reg *Registry) Disconnect(ctx context.Context, disconnect func()) {
	disconnect = sync.OnceFunc(disconnect)
	defer context.AfterFunc(ctx, disconnect)()
	reg.remoteWrites.Wait()
	disconnect()
}
