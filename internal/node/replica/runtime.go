package replica

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/base/fs/journal"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/links"
	"github.com/ledgerkv/ledgerkv/internal/node/process"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/internal/node/scrubber"
	"github.com/ledgerkv/ledgerkv/internal/node/syncer"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// Runtime runs a node's replicas: it has their loops and files. It decides nothing about who belongs to
// the cluster. What it needs from the layer that does is in above.go.
type Runtime struct {
	*process.Process
	Links *links.Links
	// files is the file system for the ledgers, whose writes one flush can make durable together.
	files *journal.FS

	events    Listener
	authority Authority
	records   Records

	raftLoops   []*raftLoop
	syncer      *syncer.Syncer
	applier     *applier
	provisioner *provisioner
	snapshots   *snapshots
	scrubber    *scrubber.Scrubber

	// pendings is a pointer, as Go's runtime refers to a pool for a while.
	pendings *request.Pool
	// sequences counts the calls of Group.NewSequence.
	sequences atomic.Uint64
	// declines is set by DeclineLeadership.
	declines atomic.Bool
	// engines detects engines that wait for space.
	engines engineWatch
	// pins detects that a member is refused for lack of space.
	pins pinWatch
	// directoryWatch detects that the directory was removed.
	directoryWatch directoryWatch
	handovers      *Handovers

	groupsMu sync.Mutex
	groups   atomic.Pointer[groupTable] // replaced as a whole by changeGroups
	rng      *rand.Rand                 // guarded by groupsMu
	closed   bool                       // guarded by groupsMu
}

// New returns the runtime of a process. files is the file system for its logs, and rng seeds its cores.
// Call [Runtime.Prepare] next.
func New(p *process.Process, files *journal.FS, rng *rand.Rand, h *Handovers, above Above) *Runtime {
	return &Runtime{Process: p, files: files, rng: rng, handovers: h, pendings: new(request.Pool),
		events: above, authority: above, records: above}
}

// Prepare reads the record of runs, and makes the loops. REQUIRES: Self is filled in.
func (n *Runtime) Prepare() error {
	n.Watchdog.Excused = n.waitsForSpace
	n.groups.Store(&groupTable{byRaftLoop: make([][]*Replica, n.Opts.Owners)})
	if err := n.loadRuns(n.records.HeldGroups()); err != nil {
		return err
	}
	n.directoryWatch.begin(&n.Opts)
	n.makeLoops()
	return nil
}

// Advance does the work of some ticks. Ticker.
func (n *Runtime) Advance(ticks int) {
	now := n.Opts.Clock.Monotonic()
	stallChanged := n.syncer.Disk.Tick(ticks, n.leadsAnyGroup)
	for _, o := range n.raftLoops {
		o.tick(now, stallChanged)
	}
	n.snapshots.tick(now)
	if due := raft.Monotonic(n.snapshots.due.Load()); due > now {
		n.Ticker.WakeBy(due)
	}
	for range ticks {
		n.runPeriodic(n.CountTick())
	}
}

// ResignForClose refuses further replicas, and gives up all leadership.
func (n *Runtime) ResignForClose() {
	n.groupsMu.Lock()
	n.closed = true
	n.groupsMu.Unlock()
	n.resignAll()
}

// StopAll ends the loops, and closes the replicas and their files. REQUIRES: the transport has stopped.
func (n *Runtime) StopAll() error {
	n.StopLoops(func() {
		for _, r := range n.Replicas() {
			if f, ok := r.opts.Factory.(statemachine.Stopper); ok {
				f.Stop() // otherwise an engine that waits for space would block the applier
			}
		}
	})
	for _, r := range n.Replicas() {
		if !r.Failed() {
			r.roles.fail(config.ErrClosed)
		}
		r.failWaiters(config.ErrClosed)
		r.driver.rounds.abandon()
		r.driver.proposer.requeueLeaderAcks()
	}
	n.syncer.Turn()
	n.snapshots.close()
	n.closeRuns()
	var errs []error
	for _, r := range n.Replicas() {
		if err := r.closeWithNode(); err != nil {
			errs = append(errs, fmt.Errorf("node: closing group %q: %w", r.opts.Name, err))
		}
	}
	return errors.Join(append(errs, n.files.Close())...)
}

// groupTable is an immutable view of a node's groups.
type groupTable struct {
	byID       map[raft.GroupID]*Replica
	order      []*Replica // by id
	data       []*Replica // order without the catalog
	byRaftLoop [][]*Replica
}

// runPeriodic does the periodic work that is due at tick t. Ticker.
func (n *Runtime) runPeriodic(t uint64) {
	n.scrubber.Tick(t)
	n.tickRuns(t)
	n.events.Tick(t)
	n.directoryWatch.tick(n, t)
	if t%process.RetryTicks == 0 {
		n.provisioner.retry()
		n.applier.retry()
		n.engines.observe(n)
		n.pins.observe(n)
	}
	n.sampleLag(t)
	if spaceIsDue := n.Links.Tick(t); spaceIsDue {
		n.provisioner.loop.Notify() // A measurement may block.
	}
}

// Replica returns the open replica of a group, or nil.
func (n *Runtime) Replica(id raft.GroupID) *Replica { return n.groups.Load().byID[id] }

// Replicas returns the open replicas by ID, including the catalog's. The slice must not be modified.
func (n *Runtime) Replicas() []*Replica { return n.groups.Load().order }

// DataReplicas returns the replicas that OpenGroup has opened.
func (n *Runtime) DataReplicas() []*Replica { return n.groups.Load().data }

func (n *Runtime) drivenBy(o *raftLoop) []*Replica {
	return n.groups.Load().byRaftLoop[slices.Index(n.raftLoops, o)]
}

// addReplica publishes an opened replica to the loops. groupsMu is held.
func (n *Runtime) addReplica(r *Replica) {
	n.changeGroups(func(byID map[raft.GroupID]*Replica) { byID[r.opts.ID] = r })
}

// Group returns the open group with the given name, or nil.
func (n *Runtime) Group(name string) *Group {
	for _, r := range n.DataReplicas() {
		if r.opts.Name == name {
			return &Group{r}
		}
	}
	return nil
}

// Groups returns the open groups, sorted by ID.
func (n *Runtime) Groups() []*Group {
	var all []*Group
	for _, r := range n.DataReplicas() {
		all = append(all, &Group{r})
	}
	return all
}

func (n *Runtime) makeLoops() {
	for i := range n.Opts.Owners {
		n.raftLoops = append(n.raftLoops, newRaftLoop(n, i))
		n.Ticker.Follow(n.raftLoops[i].loop, &n.raftLoops[i].nextTimerAt)
	}
	n.syncer = syncer.New(n.Process, n.files)
	n.applier = newApplier(n)
	n.provisioner = newProvisioner(n)
	n.snapshots = newSnapshots(n)
	n.Ticker.Follow(n.snapshots.loop, &n.snapshots.due)
	n.scrubber = scrubber.New(n.Process, scrubbedFiles{n})
	n.Links = links.New(n.Process, linkEvents{n})
}

// CatalogGroup describes the catalog's own group.
var CatalogGroup = model.HeldGroup{ID: catalog.GroupID, Name: "(catalog)", Machine: true, SegmentSize: 256 << 10}

// changeGroups replaces the group table with a changed copy. It needs no lock, and may call change
// more than once.
func (n *Runtime) changeGroups(change func(byID map[raft.GroupID]*Replica)) {
	for {
		old := n.groups.Load()
		next := &groupTable{byID: map[raft.GroupID]*Replica{}, byRaftLoop: make([][]*Replica, len(n.raftLoops))}
		maps.Copy(next.byID, old.byID)
		change(next.byID)
		for _, id := range slices.Sorted(maps.Keys(next.byID)) {
			r := next.byID[id]
			i := slices.Index(n.raftLoops, r.raftLoop)
			next.order = append(next.order, r)
			if id != catalog.GroupID {
				next.data = append(next.data, r)
			}
			next.byRaftLoop[i] = append(next.byRaftLoop[i], r)
		}
		if n.groups.CompareAndSwap(old, next) {
			n.scrubber.NoteChange()
			n.Links.Refresh()
			n.events.Changed()
			return
		}
	}
}

// ErrGroupsLocked means that [Runtime.TryWithGroupsLocked] has done nothing, and can be tried again later.
var ErrGroupsLocked = errors.New("a group is being opened")

// TryWithGroupsLocked runs f unless OpenGroup is running, which can take minutes.
func (n *Runtime) TryWithGroupsLocked(f func() error) error {
	if !n.groupsMu.TryLock() {
		return ErrGroupsLocked
	}
	defer n.groupsMu.Unlock()
	if n.closed {
		return config.ErrClosed
	}
	return f()
}

// WhileOpen runs f under groupsMu, unless the node is closed.
func (n *Runtime) WhileOpen(f func()) {
	n.groupsMu.Lock()
	defer n.groupsMu.Unlock()
	if !n.closed {
		f()
	}
}

// Random returns a number from Options.Seed. groupsMu is held.
func (n *Runtime) Random() uint64 { return n.rng.Uint64() }
