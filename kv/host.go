package kv

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/logging"
	"github.com/ledgerkv/ledgerkv/internal/host/archiver"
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
	memory   *hostMemory
	stores   *hostStores
	// userHooks are the node's hooks without those of the monitor.
	userHooks node.Hooks
	observer  *observe.Observer
	audit     *observe.AuditLog // nil without one

	// listeners are the bound endpoints, and addrs their advertised addresses, by name. Both are
	// fixed once NewHost returns, and so is servers.
	listeners map[string]net.Listener
	addrs     map[string]string
	servers   []FrontendServer
	failed    chan error

	// opening is a lock that is held while a node is opened, replaced or closed. It guards factory and archiver.
	opening chan struct{}
	// publishing is held while a change of the groups is handed to the frontends.
	publishing sync.Mutex
	openCalled atomic.Bool
	factory    *Factory
	archiver   *archiver.Archiver // nil unless it was started
	node       atomic.Pointer[node.Node]
	run        atomic.Pointer[nodeRun]
	// startingOver is set from a call of startOver until the next node is open.
	startingOver atomic.Bool
	inquiry      *archiver.Inquiry // nil without RestoreIfEmpty
	// following is set once the host opens the groups that are created at run time.
	following atomic.Bool

	// reloaded replaces opts once Reload has changed them. reloading is held while it is applied.
	reloaded  atomic.Pointer[HostOptions]
	reloading sync.Mutex

	mu     sync.Mutex
	groups []HostedGroup // see Groups
	// byName indexes groups. It is nil after a change, until the next lookup.
	byName map[string]int
	jobs   sync.WaitGroup
	// callers counts the running calls of Store.WhileOpen. callerReturned wakes Close when one ends.
	callers        atomic.Int64
	callerReturned chan struct{}

	// closing ends when Close or Stop is called. graceful is the graceful part of the shutdown,
	// which Stop ends at once. running ends when the jobs have to return.
	closing, graceful, running phase
	closeOnce                  sync.Once
	closeErr                   error
}

// phase is a stage of a host's lifecycle. Its context is done when the stage has ended.
type phase struct {
	ctx context.Context
	end context.CancelFunc
}

func newPhase() phase {
	ctx, cancel := context.WithCancel(context.Background())
	return phase{ctx, cancel}
}

// part returns a phase that ends with p at the latest.
func (p phase) part() phase {
	ctx, cancel := context.WithCancel(p.ctx)
	return phase{ctx, cancel}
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
	h := &Host{
		opts: opts, listeners: map[string]net.Listener{}, addrs: map[string]string{}, failed: make(chan error, 1),
		closing: newPhase(), graceful: newPhase(), running: newPhase(), callerReturned: make(chan struct{}, 1),
		opening: make(chan struct{}, 1),
	}
	h.opts.Archive.Storage = archiver.Throttled(opts.Archive.Storage)
	h.stores = newHostStores(h)
	h.beginRun()
	h.log, h.flushLog = logging.Queued(opts.Node.Logger) // a single queue keeps messages in order
	defer h.flushLog()
	h.opts.Node.Logger = h.log
	for _, g := range opts.Groups {
		h.groups = append(h.groups, h.unopened(g.ID, g.Name, g.Store))
	}
	h.warnUnsecured()
	h.memory = newHostMemory(&h.opts, h.log)
	h.newObserver()
	h.startMonitor()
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

// groupOptions returns the current settings of the group at index i.
func (h *Host) groupOptions(i int) GroupOptions { return cmp.Or(h.reloaded.Load(), &h.opts).Groups[i] }

// Node returns the host's node, or nil until Open has opened the node. Don't close the node
// yourself, and don't keep it: with ArchiveOptions.RestoreIfEmpty, a host whose cluster is gone closes its node and
// opens an empty one. The host's Stores, Logs and Groups for HostOptions.Groups continue on the new node.
func (h *Host) Node() *node.Node { return h.node.Load() }

// Groups returns the current state of this node's groups: those of HostOptions.Groups in their order, and
// then those from [Host.CreateGroup]. The list changes as groups are created, moved and dropped.
func (h *Host) Groups() []HostedGroup {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.groups)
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

func (h *Host) hosted(name string) HostedGroup {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.byName == nil {
		h.byName = make(map[string]int, len(h.groups))
		for i, g := range slices.Backward(h.groups) { // The first group with a name wins.
			h.byName[g.Name] = i
		}
	}
	if i, found := h.byName[name]; found {
		return h.groups[i]
	}
	return HostedGroup{}
}

// Go runs job on a goroutine that the host owns. Close and Stop cancel the job's context and wait
// for job to return, so job must not call Close or Stop. Before it cancels the context, Close waits
// for the writes in flight. If job returns an error or panics, the host logs that under the given name,
// unless the host is closing. After Close or Stop has been called, Go does nothing.
func (h *Host) Go(name string, job func(ctx context.Context) error) {
	h.startJob(&h.jobs, h.closing, h.running, name, func(ctx context.Context) error {
		return fault.Call(func() error { return job(ctx) })
	})
}

func (h *Host) startJob(jobs *sync.WaitGroup, closing, running phase, name string, job func(context.Context) error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if closing.ctx.Err() != nil {
		return
	}
	jobs.Go(func() {
		if err := job(running.ctx); err != nil && closing.ctx.Err() == nil {
			h.log.Error("a background job has failed", "job", name, "err", err)
		}
	})
}
