package routing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/handle"
	"github.com/ledgerkv/ledgerkv/internal/host/hosted"
	"github.com/ledgerkv/ledgerkv/internal/host/lifetime"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// Options are the settings of a Router.
type Options struct {
	// Node has the node's TLS configuration and the cluster's name.
	Node *node.Options
	// Dial is kv.HostOptions.Dial.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// Local returns a store as the handles use it: its calls fail where other nodes can serve them.
	Local func(hosted.Store) *handle.Replica
	Log   *slog.Logger
}

// Router connects the handles to the host's replicas and to the other nodes. It is safe for concurrent use.
type Router struct {
	opts    Options
	life    *lifetime.Lifetime
	groups  *hosted.List
	handles *handle.Registry
	// open has the hosted.Store of each name, unless that is known to have been dropped.
	open sync.Map
	// changed is closed and replaced when open changes.
	changed atomic.Pointer[chan struct{}]
	known   atomic.Pointer[knownStores]

	// remotes is set once another node is known to have a client port.
	remotes atomic.Pointer[handle.Remotes]
	mu      sync.Mutex
	client  *client.Client
	closed  bool
}

// New returns a Router for the stores among groups. Call StoreChanged after each change of those.
func New(life *lifetime.Lifetime, groups *hosted.List, opts Options) *Router {
	r := &Router{opts: opts, life: life, groups: groups}
	r.handles = handle.NewRegistry(r, r)
	r.changed.Store(new(make(chan struct{})))
	return r
}

// DB returns a new handle for the named store.
func (r *Router) DB(name string) model.DB { return r.handles.Handle(name, nil) }

// ReachableDB is DB, or nil if the store is on other nodes and those have no client port.
func (r *Router) ReachableDB(name string) model.DB {
	if r.groups.Named(name).Store == nil && !r.HasRemotes() {
		return nil
	}
	return r.DB(name)
}

// StoreChanged follows a change of the named group in the host's list.
func (r *Router) StoreChanged(name string) {
	r.mu.Lock()
	if store := r.groups.Named(name).Store; store != nil {
		r.open.Store(name, store)
	} else {
		r.open.Delete(name)
	}
	r.mu.Unlock()
	r.handles.ReplicaChanged(name)
	close(*r.changed.Swap(new(make(chan struct{}))))
}

// CloseSessions ends the sessions in which the handles write.
func (r *Router) CloseSessions(ctx context.Context) { r.handles.Close(ctx) }

// FinishCalls waits until ctx ends for the calls to other nodes, and then calls Disconnect.
func (r *Router) FinishCalls(ctx context.Context) { r.handles.Disconnect(ctx, r.Disconnect) }

// Replica implements handle.Host.
func (r *Router) Replica(name string) *handle.Replica {
	found, _ := r.open.Load(name)
	store, _ := found.(hosted.Store)
	if store == nil || hosted.IsDropped(store.Group()) {
		return nil
	}
	// Open the client even if the replica is usable: a node forgets its peers' ports when it is removed.
	hasClient := r.HasRemotes()
	if hasClient && (!hosted.IsMember(store.Group()) || kvmachine.IsNew(store.Group())) {
		return nil
	}
	return r.opts.Local(store)
}

// Reach implements handle.Host.
func (r *Router) Reach(ctx context.Context, name string, id uint64) error {
	if r.ensureClient() == nil {
		return nil
	}
	n, err := r.life.RunningNode()
	if errors.Is(err, node.ErrNotReady) {
		return fmt.Errorf("%w: %w", node.ErrNotReady, handle.ErrOpening)
	}
	if err != nil {
		return err
	}
	// This also waits for the peers of a node that has just started, which announce their ports as they connect.
	finder := n.Finder
	err = finder.CatchUp(ctx)
	named := finder.Named(name)
	i := slices.IndexFunc(named, func(g node.ClusterGroup) bool { return id == 0 || uint64(g.ID) == id })
	here, waiting := r.groups.Named(name), finder.Waiting()
	noClient := r.ensureClient()
	switch {
	case noClient == nil:
		return nil
	case waiting != nil:
		return fmt.Errorf("%w: %w", handle.ErrOpening, waiting)
	case err != nil:
		return err
	case i < 0:
		return model.ErrNoGroup
	case !named[i].Machine || (here.Replica != nil && here.ID == named[i].ID && here.Store == nil):
		return &model.InvalidError{Field: "group", Problem: fmt.Sprintf("expected the name of a store, found %q", name)}
	case named[i].Local || named[i].Members.IsVoter(n.ID()):
		return cmp.Or(here.Err, handle.ErrOpening)
	}
	return fmt.Errorf("kv: the store %q is on other nodes, but %w", name, noClient)
}

// NoteFailure implements handle.Host.
func (r *Router) NoteFailure(err error, name string, id uint64) error {
	switch {
	case errors.Is(err, model.ErrNoGroup) && id != 0:
		// The replica may not have heard of its drop yet, and no new handle may stay with it.
		if store, open := r.open.Load(name); open && uint64(store.(hosted.Store).Group().ID()) == id {
			r.open.CompareAndDelete(name, store)
		}
		return fmt.Errorf("%w (%w)", err, node.ErrGroupDropped)
	case errors.Is(err, model.ErrNoGroup) && r.isStarting(name):
		return fmt.Errorf("%w: %w", node.ErrNotReady, handle.ErrOpening)
	case errors.Is(err, client.ErrDenied):
		return fmt.Errorf("kv: this node could not prove to another that it is a member: give every node the same "+
			"Secret, or TLS with a node certificate, and upgrade all nodes: %w", err)
	}
	return err
}

// isStarting reports whether this node declares a store that the other nodes may not have heard of yet.
func (r *Router) isStarting(name string) bool {
	g := r.groups.Named(name)
	return g.Store != nil && r.groups.Declares(g.ID) && !hosted.IsDropped(g.Replica) && g.Replica.Starting() != nil
}

// WhileOpen implements handle.Host.
func (r *Router) WhileOpen(ctx context.Context, do func(context.Context) error) error {
	return r.life.WhileOpen(ctx, do)
}
