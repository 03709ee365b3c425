package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/base/logging"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/internal/serve/overview"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/kv/server/internal/console"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/secure"
)

// Server serves the client port and the admin port of a node. It is safe for concurrent use.
type Server struct {
	opts Options
	// flushLog waits a limited time for queued log messages to be written.
	flushLog func()
	rpc      *rpc.Server
	monitor  *monitor.Monitor
	// ownsMonitor is false if monitor is a host's.
	ownsMonitor bool
	// node is nil while it is being opened.
	node atomic.Pointer[instance.Node]
	// memberNames is the cache of isMember.
	memberNames atomic.Pointer[memberNames]
	// groups is replaced as a whole, under changing.
	groups   atomic.Pointer[groupTable]
	changing sync.Mutex
	// profiles is a semaphore for the profile requests being served.
	profiles chan struct{}
	// watches holds the watches of all clients.
	watches watches
	// waitingReads is a set of *waitingRead.
	waitingReads sync.Map
	// ctx is canceled when the server stops, which ends all waits for a log to grow.
	ctx   context.Context
	stop  context.CancelFunc
	loops sync.WaitGroup
	// accepting is canceled when Shutdown begins, which ends all waits for messages.
	accepting     context.Context
	stopAccepting context.CancelFunc
	// diskFree and diskTotal are the bytes of the node's device, as watchDisk has last seen them.
	diskFree, diskTotal atomic.Uint64
	// All requests pass through svc.
	svc *service.Service
	// overview watches the cluster for the admin port.
	overview *overview.Watcher
	// console serves the data pages and the sign-in.
	console console.Handler
	// metricsToken never changes.
	metricsToken metricsToken
	// limits are the connection limits, and adminTimeouts the admin port's timeouts. They never change.
	limits        connLimits
	adminTimeouts adminTimeouts
	// mu synchronizes serveAdmin with the shutdown.
	mu           sync.Mutex
	ended        bool
	adminServers []*http.Server
	// hashedKeys maps each runningHash to an *atomic.Uint64 with the number of keys that it has read.
	hashedKeys sync.Map
}

// New returns a server that is not listening yet; see Serve.
func New(opts Options) (*Server, error) {
	if err := opts.validate(); err != nil {
		return nil, err
	}
	token, err := readMetricsToken()
	if err != nil {
		return nil, fmt.Errorf("server: %w", err)
	}
	opts.setDefaults()
	opts.Groups, opts.Members = slices.Clone(opts.Groups), slices.Clone(opts.Members)
	var flushLog func()
	opts.Logger, flushLog = logging.Queued(opts.Logger)
	opts.catchPanics()
	s := &Server{opts: opts, flushLog: flushLog, metricsToken: token,
		profiles: make(chan struct{}, maxProfiles), adminTimeouts: defaultAdminTimeouts}
	s.ctx, s.stop = context.WithCancel(budget.Unlimited(context.Background()))
	s.accepting, s.stopAccepting = context.WithCancel(s.ctx)
	s.watches.translate = s.translate
	s.startMonitor()
	s.setNode(opts.Node)
	s.groups.Store(new(groupTable))
	s.setGroups(opts.Groups)
	for _, g := range opts.Groups {
		if opts.Users == "" && g.Store != nil && !createdAtRunTime(opts.Node, g.Store.Group().ID()) {
			opts.Users = g.Name
		}
	}
	s.svc = service.New(service.Options{Lookup: s.lookup, Users: opts.Users, Dir: opts.realDir(), TLS: opts.TLS != nil,
		LeaderWait: opts.LeaderWait, MemoryBudget: opts.MemoryBudget, Monitor: s.monitor, Logger: opts.Logger,
		Host: opts.host, Node: s.node.Load, RequireAuth: opts.RequireAuth})
	port := s.clientPort()
	port.Cluster, port.Node, port.Handler, port.Log = opts.Cluster, string(opts.id), handler{s}, opts.Logger
	port.Answered = func(verb rpc.Verb, code rpc.Code) { s.monitor.Request(monitor.Client, verb, code) }
	port.TLS = opts.TLS
	port.Lineage = s.lineage
	port.Members = s.nodes
	port.IsMember = s.isMember
	port.Budget = s.svc.Budget
	s.rpc = rpc.NewServer(port)
	s.monitor.SetClientPort(opts.Version, s.rpc.Conns, s.limits.clients)
	s.overview = overview.New(s.overviewOptions())
	s.console = s.newConsole()
	s.monitor.RestrictMetrics(s.checkMetrics) // The etcd port serves metrics too.
	s.loops.Go(s.watchDisk)
	s.loops.Go(s.monitorWatches)
	s.loops.Go(s.noteAges)
	s.loops.Go(s.watchDirectory)
	return s, nil
}

func (s *Server) overviewOptions() overview.Options {
	return overview.Options{
		Cluster: s.opts.Cluster, Node: string(s.opts.id), Members: s.overviewMembers, Status: s.Report,
		Tables: s.tables, TLS: s.opts.TLS,
		Allowance: s.distanceAllowance, Pass: s.passFor,
	}
}

// setNode sets the server's node, which is nil while a host opens it.
func (s *Server) setNode(n *node.Node) {
	s.node.Store(bridge.Node(n))
	if n != nil && s.opts.TLS.TakesPlain() { // Otherwise the members present their certificates.
		bridge.Node(n).Passes.Issue()
	}
	if s.ownsMonitor {
		s.monitor.SetNode(bridge.Node(n))
	}
}

// Serve serves the client port on l, and closes l before returning. It blocks until Shutdown or
// Close is called, and then returns nil. If other code closes the listener first, Serve returns an
// error. Without Options.TLS or Options.Insecure, it refuses a listener off loopback.
func (s *Server) Serve(l net.Listener) error {
	if err := s.svc.AdmitPort("client", l, s.opts.TLS, s.opts.Insecure); err != nil {
		return fmt.Errorf("server: %w", err)
	}
	l = s.opts.TLS.Listener(l, secure.ForClients, func() { s.monitor.Refused(monitor.Client) })
	if err := s.rpc.Serve(l); err != rpc.ErrClosed {
		return err
	}
	return nil
}

// Shutdown stops accepting requests, tells clients to use another node, and waits for the requests
// in progress. If ctx is done first, Shutdown closes all client connections and returns ctx's
// error. The admin port keeps serving until Close. Close the node after Shutdown returns.
func (s *Server) Shutdown(ctx context.Context) error {
	if s.ownsMonitor {
		s.monitor.Close()
	}
	s.stopAccepting()
	err := s.rpc.Shutdown(ctx)
	s.end()
	return err
}

// Close closes the client and admin ports, and cancels the requests in progress.
func (s *Server) Close() error {
	if s.ownsMonitor {
		s.monitor.Close()
	}
	err := s.rpc.Close()
	s.end()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, web := range s.adminServers {
		err = errors.Join(err, web.Close())
	}
	return err
}

// end stops the background goroutines and waits for them.
func (s *Server) end() {
	s.mu.Lock()
	s.ended = true
	s.mu.Unlock()
	s.stop()
	s.overview.Close()
	s.loops.Wait()
	s.watches.running.Wait()
	for _, g := range s.all() {
		g.progress.running.Wait()
	}
	s.flushLog()
}

// internals are the parts of a server that package kv/etcd uses.
type internals struct {
	Service *service.Service
	server  *Server
}

// Internal is for LedgerKV's own packages. Its result may change in any release.
func (s *Server) Internal() internals { return internals{Service: s.svc, server: s} }
