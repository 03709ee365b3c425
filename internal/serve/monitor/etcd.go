package monitor

import (
	"context"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// EtcdPort describes an etcd port, whose /metrics has etcd's names, labels and buckets.
type EtcdPort struct {
	// Store is the replica that the port serves.
	Store *replica.Group
	// MemberID returns the ID that etcd's clients see for a node's name.
	MemberID func(name string) uint64

	// methods don't change once the port serves.
	methods []*Method
	// timed is set by the first scrape. Until then no call reads the clock.
	timed atomic.Bool
}

// grpcCodes are the names of gRPC's status codes.
var grpcCodes = [...]string{"OK", "Canceled", "Unknown", "InvalidArgument", "DeadlineExceeded", "NotFound",
	"AlreadyExists", "PermissionDenied", "ResourceExhausted", "FailedPrecondition", "Aborted", "OutOfRange",
	"Unimplemented", "Internal", "Unavailable", "DataLoss", "Unauthenticated"}

// Method counts the calls of a gRPC method. It is safe for concurrent use.
type Method struct {
	port *EtcdPort
	// labels are the values of methodLabels.
	labels  [3]string
	started atomic.Uint64
	handled [len(grpcCodes)]atomic.Uint64
	seconds histogram
}

const methodLabels = "grpc_type grpc_service grpc_method"

// AddMethod adds a method to the port. kind is "unary", "server_stream" or "bidi_stream".
func (p *EtcdPort) AddMethod(kind, service, name string) *Method {
	m := &Method{port: p, labels: [...]string{kind, service, name}}
	p.methods = append(p.methods, m)
	return m
}

// Begin counts a call, and returns the argument for End.
func (m *Method) Begin() (start time.Time) {
	m.started.Add(1)
	if m.port.timed.Load() {
		start = time.Now()
	}
	return start
}

// End counts the gRPC status code of a call.
func (m *Method) End(start time.Time, code uint32) {
	if code >= uint32(len(grpcCodes)) {
		code = 2 // Unknown
	}
	m.handled[code].Add(1)
	if !start.IsZero() {
		m.seconds.observe(grpcBounds, time.Since(start))
	}
}

// etcdScrape is what the families of an etcd port read.
type etcdScrape struct {
	*EtcdPort
	status Status
}

// size is the database size that etcd's Status method reports.
func (e *etcdScrape) size() float64 {
	return float64(e.status.LogBytes() + e.Store.SnapshotBytes())
}

// etcdFamilies are the metrics that the alerts of etcd's mixin read, and a few of its dashboard.
var etcdFamilies = []family{
	ofEtcd("etcd_server_has_leader", "1 while the member knows a leader.",
		func(at *scrape) float64 {
			role := at.etcd.status.Role
			return float64(oneIf(role.Leader != "" && role.Err == nil))
		}),
	ofEtcd("etcd_server_is_leader", "1 while the member is the leader.",
		func(at *scrape) float64 {
			role := at.etcd.status.Role
			return float64(oneIf(role.Role == raft.Leader && role.Err == nil))
		}),
	ofEtcd("etcd_server_leader_changes_seen_total", "Times that the member learned of a new leader.",
		func(at *scrape) float64 { return float64(at.group(at.etcd.Store.ID()).leaderChanges.Load()) }),
	ofEtcd("etcd_server_proposals_failed_total", "Writes on the etcd port that the cluster failed to serve.",
		failedProposals),
	ofEtcd("etcd_mvcc_db_total_size_in_bytes", "Size of the store's log and its newest snapshot.",
		func(at *scrape) float64 { return at.etcd.size() }),
	// With Status's size in use, a long log would raise etcd's alert for fragmentation, which Defragment can't clear.
	ofEtcd("etcd_mvcc_db_total_size_in_use_in_bytes", "The same as etcd_mvcc_db_total_size_in_bytes.",
		func(at *scrape) float64 { return at.etcd.size() }),
	newFamily("etcd_server_quota_backend_bytes", "", "The database size plus the free space of the disk.",
		func(at *scrape) {
			if at.disk != nil {
				at.add(at.etcd.size() + float64(at.disk.free))
			}
		}),
	newFamily("etcd_debugging_mvcc_keys_total", "", "Keys in the store.", func(at *scrape) {
		if s := at.stores[0]; s != nil && s.KeysKnown {
			at.add(float64(s.Keys))
		}
	}).asGauge(),
	newFamily("etcd_network_peer_sent_failures_total", "To", "Messages to or from the peer that were dropped.",
		peerFailures),
	newFamily("etcd_disk_wal_fsync_duration_seconds", "", "Time to write and flush the store's log.",
		func(at *scrape) { at.addBuckets(&at.group(at.etcd.Store.ID()).etcdFlushes, fsyncBounds) }),
	newFamily("grpc_server_started_total", methodLabels, "Calls started.", func(at *scrape) {
		for _, m := range at.etcd.methods {
			at.add(float64(m.started.Load()), m.labels[0], m.labels[1], m.labels[2])
		}
	}),
	newFamily("grpc_server_handled_total", methodLabels+" grpc_code", "Calls completed, by status code.", handledCalls),
	newFamily("grpc_server_handling_seconds", methodLabels, "Latency of calls since the first scrape.", callSeconds),
}

// fsyncBounds and grpcBounds are etcd's buckets.
var (
	fsyncBounds = milliseconds(1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024, 2048, 4096, 8192)
	grpcBounds  = milliseconds(5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10000)
)

func milliseconds(all ...time.Duration) []time.Duration {
	for i := range all {
		all[i] *= time.Millisecond
	}
	return all
}

func ofEtcd(name, help string, value func(*scrape) float64) family {
	return newFamily(name, "", help, func(at *scrape) { at.add(value(at)) })
}

// asGauge is for a gauge that etcd has named like a counter.
func (f family) asGauge() family {
	f.kind = prometheus.GaugeValue
	return f
}

// failedProposals leaves out writes that were refused for the caller's mistake.
func failedProposals(at *scrape) (sum float64) {
	at.eachCount(Etcd, func(verb rpc.Verb, code rpc.Code, n uint64) {
		switch code {
		case rpc.CodeNotLeader, rpc.CodeBusy, rpc.CodeUncertain, rpc.CodeTimeout, rpc.CodeUnavailable,
			rpc.CodeDiskFull, rpc.CodeFailed:
			if verb.Writes() {
				sum += float64(n)
			}
		}
	})
	return sum
}

// peerFailures has a series for each other member of the store.
func peerFailures(at *scrape) {
	c, seen := at.etcd.Store.Members().Configuration, map[node.NodeID]bool{at.opts.ID.Name(): true}
	for _, member := range c.Members {
		if name := member.ID.Name(); !seen[name] { // A node that rejoins is a member twice.
			seen[name] = true
			at.add(float64(at.peer(name).dropped.Load()), strconv.FormatUint(at.etcd.MemberID(string(name)), 16))
		}
	}
}

// handledCalls leaves out the error codes that have not occurred, which would be 1,000 series.
func handledCalls(at *scrape) {
	for _, m := range at.etcd.methods {
		for code, name := range grpcCodes {
			if n := m.handled[code].Load(); n > 0 || code == 0 {
				at.add(float64(n), m.labels[0], m.labels[1], m.labels[2], name)
			}
		}
	}
}

// callSeconds leaves out the methods that were never called, except Range.
func callSeconds(at *scrape) {
	for _, m := range at.etcd.methods {
		if m.started.Load() > 0 || m.labels[2] == "Range" {
			at.addBuckets(&m.seconds, grpcBounds, m.labels[0], m.labels[1], m.labels[2])
		}
	}
}

// etcdCollector is the prometheus.Collector of an etcd port.
type etcdCollector struct {
	monitor *Monitor
	port    *EtcdPort
}

func (etcdCollector) Describe(out chan<- *prometheus.Desc) { describe(etcdFamilies, out) }

func (c etcdCollector) Collect(out chan<- prometheus.Metric) {
	c.port.timed.Store(true)
	ctx, cancel := context.WithTimeout(context.Background(), statusWait)
	defer cancel()
	at := &scrape{Monitor: c.monitor, etcd: &etcdScrape{EtcdPort: c.port}, out: out}
	disk, s := at.measureSpace(), &at.etcd.status
	s.Group = Group{ID: c.port.Store.ID(), Group: c.port.Store}
	s.Status, s.StatusErr = c.port.Store.Status(ctx)
	at.stores, at.disk = append(at.stores, storeStats(&s.Group)), disk.await(ctx)
	at.collect(etcdFamilies)
}

// maxEtcdScrapes is how many scrapes an etcd port serves at once. Others get status 503.
const maxEtcdScrapes = 8

// EtcdHandler serves the /metrics of an etcd port. The caller has to check MetricsAccess.
func (m *Monitor) EtcdHandler(port *EtcdPort) http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(etcdCollector{m, port}, collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return promhttp.HandlerFor(registry, promhttp.HandlerOpts{
		ErrorHandling: promhttp.ContinueOnError, MaxRequestsInFlight: maxEtcdScrapes,
		ErrorLog: scrapeLog{m.opts.Logger},
	})
}

// PageCheck returns the HTTP status and the reason if a request may not see a page.
type PageCheck func(*http.Request) (status int, refusal error)

// RestrictMetrics makes the admin port's restriction of /metrics known to other ports.
func (m *Monitor) RestrictMetrics(check PageCheck) { m.metricsCheck.Store(&check) }

// MetricsAccess returns the check of RestrictMetrics, or nil if the node has no server that set one.
func (m *Monitor) MetricsAccess() PageCheck {
	if check := m.metricsCheck.Load(); check != nil {
		return *check
	}
	return nil
}
