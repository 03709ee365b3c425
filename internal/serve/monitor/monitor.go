package monitor

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/inspect"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/secure"
)

// Options describe the node that is monitored.
type Options struct {
	ID      node.NodeID
	Cluster string
	// Peer is the address at which other nodes reach this one, for messages.
	Peer string
	// Voters is node.Options.Voters. After a restart, the catalog has no value until there is a leader.
	Voters int
	// Dir is the data directory, on FS. Default: fs.OS.
	Dir string
	FS  fs.FS
	// Groups are the groups that the node starts with, open or not. Their names must be distinct.
	Groups []Group
	// TLS is the identity whose certificates are checked; nil without TLS.
	TLS *secure.Identity
	// Logger must not block. Default: slog.Default().
	Logger *slog.Logger
	// Counters are those whose hooks the node was opened with. Default: new ones.
	Counters *Counters
	// Memory, if set, returns the node's use of its memory limit. It must not block.
	Memory func() Memory
}

// Monitor reports the metrics and health of a node, from before the node is opened until after it
// is closed. All methods are safe for concurrent use.
type Monitor struct {
	*Counters
	Archive Archive
	// Activity and Holders are filled by the service, and by the calls of an embedded store.
	Activity inspect.Activity
	Holders  inspect.Holders
	// Ages maps the *node.Group of each store that a host runs to its *inspect.Ages.
	Ages sync.Map

	opts     Options
	start    time.Time
	startup  startup
	replicas replicaSet
	// catalogLost is when the catalog was first found unavailable, or nil while it is available.
	catalogLost atomic.Pointer[time.Time]
	// linksDue is when awaitsLinks gives up, or nil once it has passed.
	linksDue atomic.Pointer[time.Time]
	// lastCluster and lastSpace are the latest looks at the cluster and the disk, or nil.
	lastCluster atomic.Pointer[clusterLook]
	lastSpace   atomic.Pointer[space]
	// node is nil while it is being opened.
	node       atomic.Pointer[instance.Node]
	clientPort atomic.Pointer[clientPort]
	// failure is set if the host has lost its node.
	failure atomic.Pointer[string]
	// noDirSync is set if the data directory can't be synced.
	noDirSync atomic.Pointer[string]
	// budget is nil on a node without ports.
	budget atomic.Pointer[budget.Budget]
	// metricsCheck is nil on a node without a client port.
	metricsCheck atomic.Pointer[PageCheck]
	space        sharedCall[space]
	counting     sync.Once
	// summarize is summarizeConsumers. Tests replace it.
	summarize func(*kvmachine.Machine) (ConsumerSummary, error)

	// mu orders the start of a job against Close.
	mu   sync.Mutex
	ctx  context.Context
	stop context.CancelFunc
	jobs sync.WaitGroup
}

type clientPort struct {
	version  string
	conns    func() int
	maxConns int
}

// New returns a monitor, which the caller must close.
func New(opts Options) *Monitor {
	if opts.Counters == nil {
		opts.Counters = new(Counters)
	}
	opts.Logger = cmp.Or(opts.Logger, slog.Default())
	m := &Monitor{Counters: opts.Counters, opts: opts, start: time.Now(), summarize: summarizeConsumers}
	m.ctx, m.stop = context.WithCancel(context.Background())
	m.SetClientPort("", func() int { return 0 }, 0)
	for _, g := range opts.Groups {
		m.SetGroup(g)
	}
	return m
}

// Start logs changes of the node's health, until Close.
func (m *Monitor) Start() { m.run(m.logHealth) }

// SetNode records that the node is open.
func (m *Monitor) SetNode(n *instance.Node) {
	if err := fs.MissingDirSync(cmp.Or(m.opts.FS, fs.OS), m.opts.Dir); err != nil {
		m.noDirSync.Store(new(err.Error()))
	}
	if m.node.Swap(n) != n {
		m.linksDue.Store(new(time.Now().Add(linkWait)))
		m.startup.begin()
		m.lastCluster.Store(nil)
		m.catalogLost.Store(nil)
	}
}

// Fail records why the host has no running node any more. That fails /livez.
func (m *Monitor) Fail(reason string) { m.failure.Store(&reason) }

// SetClientPort adds the server's version, its connections and their limit to the metrics.
func (m *Monitor) SetClientPort(version string, conns func() int, maxConns int) {
	m.clientPort.Store(&clientPort{version, conns, maxConns})
}

// Uptime returns the time since New.
func (m *Monitor) Uptime() time.Duration { return time.Since(m.start) }

// Close makes the node unready and waits for the monitor's goroutines. Metrics and checks still work.
func (m *Monitor) Close() {
	m.mu.Lock()
	m.stop()
	m.mu.Unlock()
	m.jobs.Wait()
}

// run starts a job that ends with m.ctx, unless the monitor is closed.
func (m *Monitor) run(job func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.ctx.Err() == nil {
		m.jobs.Go(job)
	}
}

// SetBudget names the memory budget of the node's ports.
func (m *Monitor) SetBudget(b *budget.Budget) { m.budget.Store(b) }
