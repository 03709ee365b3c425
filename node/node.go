package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/fs/journal"
	"github.com/ledgerkv/ledgerkv/internal/base/listen"
	"github.com/ledgerkv/ledgerkv/internal/base/lookup"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// HighestFormat is the highest entry format that this release supports. An entry format is a
// version number that determines which kinds of entries a Raft log can contain. Each group's log
// records which format is active (docs/internals/format.md, "Format entries").
const HighestFormat = datadir.HighestFormat

// ProtocolVersion is the lowest version of the node-to-node protocol that this release supports.
// It is that of the previous release. Nodes can only connect if they have a version in common.
const ProtocolVersion = transport.ProtocolVersion

const (
	// highestProtocol is the newest version of the peer protocol that this program speaks.
	highestProtocol = 14
	// uploadProtocol is the first one whose nodes read catalog format 5.
	uploadProtocol = 14
	// baseFormatProtocol is the first one whose leaders write the base format without being asked.
	baseFormatProtocol = 13
	// replaceProtocol is the first one whose nodes read catalog format 4.
	replaceProtocol = 13
	// taggedBeatProtocol is the first one whose nodes read kindTaggedBeat.
	taggedBeatProtocol = 13
)

// Node is one instance of LedgerKV in a cluster. It hosts groups, and runs the event loops that do
// their work (see Loop).
type Node struct {
	groupLoader *groupLoader
	internals   internals
	// retired: another node will follow this one. startedOver: the directory has data that was set aside.
	retired     atomic.Bool
	startedOver bool

	opts Options
	// boot is a random number that names this run of the process.
	boot      uint64
	rng       *rand.Rand // guarded by groupsMu
	transport transport.Transport
	lock      io.Closer
	// files is the file system for the ledgers, whose writes one flush can make durable together.
	files *journal.FS
	// cluster and directory identify the owner of these files, as in the node file. They never change.
	cluster   [16]byte
	directory UUID

	owners      []*owner
	syncer      *syncer
	applier     *applier
	provisioner *provisioner
	snapshots   *snapshots
	scrubber    *scrubber
	peers       *peers
	catalog     *catalogLoop
	ticker      *ticker
	// loops are those that every node has. The links' loops come and go, and are not included.
	loops []*Loop

	// pendings holds Pendings for reuse. It is a pointer, as the runtime refers to a pool for a while.
	pendings *sync.Pool
	// sequences counts the calls of Group.NewSequence.
	sequences atomic.Uint64
	// declines is set by DeclineLeadership.
	declines atomic.Bool
	// disk detects a flush that hangs.
	disk diskWatch
	// watchdog watches the loops and the hooks; under Options.Manual it is not started.
	watchdog watchdog
	// flushLog waits, for a limited time, until the handler of Options.Logger has every line.
	flushLog func()
	// engines detects engines that wait for space.
	engines engineWatch
	// pins detects that a member is refused for lack of space.
	pins pinWatch
	// runs, clones and directoryWatch detect that the directory was rolled back, copied or removed.
	runs           runLog
	clones         *cloneWatch
	directoryWatch directoryWatch
	// ticks counts the ticks since admission, ticksBeforeAdmission those before.
	ticks, ticksBeforeAdmission atomic.Uint64

	identity   nodeIdentity
	fence      fence
	split      splitWatch
	join       joinState
	witness    witnessState
	locator    *locator
	knownNodes *knownNodes
	// dialErrors maps a peer's address to the reason why the last attempt to reach it failed.
	dialErrors sync.Map

	groupsMu sync.Mutex
	groups   atomic.Pointer[groupTable] // replaced as a whole by changeGroups
	closed   bool
	closing  sync.Once
	// closeBegun: Close was called. An OpenGroup that is under way sees it and fails soon, as Close
	// waits for it.
	closeBegun atomic.Bool
	closeErr   error // of the first Close; closing guards it

	// woken is how many loops have been woken and have not turned since, for a harness.
	woken atomic.Int64
	// started: every loop has a goroutine. It is set before the first one runs.
	started bool
	stop    chan struct{}
	stopped sync.WaitGroup
}

// groupTable is an immutable view of a node's groups.
type groupTable struct {
	byID  map[raft.GroupID]*replica
	order []*replica // by id
	data  []*replica // order without the catalog
	owned [][]*replica
}

func (n *Node) makeLoops() {
	for i := range n.opts.Owners {
		n.owners = append(n.owners, newOwner(n, i))
		n.loops = append(n.loops, n.owners[i].loop)
		n.ticker.follow(n.owners[i].loop, &n.owners[i].nextTimerAt)
	}
	n.syncer, n.applier, n.provisioner, n.snapshots = newSyncer(n), newApplier(n), newProvisioner(n), newSnapshots(n)
	n.ticker.follow(n.snapshots.loop, &n.snapshots.due)
	n.scrubber = newScrubber(n)
	n.peers = newPeers(n)
	n.catalog = newCatalogLoop(n)
	n.loops = append(n.loops,
		n.syncer.loop, n.applier.loop, n.provisioner.loop, n.snapshots.loop, n.scrubber.loop, n.peers.loop,
		n.catalog.loop)
}

// wakeLoops makes every loop take a turn. It must follow a change to stateFounder or stateJoiner, because the loops
// put off their work in the other states.
func (n *Node) wakeLoops() {
	for _, l := range n.allLoops() {
		l.notify()
	}
}

// connect starts the transport, when the node has peers or an address.
func (n *Node) connect() error {
	if n.transport == nil && n.opts.Listen == "" {
		return nil
	}
	if n.transport == nil {
		// A connection that timed out would start an election before LeaderTimeout has passed.
		timeout := max(5*time.Second, n.opts.LeaderTimeout)
		t, err := transport.NewTCP(transport.TCPOptions{Address: n.opts.Listen, Logger: n.opts.Logger, Timeout: timeout,
			Dial: n.dial, TLS: n.opts.TLS, Insecure: n.opts.Insecure, MaxHandshakes: fs.MaxHandshakes(fs.MaxFiles())})
		if err != nil {
			return err
		}
		n.transport = t
	}
	n.peers.turn()
	n.warnUnreachable()
	hello := transport.Hello{
		Protocol: transport.Range{Min: ProtocolVersion, Max: highestProtocol},
		Format:   transport.Range{Min: ledger.FormatInitial, Max: n.opts.Format},
		Cluster:  n.cluster, ClusterName: n.opts.Cluster, Node: n.ID(), Directory: n.directory,
		Address: n.address(), Client: n.opts.Client,
		Newcomer: !n.identity.nodeFile().Admitted && !n.identity.joined() && len(n.opts.Peers) > 1,
	}
	if err := n.startTransport(hello); err != nil {
		return errors.Join(err, n.transport.Close())
	}
	return nil
}

// address returns the address that this node advertises to its peers: the one it listens on, unless
// Options.Peers has a more widely reachable one for it. Listen wins a tie, as Peers may be out of
// date after the node has moved.
func (n *Node) address() string {
	candidates := []string{n.opts.Listen}
	for _, p := range n.opts.Peers {
		if p.ID == n.opts.ID {
			candidates = append(candidates, p.Address)
		}
	}
	return listen.MostReachable(append(candidates, n.transport.Addr())...)
}

// warnUnreachable warns if an address of this node works on its own machine only, and other members
// are elsewhere: peers or clients would look for the node on their own machine.
func (n *Node) warnUnreachable() {
	elsewhere := func(p Peer) bool {
		return p.ID != n.opts.ID && listen.Reachability(p.Address) == listen.OtherMachines
	}
	if !slices.ContainsFunc(n.opts.Peers, elsewhere) {
		return
	}
	for _, a := range []struct{ whom, address string }{{"peers", n.address()}, {"clients", n.opts.Client}} {
		if listen.Reachability(a.address) == listen.ThisMachine {
			n.opts.Logger.Warn("this node advertises an address that other machines can't reach; "+
				"configure one that they can", "whom", a.whom, "address", a.address)
		}
	}
}

// start runs every loop in its own goroutine, and starts the ticker.
func (n *Node) start() {
	n.started = true
	n.join.endLookups = lookup.System.Hold()
	n.watchdog.Start()
	for _, l := range n.allLoops() {
		n.run(l, nil)
	}
	n.locator.start()
	n.identity.check.start()
	task := &watchedTask{Name: "ticker", Timeout: promptStep}
	n.watchdog.Watch(task)
	woken := n.ticker.start()
	n.stopped.Go(func() {
		for {
			select {
			case <-woken:
				task.Run(func() { n.runTicks(n.ticker.next()) })
			case <-n.stop:
				return
			}
		}
	})
}

// run runs a loop in a new goroutine, until the node or quit is closed.
func (n *Node) run(l *Loop, quit <-chan struct{}) {
	unwatch := n.watchdog.Watch(&l.task)
	n.stopped.Go(func() {
		defer unwatch()
		l.run(n.stop, quit)
	})
}

// admissionTicks is the interval between attempts to record that the node is admitted.
const admissionTicks = 100

// retryTicks is the interval at which loops retry work that ran out of space.
const retryTicks = 16

// runTicks does the work of the ticks that have passed since the last call. Ticker.
func (n *Node) runTicks(ticks int) {
	if !n.identity.admitted() {
		n.ticker.wakeAtNextTick()
		if n.ticksBeforeAdmission.Add(1)%admissionTicks == 0 { // the disk may have been full at the last attempt
			n.identity.retryFounding()
		}
		return
	}
	now := n.opts.Clock.Monotonic()
	stallChanged := n.disk.tick(n, ticks)
	for _, o := range n.owners {
		o.tick(now, stallChanged)
	}
	n.snapshots.tick(now)
	if due := raft.Monotonic(n.snapshots.due.Load()); due > now {
		n.ticker.wakeBy(due)
	}
	for range ticks {
		n.runPeriodic(n.ticks.Add(1))
	}
}

// runPeriodic does the periodic work that is due at tick t. Ticker.
func (n *Node) runPeriodic(t uint64) {
	n.scrubber.tick(t)
	n.runs.tick(t)
	n.catalog.tick(t)
	n.locator.tick(t)
	n.directoryWatch.tick(n, t)
	if t%retryTicks == 0 {
		n.provisioner.retry()
		n.applier.retry()
		n.engines.observe(n)
		n.pins.observe(n)
	}
	n.sampleLag(t)
	n.peers.shareClock(t)
	n.peers.requestSpace(t)
	n.peers.heartbeat(t)
	if t%recheckTicks == 0 && n.peers.recheck.Load() {
		n.peers.loop.notify()
	}
}

// allLoops returns the node's current event loops. The set changes when peers are added or removed.
func (n *Node) allLoops() []*Loop {
	return append(slices.Clone(n.loops), n.peers.table.Load().loops...)
}

// ID returns the ID under which the node is a member of its groups. That ID is Options.ID, unless
// the node has rejoined the cluster with a new data directory. A rejoined node's ID has a suffix,
// as in "n2~5f0c91ab". The ID does not change once the node is a member of a running group.
func (n *Node) ID() NodeID { return *n.identity.id.Load() }

// Directory returns the UUID of the node's directory.
func (n *Node) Directory() UUID { return n.directory }

// Format returns the highest entry format that the node supports; see [Group.Format].
func (n *Node) Format() uint32 { return n.opts.Format }

// Space returns the free and total bytes of the device that holds the node's directory. It blocks
// if the device does not respond.
func (n *Node) Space() (free, total uint64, err error) { return n.opts.FS.Space(n.opts.Dir) }

// Addr returns the address on which the node listens for peers, or "" if it has no peer port.
func (n *Node) Addr() string {
	if n.transport == nil {
		return ""
	}
	return n.transport.Addr()
}

// Admitted reports whether the node takes part in its groups. An initial member (see Options.Peers)
// with a new directory is admitted once all other initial members have accepted it.
func (n *Node) Admitted() bool { return n.identity.admitted() }

func (n *Node) replica(id raft.GroupID) *replica { return n.groups.Load().byID[id] }

func (n *Node) replicas() []*replica { return n.groups.Load().order }

// dataReplicas returns the replicas that OpenGroup has opened.
func (n *Node) dataReplicas() []*replica { return n.groups.Load().data }

func (n *Node) ownedBy(o *owner) []*replica {
	return n.groups.Load().owned[slices.Index(n.owners, o)]
}

// addReplica publishes an opened replica to the loops. groupsMu is held.
func (n *Node) addReplica(r *replica) {
	n.changeGroups(func(byID map[GroupID]*replica) { byID[r.opts.ID] = r })
}

// Group returns the open group with the given name, or nil.
func (n *Node) Group(name string) *Group {
	for _, r := range n.dataReplicas() {
		if r.opts.Name == name {
			return &Group{r}
		}
	}
	return nil
}

// Groups returns the open groups, sorted by ID.
func (n *Node) Groups() []*Group {
	var all []*Group
	for _, r := range n.dataReplicas() {
		all = append(all, &Group{r})
	}
	return all
}

// WaitAdmitted blocks until this node takes part in its groups (see [Node.Admitted]), the node is
// closed, or ctx is done.
func (n *Node) WaitAdmitted(ctx context.Context) error {
	t := time.NewTicker(n.opts.TickInterval)
	defer t.Stop()
	for !n.identity.admitted() {
		select {
		case <-t.C:
		case <-n.stop:
			return ErrClosed
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", ErrNotAdmitted, ctx.Err())
		}
	}
	return nil
}

// Close stops the node and waits for all its goroutines. It flushes the logs and state machines,
// and unlocks the directory. Calls that are still waiting fail with ErrClosed. A waiting write that
// may still be committed fails with ErrUncertain. A concurrent call of [Node.OpenGroup] is
// interrupted and fails with ErrClosed. All diagnostic log messages have been written when Close
// returns, unless the handler of Options.Logger blocks.
//
// Further calls of Close wait for the first call and return the same result. Do not call Close from
// a callback in [Hooks].
func (n *Node) Close() error {
	defer n.flushLog()
	n.closeBegun.Store(true)
	n.closing.Do(func() { n.closeErr = n.close() })
	return n.closeErr
}

// close stops the parts in the order described in docs/internals/threads.md, "Shutdown".
func (n *Node) close() error {
	n.groupsMu.Lock()
	n.closed = true
	n.groupsMu.Unlock()

	n.resignAll()
	retired := n.retired.Load()
	errs := []error{n.stopTransport(retired)}
	close(n.stop)
	for _, r := range n.replicas() {
		if f, ok := r.opts.Factory.(statemachine.Stopper); ok {
			f.Stop() // otherwise an engine that waits for space would block the applier
		}
	}
	n.stopped.Wait()
	n.join.stopLookups()
	n.watchdog.Close()
	for _, r := range n.replicas() {
		if !r.failed() {
			r.roles.fail(ErrClosed)
		}
		r.failWaiters(ErrClosed)
		r.driver.rounds.abandon()
		r.driver.proposer.requeueLeaderAcks()
	}
	n.syncer.turn()
	n.snapshots.close()
	n.runs.close()
	for _, r := range n.replicas() {
		if err := r.closeWithNode(); err != nil {
			errs = append(errs, fmt.Errorf("node: closing group %q: %w", r.opts.Name, err))
		}
	}
	errs = append(errs, n.files.Close())
	if retired {
		n.internals.Succession.keep(n)
	} else {
		errs = append(errs, n.lock.Close())
	}
	return errors.Join(errs...)
}

// stopping reports whether Close has begun to end the loops.
func (n *Node) stopping() bool {
	select {
	case <-n.stop:
		return true
	default:
		return false
	}
}
