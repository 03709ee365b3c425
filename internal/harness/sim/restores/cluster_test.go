package restores

import (
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

const (
	segmentSize = 1 << 16
	// founders is the number of seeds. The other nodes join them.
	founders = 3
)

// machine is a node across its restarts.
type machine struct {
	index int
	name  string
	// host is nil while the node is down or starting.
	host atomic.Pointer[kv.Host]
	// archive is the state of the node's way to the archive.
	archive atomic.Int32
	// flushed is signaled when the node flushes a replica's files.
	flushed chan struct{}

	// The test's goroutine owns these.
	disk *disk.Disk
	// lost keeps the node down.
	lost bool
}

func (r *run) bootstrap() {
	r.bucket.files = map[string][]byte{}
	for i := range r.size {
		r.nodes = append(r.nodes, &machine{index: i, name: fmt.Sprint("n", i+1), flushed: make(chan struct{}, 1)})
	}
	r.cluster = kvtest.NewWith(r.t, len(r.nodes), kvtest.Options{
		Seed: r.seed, Engine: r.engine, Voters: r.voters, Configure: r.configure,
	})
	for _, m := range r.nodes {
		m.host.Store(r.cluster.Host(m.index))
	}
}

func (r *run) configure(i int, opts *kv.HostOptions) {
	m := r.nodes[i]
	opts.Node.TickInterval = 200 * time.Millisecond
	opts.Node.HeartbeatInterval = 330 * time.Millisecond
	opts.Node.ElectionTimeout = time.Second
	opts.Node.ScrubBytesPerSecond = -1
	opts.Node.Seeds = opts.Node.Seeds[:min(len(opts.Node.Seeds), founders)]
	for i := range opts.Groups {
		opts.Groups[i].SegmentSize = segmentSize
	}
	opts.Archive = kv.ArchiveOptions{
		Storage: storage{r, m}, RestoreIfEmpty: true, Interval: 2 * time.Second,
		Keep: r.keep, SnapshotEvery: r.snapshotEvery,
	}
	if r.reconfigure != nil {
		r.reconfigure(i, opts)
	}
	if *nodeLogs {
		opts.Node.Logger = slog.New(slog.NewTextHandler(r.output, nil)).With("machine", m.name)
	}
	// kvtest does not offer the disk's hook.
	d := reflect.ValueOf(opts.Node.FS).Elem().FieldByName("Disk").Interface().(*disk.Disk)
	d.Before = func(op disk.Op) error {
		r.observeDisk(m, d, op)
		return nil
	}
	m.disk = d
}

// start starts a node that is down, unless it is lost.
func (r *run) start(m *machine) {
	if m.lost || m.host.Load() != nil {
		return
	}
	r.logf("%s starts", m.name)
	r.free(m)
	r.cluster.Restart(m.index)
	h := r.cluster.Host(m.index)
	m.host.Store(h)
	r.ensureGroups(m, h)
}

func (r *run) crash(m *machine) {
	m.host.Store(nil)
	r.cluster.Crash(m.index)
}

func (r *run) free(m *machine) {
	r.cluster.FreeDisk(m.index)
	m.disk.SetCapacity(0)
}

func (r *run) running() []*machine {
	return slices.DeleteFunc(slices.Clone(r.nodes), func(m *machine) bool { return m.host.Load() == nil })
}

// anyHost returns a node that runs, or nil.
func (r *run) anyHost() *kv.Host {
	if running := r.running(); len(running) > 0 {
		return pick(r, running...).host.Load()
	}
	return nil
}

// loseAllDisks empties all nodes, and starts them together or one after another.
func (r *run) loseAllDisks(gap time.Duration) {
	r.logf("all disks are lost; the nodes start every %v", gap)
	for _, m := range r.nodes {
		r.crash(m)
		r.cluster.Wipe(m.index)
		m.lost = false
	}
	r.hasLostNode = false
	r.mayNeedOperator = false
	r.forgetUnarchived()
	r.round.Load().forgetProgress()
	for i, m := range r.nodes {
		r.after(time.Duration(i)*gap, func() { r.start(m) })
	}
}

// needsFounder reports whether a restored cluster may still depend on a node. It does until all founders have recorded
// their groups, and until the groups that were not postponed have a second copy.
func (r *run) needsFounder(m *machine) bool {
	others := slices.DeleteFunc(r.running(), func(other *machine) bool { return other == m })
	isOnlyThere := func(g catalog.Group) bool {
		return !g.Resumes() && !g.Dropped && !slices.ContainsFunc(others, func(other *machine) bool {
			h := other.host.Load()
			replica := h.Group(g.Name)
			return replica != nil && replica.Ledger().Last().Term >= h.Node().Timeline()
		})
	}
	return !slices.ContainsFunc(others, func(other *machine) bool {
		s := bridge.Node(other.host.Load().Node()).Loader.State()
		listed := len(s.Nodes) > 0 && s.Unlisted() == "" && (r.voters == 0 || s.Automatic())
		return listed && !slices.ContainsFunc(s.Groups, isOnlyThere)
	})
}

// describe returns what an operator can learn from the nodes.
func (r *run) describe() string {
	var all strings.Builder
	for _, m := range r.running() {
		all.WriteString("\n" + m.name + ":")
		for _, p := range m.host.Load().Problems() {
			all.WriteString("\n\t" + p.Code + ": " + p.Cause)
		}
	}
	return all.String()
}
