package etcd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/listen"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/secure"
)

// Options are the settings of a Server. Zero values mean the defaults.
type Options struct {
	// Store is the store to serve, from kv.Open or a kv.Host. Required.
	Store *kv.Store
	// Node is the name of this node, and Cluster is the name of the cluster. etcd's clients see
	// a hash of Node as the member ID. Their cluster ID is a hash of the cluster's random ID, or of
	// Cluster if the cluster has no ID yet. By default the names come from the store's kv.Host.
	Node, Cluster string
	// Address is the address advertised to clients, host:port. Default: the listener's address.
	Address string
	// TLS secures the connections. If TLS is nil, the connections are not encrypted.
	TLS *secure.Identity
	// Insecure lets a port without TLS serve on addresses other than loopback; see kv.Options.Insecure. It is also
	// set if the store's kv.Host has it.
	Insecure bool
	// TLS12 makes the port accept TLS 1.2 in addition to TLS 1.3.
	TLS12 bool
	// ExplicitAuth keeps authentication disabled when the first user is added through this port, as
	// etcd does. A client then enables authentication with etcd's AuthEnable RPC, and an
	// administrator can disable it with AuthDisable. Enabling or disabling authentication is a
	// replicated change, and applies to all ports.
	ExplicitAuth bool
	// Server is the node's server for LedgerKV's own protocol. The etcd port uses it to
	// authenticate clients and check their rights; see package kv/access.
	//
	// If Server is nil, all clients are anonymous. They can access keys only while authentication
	// is disabled in [Options.Store] and in all declared stores of its kv.Host's cluster.
	Server *server.Server
	// Members returns the members of the cluster and their addresses. By default only this node is
	// listed.
	Members func(ctx context.Context) []Member
	// MaxConns limits the connections of each listener. The default is about half of the spare file
	// descriptors, but at most 16,384. Spare descriptors are those that the node does not reserve
	// for data files and peer connections.
	MaxConns int
	// Limits bound the size of requests.
	Limits Limits
	// Logger receives the server's log messages. Default: slog.Default().
	Logger *slog.Logger
}

// Member is a node as it is reported to etcd clients.
type Member struct {
	Name string
	// Address is the address of the node's etcd port, host:port. It is empty if the node has no
	// etcd port or the address is unknown.
	Address string
	// Peer is the address at which other nodes reach the node.
	Peer    string
	Learner bool
}

// Server serves etcd's v3 API. All methods are safe for concurrent use.
type Server struct {
	opts  Options
	store *kv.Store
	group *node.Group
	// served describes the store to the service.
	served service.Group
	// svc is that of Options.Server, or else one for this port alone.
	svc  *service.Service
	grpc *grpc.Server
	web  *http.Server
	// methods are the handlers that grpc and web call.
	methods *methods
	// refused counts a connection or request that was refused for a limit or its certificate.
	refused func()
	// ctx ends with the server.
	ctx     context.Context
	stop    context.CancelFunc
	health  *health.Server
	monitor *monitor.Monitor
	counts  counts
	logins  extendedLogins
	// boundID is the result of clusterID once that is final, or 0.
	boundID atomic.Uint64
	// reachable is set once the server has a listener that other machines can reach.
	reachable atomic.Bool
	// background are the goroutines that Close waits for.
	background sync.WaitGroup

	mu      sync.Mutex
	address string // of the first listener
}

// New returns a server that is not listening yet; see Serve.
func New(opts Options) (*Server, error) {
	if opts.Store == nil {
		return nil, errors.New("etcd: Options.Store is required")
	}
	if opts.Store.Host() == nil {
		return nil, errors.New("etcd: Options.Store has no host: expected a store from kv.Open or a kv.Host")
	}
	if err := opts.Limits.validate(opts.Store.Group().MaxBody()); err != nil {
		return nil, err
	}
	opts.inheritFromHost()
	opts.Logger = cmp.Or(opts.Logger, slog.Default())
	s := &Server{opts: opts, store: opts.Store, group: opts.Store.Group(), health: health.NewServer()}
	s.ctx, s.stop = context.WithCancel(budget.Unlimited(context.Background()))
	s.useService()
	spare, _ := fs.SpareFiles(len(opts.Store.Members().Configuration.Members), 1)
	s.opts.MaxConns = cmp.Or(opts.MaxConns, min(cmp.Or(s.svc.EtcdConns, max(spare/2, 4)), maxConns))
	s.monitor = s.svc.Monitor()
	s.refused = func() { s.monitor.Refused(monitor.Etcd) }
	s.grpc = grpc.NewServer(grpcOptions(opts.Limits)...)
	s.methods = &methods{grpc: s.grpc, byName: map[string]*method{},
		refused: s.refused, unauthenticated: s.unauthenticated,
		limits: opts.Limits, openStream: s.openStream, checkLeader: s.checkLeader}
	pb.RegisterKVServer(s.methods, &keys{Server: s})
	pb.RegisterWatchServer(s.methods, &watches{Server: s})
	pb.RegisterLeaseServer(s.methods, &leases{Server: s})
	pb.RegisterClusterServer(s.methods,
		&cluster{Server: s, membersCallback: fault.Callback{Name: "Options.Members", Log: opts.Logger}})
	pb.RegisterMaintenanceServer(s.methods, &maintenance{Server: s})
	pb.RegisterAuthServer(s.methods, &auth{Server: s})
	s.registerQueues()
	grpc_health_v1.RegisterHealthServer(s.methods, s.health)
	api, err := s.gateway()
	if err != nil {
		s.stop()
		return nil, err
	}
	handler := acceptOptions(s.refuseOtherSites(s.routes(api)))
	s.web = &http.Server{Handler: handler, ConnContext: withIdentity,
		ReadHeaderTimeout: prefaceTimeout, IdleTimeout: time.Minute, MaxHeaderBytes: maxHeaderBytes,
		ErrorLog: slog.NewLogLogger(opts.Logger.Handler(), slog.LevelDebug)}
	s.updateHealth() // gRPC starts with SERVING
	s.background.Go(func() { s.reportHealth(s.ctx) })
	s.counts.store, s.counts.wanted = s.store, make(chan kv.Revision)
	s.background.Go(func() { s.counts.run(s.ctx) })
	return s, nil
}

// useService sets the service through which all requests pass.
func (s *Server) useService() {
	s.served = service.Group{Name: s.group.Name(), Replica: bridge.Group(s.group), Store: s.store}
	if s.opts.Server != nil {
		s.svc = s.opts.Server.Internal().Service
		return
	}
	s.startOwnService()
}

// Serve accepts connections on l. It blocks until Close is called, and then returns nil. If l fails
// permanently before Close is called, Serve returns the listener's error. In both cases Serve
// closes l. Without Options.TLS or Options.Insecure, it refuses a listener off loopback.
func (s *Server) Serve(l net.Listener) error {
	if err := s.svc.AdmitPort("etcd", l, s.opts.TLS, s.opts.Insecure); err != nil {
		return fmt.Errorf("etcd: %w", err)
	}
	s.mu.Lock()
	if s.address == "" {
		s.address = cmp.Or(s.opts.Address, l.Addr().String())
	}
	s.mu.Unlock()
	if listen.Reachable(l) {
		s.reachable.Store(true)
	}
	kind := secure.ForHTTP2
	if s.opts.TLS12 {
		kind = secure.ForHTTP2WithTLS12
	}
	p := split(s.opts.TLS.Listener(l, kind, s.refused), listen.NewQuota(s.opts.MaxConns), s.svc.Budget)
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.grpc.Serve(p.grpc) }) // they end when the port does
	serving.Go(func() { _ = s.web.Serve(p.web) })
	err := p.run(func() {
		s.refused()
		s.monitor.PortFull(monitor.Etcd)
	})
	serving.Wait()
	if s.ctx.Err() != nil {
		return nil
	}
	return err
}

// Close closes all connections and listeners. Requests in progress get one second to finish,
// because clients cannot safely retry an interrupted write.
func (s *Server) Close() error {
	s.stop()
	s.health.Shutdown()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	context.AfterFunc(ctx, s.grpc.Stop)
	var web sync.WaitGroup
	web.Go(func() { _ = s.web.Shutdown(ctx) }) // Close ends the remaining connections
	s.grpc.GracefulStop()
	web.Wait()
	s.background.Wait()
	return s.web.Close()
}

// Revisions here are one more than the store's.
const revisionOffset = 1

func outRevision(r kv.Revision) int64 { return int64(r) + revisionOffset }

// inRevision converts a client's revision to the store's. REQUIRES: r is at least 1.
func inRevision(r int64) kv.Revision { return kv.Revision(r - revisionOffset) }

// idOf derives a numeric ID from a name, as etcd identifies members and clusters by number.
func idOf(name string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(name))
	return max(h.Sum64(), 1)
}

// header returns a response header with the newest revision that this node has applied.
func (s *Server) header() *pb.ResponseHeader {
	_, newest := kvmachine.Revisions(bridge.Group(s.group))
	return s.headerAt(newest)
}

func (s *Server) headerAt(r kv.Revision) *pb.ResponseHeader {
	return &pb.ResponseHeader{
		ClusterId: s.clusterID(), MemberId: idOf(s.opts.Node),
		Revision: outRevision(r), RaftTerm: uint64(s.group.Role().Term),
	}
}
