package kv

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/logging"
	"github.com/ledgerkv/ledgerkv/internal/host/archiver"
	"github.com/ledgerkv/ledgerkv/internal/host/archiving"
	"github.com/ledgerkv/ledgerkv/internal/host/hosted"
	"github.com/ledgerkv/ledgerkv/internal/host/lifetime"
	"github.com/ledgerkv/ledgerkv/internal/host/memory"
	"github.com/ledgerkv/ledgerkv/internal/host/ports"
	"github.com/ledgerkv/ledgerkv/internal/host/routing"
	"github.com/ledgerkv/ledgerkv/internal/host/runner"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/internal/serve/observe"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// Host runs one node of a cluster: its groups, its ports and its background jobs. [NewHost] binds
// the ports, [Host.Open] loads the groups, and [Host.Close] transfers leadership and shuts
// everything down. All methods are safe for concurrent use. See docs/guides/hosting.md.
type Host struct {
	opts     HostOptions // with defaults; fixed once NewHost returns
	log      *slog.Logger
	flushLog func()
	monitor  *monitor.Monitor
	// userHooks are the node's hooks without those of the monitor.
	userHooks node.Hooks
	recorder  *recorder
	audit     *observe.AuditLog // nil without one

	// The machinery, from the packages below internal/host. assemble connects it.
	life    *lifetime.Lifetime
	memory  *memory.Account
	groups  *hosted.List
	ports   *ports.Set
	router  *routing.Router
	archive *archiving.Link
	runner  *runner.Runner

	// reloaded replaces opts once Reload has changed them. reloading is held while it is applied.
	reloaded  atomic.Pointer[HostOptions]
	reloading sync.Mutex

	openCalled atomic.Bool
	closeOnce  sync.Once
	closeErr   error
}

// HostedGroup is the state of one of a Host's groups. The fields Group and Err are both nil until
// the host has tried to open the group.
type HostedGroup struct {
	ID   node.GroupID
	Name string
	// Group is the open replica. Store is the group's key-value store, or nil for another kind of
	// group.
	Group *node.Group
	Store *Store
	// Engine is the store's storage engine, or empty for another kind of group.
	Engine EngineKind
	// Err is set if the replica is damaged and was not opened. Err is a *node.RepairingError if the
	// replica is being repaired, after which the host opens the group. Otherwise Err normally wraps
	// a *ledger.CorruptionError. The host keeps trying to open a group that was created at run time.
	Err error
}

// OpenHost calls NewHost and Host.Open.
func OpenHost(ctx context.Context, opts HostOptions) (*Host, error) {
	h, err := NewHost(opts)
	if err != nil {
		return nil, err
	}
	if err := h.Open(ctx); err != nil {
		return nil, err
	}
	return h, nil
}

// NewHost validates opts, binds the ports of opts.Frontends and starts to serve those ports. Health
// probes work at once, but requests for a group are refused until [Host.Open] has loaded the group.
// NewHost does not modify the node's data directory. A port that can't be bound is reported as a
// *ListenError.
//
// The caller must call [Host.Close] or [Host.Stop]. If [Host.Open] fails, it closes the host
// itself.
func NewHost(opts HostOptions) (*Host, error) {
	if err := opts.Validate(); err != nil {
		closeListeners(opts.Frontends)
		return nil, err
	}
	opts.setDefaults()
	if err := opts.loadIdentity(); err != nil {
		closeListeners(opts.Frontends)
		return nil, err
	}
	h := &Host{opts: opts}
	h.opts.Archive.Storage = archiver.Throttled(opts.Archive.Storage)
	h.log, h.flushLog = logging.Queued(opts.Node.Logger) // a single queue keeps messages in order
	defer h.flushLog()
	h.opts.Node.Logger = h.log
	h.warnUnsecured()
	h.assemble()
	if err := h.startFrontends(); err != nil {
		return nil, errors.Join(err, h.Stop())
	}
	return h, nil
}

// Options returns the host's current settings. The slices Groups and Frontends are copies, so you
// can change them and pass the result to Reload. Don't modify the other slices in the result.
func (h *Host) Options() HostOptions {
	opts := *cmp.Or(h.reloaded.Load(), &h.opts)
	opts.Groups, opts.Frontends = slices.Clone(opts.Groups), slices.Clone(opts.Frontends)
	opts.Archive.Storage = archiver.Unthrottled(opts.Archive.Storage)
	// Package kvtest wraps a test's own file system. The ports start before Open, and need to see that it is simulated.
	if wrapper, ok := opts.Node.FS.(interface{ ConfiguredByTest() vfs.FS }); ok && h.openCalled.Load() {
		opts.Node.FS = wrapper.ConfiguredByTest()
	}
	return opts
}

// Node returns the host's node, or nil until Open has opened the node. Don't close the node
// yourself, and don't keep it: with ArchiveOptions.RestoreIfEmpty, a host whose cluster is gone closes its node and
// opens an empty one. The host's Stores, Logs and Groups for HostOptions.Groups continue on the new node.
func (h *Host) Node() *node.Node { return bridge.PublicNode(h.life.Node()) }

// runningNode is Node for this package.
func (h *Host) runningNode() *instance.Node { return h.life.Node() }

// Groups returns the current state of this node's groups: those of HostOptions.Groups in their order, and
// then those from [Host.CreateGroup]. The list changes as groups are created, moved and dropped.
func (h *Host) Groups() []HostedGroup {
	listed := h.groups.All()
	groups := make([]HostedGroup, len(listed))
	for i, g := range listed {
		groups[i] = h.describe(g)
	}
	return groups
}

// Store returns the named store. It returns nil if this node has no such store, or if the store is
// damaged or not open yet. Use Host.Groups to tell these cases apart. [Host.DB] reaches a store on any node.
//
// If the result is the store that the function [Open] returned, [Store.Close] closes the whole
// host. For the host's other stores, Store.Close does nothing.
func (h *Host) Store(name string) *Store { return h.hosted(name).Store }

// Group returns the named group, of any kind. It returns nil if there is no such group, or if the
// group is damaged or not open yet.
func (h *Host) Group(name string) *node.Group { return h.hosted(name).Group }

func (h *Host) hosted(name string) HostedGroup { return h.describe(h.groups.Named(name)) }

func (h *Host) describe(g hosted.Group) HostedGroup {
	store, _ := g.Store.(hostedStore)
	described := HostedGroup{ID: g.ID, Name: g.Name, Group: bridge.PublicGroup(g.Replica),
		Store: store.Store, Err: g.Err}
	if g.IsStore {
		described.Engine = h.opts.Engine
	}
	return described
}

// Go runs job on a goroutine that the host owns. Close and Stop cancel the job's context and wait
// for job to return, so job must not call Close or Stop. Before it cancels the context, Close waits
// for the writes in flight. If job returns an error or panics, the host logs that under the given name,
// unless the host is closing. After Close or Stop has been called, Go does nothing.
func (h *Host) Go(name string, job func(ctx context.Context) error) {
	h.life.Go(name, func(ctx context.Context) error {
		return fault.Call(func() error { return job(ctx) })
	})
}
