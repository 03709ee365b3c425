package sim

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/harness/manualnet"
	"github.com/ledgerkv/ledgerkv/internal/harness/sim/check"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

type transportClass = transport.Class

// World is a cluster, its clients and everything that goes wrong with them, on one goroutine and in
// virtual time.
type World struct {
	*Cluster
	Plan     Plan
	random   *rand.Rand
	schedule eventQueue
	hosts    []*host
	// ready is scratch space for the loops that can run now.
	ready   []readyLoop
	clients []*client
	// watchers watch the store.
	watchers []*watcher
	history  check.History
	// expiries records the ends of leases in the history. told holds the acknowledged writes of
	// sessions.
	expiries expiries
	told     []sessionWrite
	// streams is nil in a plan without streams.
	streams *streamModel
	// accessModels are the versions of the access state in a plan with users; the first has no users.
	// authors are the requests that proposed the store's entries, by the checksum of the body.
	accessModels []*accessModel
	authors      map[uint64][]author
	// ownedGrants are the grants with an owner, by their command, and leaseOwners those owners.
	ownedGrants map[string]ownedGrant
	leaseOwners map[model.LeaseID]string
	// newestToken is the highest fencing token that a client has received.
	newestToken model.Revision
	// unsettled is set if the checker could not decide about all keys of the history together.
	unsettled bool
	// callers counts the extra client IDs that the simulator's own requests use in the history.
	callers  int
	laws     laws
	refusals refusals
	coverage Reached
	trace    trace

	// active is the host whose turn is running, and depth the number of nested turns.
	active *host
	depth  int
	// calm disables all faults.
	calm bool
	// healed: the faults are over, and Plan.Disk limits the disks no longer.
	healed bool
	// endedFaults marks the faults of the plan that have ended.
	endedFaults []bool
	// targets holds the targets of each fault of the plan.
	targets []faultTargets
	// lull is the time until which the clients start no operations.
	lull time.Duration
	// memberRequests are the requested membership changes.
	memberRequests []*memberRequest
	// program is the highest entry format of the binary that was last rolled out to all nodes, and raises are the
	// requests to activate a format.
	program uint32
	raises  []*formatRequest
	// cuts, holds and appendHolds count the active faults in each direction.
	cuts, holds, appendHolds map[way]int
	events                   uint64
}

// readyLoop is a loop that can run now.
type readyLoop struct {
	host *host
	loop *hostLoop
	// at is its index in host.loops.
	at int
}

const (
	// eventTime is the virtual time that each event takes.
	eventTime = 2 * time.Microsecond
	// maxDepth bounds the nesting of turns.
	maxDepth = 3
	// dialEvery is how often links that are down are tried.
	dialEvery = 50 * time.Millisecond
)

// NewWorld returns the world of a plan, before any event. If record is true, the events are kept
// for a trace.
func NewWorld(p Plan, record bool, logger *slog.Logger) *World {
	w := &World{Plan: p, program: p.formatOf(p.Nodes - 1), random: rand.New(rand.NewPCG(p.Seed, 0x5eed)),
		endedFaults: make([]bool, len(p.Faults)), targets: make([]faultTargets, len(p.Faults)), cuts: map[way]int{},
		holds: map[way]int{}, appendHolds: map[way]int{}, accessModels: []*accessModel{{}},
		authors: map[uint64][]author{}}
	w.trace.record = record
	w.history.CompactsEarly = p.holdsCommits()
	w.laws.world, w.laws.segments, w.laws.compactions = w, map[segmentFile]string{}, map[model.Revision]int{}
	w.laws.installed = map[*host]installedSnapshot{}
	for at := range w.laws.indexOf {
		w.laws.indexOf[at] = map[uint64]raft.Index{}
	}
	w.laws.packs = packChecks{w.newMachine(), map[raft.Index][]packedPut{}, map[uint64]bool{}}
	if p.Streams.Count > 0 {
		w.streams = newStreamModel(w)
	}
	machines := &recordedMachines{world: w}
	w.Cluster = NewCluster(Options{
		Seed: p.Seed, Nodes: p.Nodes, Groups: worldGroups(p), Machines: machines.of,
		Logger: logger, TickInterval: p.Tick, QuietAfter: p.Quiet,
		FS:      func(d *disk.Disk) fs.FS { return w.prepare(d) },
		Clock:   func(i int) node.Clock { return w.hosts[i].clock },
		Hooks:   w.hooks,
		Repairs: p.Damage,
		Sent:    w.sent,
	})
	w.network.SetDelay(w.delay)
	for range p.Spares {
		w.Cluster.Add()
	}
	for i, s := range w.servers {
		l := &host{Server: s, world: w, clock: newHostClock(&w.Cluster.clock, 0)}
		l.format = p.formatOf(min(i, p.Nodes-1))
		l.knows = l.format
		if i < p.Nodes {
			l.clock.skew = p.Skew[i]
		}
		w.hosts = append(w.hosts, l)
	}
	for at := range w.laws.members {
		w.laws.members[at] = newMembership(w.founders())
	}
	for i := range p.Clients {
		w.clients = append(w.clients, newClient(w, i))
	}
	for i := range watchers {
		w.watchers = append(w.watchers, newWatcher(w, i))
	}
	return w
}

const (
	// worldSegment is the size of the segments of both groups, in bytes, the smallest there is.
	worldSegment = 1 << 16
	// localPage is the part of a segment file before the log's bytes (docs/internals/format/log.md, "Segment file").
	localPage = 4096
	// electionTimeout is the nodes' own default.
	electionTimeout = 500 * time.Millisecond
)

// worldGroups returns a store and a log with limits so small that a short run reaches them.
func worldGroups(p Plan) []config.GroupOptions {
	var hours [24]bool
	hours[p.TrimHour] = p.TrimHour > 0
	full := 0.0
	if p.Disk > 0 {
		full = fullShare
	}
	return []config.GroupOptions{
		{ID: 1, Name: kvGroup, SegmentSize: worldSegment, ImageEveryEntries: snapshotEvery, KeepBytes: p.storeKeepBytes(),
			TailBytes: p.Tail, AppendBytes: p.Append, InflightBytes: p.Inflight, Lease: p.Lease},
		{ID: 2, Name: logGroup, SegmentSize: worldSegment, KeepBytes: p.logKeepBytes(), KeepFor: p.KeepFor,
			TrimHours: hours, TrimAnyAgeFrom: full, TailBytes: p.Tail, AppendBytes: p.Append,
			InflightBytes: p.Inflight, Lease: p.Lease},
	}
}

// prepare hooks a disk into the world.
func (w *World) prepare(d *disk.Disk) fs.FS {
	for _, l := range w.hosts {
		if l.disk == d {
			d.Before = l.before
			if w.Plan.Disk > 0 && !w.healed {
				d.SetCapacity(w.Plan.diskOf(l.number))
			}
		}
	}
	return d
}

// delay draws how long a frame travels.
func (w *World) delay(raft.NodeID, raft.NodeID, transport.Class) time.Duration {
	profile := &w.Plan.Profile
	if w.calm {
		return time.Millisecond
	}
	d := profile.Delay + time.Duration(w.random.Int64N(int64(profile.Jitter)))
	if w.chance(profile.Spike) {
		d *= 20
	}
	return d
}

// chance returns true with probability p. It draws no random number if p is 0 or faults are disabled.
func (w *World) chance(p float64) bool { return p > 0 && !w.calm && w.random.Float64() < p }

// begin starts the nodes, the clients and the plan.
func (w *World) begin() {
	for _, l := range w.founders() {
		if !l.start() {
			l.restartIn(200 * time.Millisecond)
		}
		w.schedule.add(w.Now(), tickEvent, l.number, 0)
	}
	w.schedule.add(w.Now(), dialEvent, 0, 0)
	for i := range w.clients {
		w.schedule.add(w.Now()+100*time.Millisecond, wakeEvent, i, 0)
	}
}

// formCluster waits without faults until the nodes have recognised each other, unless the plan is Rough.
// A cluster that permanently loses a member before that never forms (ADR 0003). It then schedules
// the plan's faults.
func (w *World) formCluster() error {
	if w.calm {
		if err := w.run("the cluster's foundation", foundWithin, w.founded); err != nil {
			return err
		}
		w.calm = false
	}
	if slices.ContainsFunc(w.Plan.Faults, func(f Fault) bool { return f.Kind == OldDisk }) {
		for _, l := range w.founders() {
			l.old = l.disk.KillProcess()
		}
	}
	w.network.SetClassFaults(transport.Control, manualnet.Faults{
		Drop: w.Plan.Profile.Drop, Duplicate: w.Plan.Profile.Duplicate,
	})
	w.network.SetClassFaults(transport.Bulk, manualnet.Faults{Duplicate: w.Plan.Profile.Duplicate})
	for i, f := range w.Plan.Faults {
		w.schedule.add(w.Now()+f.At, faultEvent, 0, i)
	}
	return nil
}

// foundWithin is the longest that a cluster may take to form without faults.
const foundWithin = 5 * time.Second

// founders are the nodes with which the cluster begins.
func (w *World) founders() []*host { return w.hosts[:w.Plan.Nodes] }

// founded reports whether every founder has been admitted.
func (w *World) founded() bool {
	for _, l := range w.founders() {
		if l.up() && l.node.Admitted() {
			l.admitted = true
		}
		if !l.admitted {
			return false
		}
	}
	return true
}

// step runs one event: a scheduled one that is due, a turn of a loop, or the arrival of a frame. If
// there is none, it advances the time.
func (w *World) step() {
	w.events++
	w.Cluster.clock.now += eventTime
	now := w.Now()
	w.network.SetNow(now)
	if at, ok := w.schedule.next(); ok && at <= now {
		w.runEvent(w.schedule.take())
		return
	}
	wait := w.collect()
	due, next, travelling := w.network.Due()
	if len(w.ready)+due == 0 {
		w.skip(wait, next, travelling)
		return
	}
	if i := w.random.IntN(len(w.ready) + due); i < len(w.ready) {
		w.turn(w.ready[i])
	} else {
		w.arrive(i - len(w.ready))
	}
}

// forever is later than anything that happens.
const forever = time.Duration(1) << 62

// collect finds the loops that can run now, and returns the earliest time at which a delayed loop
// can run.
func (w *World) collect() (wait time.Duration) {
	w.ready = w.ready[:0]
	wait = forever
	now := w.Now()
	for _, l := range w.hosts {
		if !l.woken() {
			continue
		}
		left := l.node.Harness().Woken()
		for i, x := range l.loops {
			if left == 0 {
				break
			}
			if !x.Ready() {
				continue
			}
			left--
			if x.running || (l.busy && x.kind.usesDisk()) {
				continue
			}
			until := max(x.held, l.paused)
			if x.kind.usesDisk() {
				until = max(until, l.stalled)
			}
			if until <= now {
				w.ready = append(w.ready, readyLoop{l, x, i})
			} else {
				wait = min(wait, until)
			}
		}
	}
	return wait
}

// skip advances the time to the next event.
func (w *World) skip(wait, next time.Duration, travelling bool) {
	if travelling {
		wait = min(wait, next)
	}
	for {
		at, ok := w.schedule.next()
		if !ok || at > wait {
			break
		}
		// This event comes first, so there is no need to collect the loops again. The same holds
		// after it, if it was a tick that woke no loop.
		w.Cluster.clock.now = max(w.Now(), at)
		w.network.SetNow(w.Now())
		a := w.schedule.take()
		w.runEvent(a)
		if a.kind != tickEvent || w.violation != nil || w.hosts[a.who].woken() {
			return
		}
		w.events++
		w.Cluster.clock.now += eventTime
	}
	if wait != forever {
		w.Cluster.clock.now = max(w.Now(), wait-eventTime)
	}
}

// turn runs one turn of a loop.
func (w *World) turn(r readyLoop) {
	l, x := r.host, r.loop
	life, kind, asked, ops := l.life, x.kind, l.asked, 0
	w.trace.event(uint64(w.Now()), uint64(l.number)<<8|uint64(r.at))
	if kind == syncerLoop && l.slow.most > 0 {
		w.beginSlowTurn(l, x)
		return
	}
	before := w.active
	w.active, x.running = l, true
	if kind == catalogLoop || x.Name() == "scrubber" {
		w.active = nil // Like a handshake, it holds a lock while it writes, so no other event can run meanwhile.
	}
	if kind.usesDisk() {
		l.busy, ops = true, l.ops()
	}
	l.ran = l.ran || kind == ownerLoop
	w.depth++
	x.Turn()
	w.depth--
	w.active = before
	if l.life != life {
		return // the node has lost its power in the middle of the turn
	}
	x.running = false
	switch kind {
	case peersLoop:
		l.relist()
	case ownerLoop:
		l.asked = l.asked && !asked
	}
	wrote := false
	if kind.usesDisk() {
		l.busy, wrote = false, l.ops() != ops
	}
	w.delayLoop(l, x, wrote)
	w.checkAfterTurn(l, kind)
}

// delayLoop draws how long a loop is delayed after a turn. If wrote is true, it has modified the disk
// and may have to wait for it.
func (w *World) delayLoop(l *host, x *hostLoop, wrote bool) {
	profile := &w.Plan.Profile
	if w.chance(profile.Lag) {
		x.held = w.Now() + time.Duration(w.random.Int64N(int64(profile.LagFor)))
	}
	if wrote && w.chance(profile.Slow) {
		x.held = max(x.held, w.Now()+time.Duration(w.random.Int64N(int64(profile.SlowFor))))
	}
}

// checkAfterTurn checks a host after a turn of a loop. The loops of links only send, so any change seen
// after their turns was made by a loop that is still in the middle of its own.
func (w *World) checkAfterTurn(l *host, kind loopKind) {
	if l.disk.Crashed() {
		l.crashed()
		return
	}
	if kind != linkLoop || l.busy {
		w.laws.checkHost(l)
	}
	if l.cameBackEmpty && l.letIn() {
		w.violate(fmt.Errorf("%s came back with an empty disk and was let in", l.id))
	}
	l.ownRequests = slices.DeleteFunc(l.ownRequests, (*ownRequest).poll)
	l.batches = slices.DeleteFunc(l.batches, (*batchRequest).poll)
	for i := 0; i < len(l.waiting); {
		if c := l.waiting[i]; c.poll() {
			l.waiting = append(l.waiting[:i], l.waiting[i+1:]...)
		} else {
			i++
		}
	}
	if kind == applierLoop {
		w.laws.checkNoneWaiting(l)
		w.watch(l)
		w.indexTopics(l, false)
	}
}

// maybeCutPowerSoon marks a moment at which a host's files change irreversibly. It sometimes schedules a
// power cut soon after.
func (w *World) maybeCutPowerSoon(l *host) {
	if w.chance(w.Plan.Profile.CutDelicate) && !l.disk.Crashed() {
		l.disk.CrashAt(l.disk.Ops() + 1 + w.random.IntN(16))
		w.coverage.add(powerCutWhenDelicate)
	}
}

// crashed takes down a host whose disk has stopped at an I/O, and schedules its restart.
func (l *host) crashed() {
	w := l.world
	w.coverage.add(powerCutAtIO)
	l.die(w.random.IntN(3) == 0)
	l.restartIn(time.Duration(w.random.Int64N(int64(2 * time.Second))))
}

// arrive delivers the frame of the i-th link on which one has arrived.
func (w *World) arrive(i int) {
	link, bytes := w.network.DeliverDue(i)
	w.hear(link.From, link.To)
	w.trace.event(uint64(w.Now()),
		uint64(bytes)<<16|uint64(link.Class)<<8|uint64(len(link.From)+int(link.From[len(link.From)-1])^int(link.To[len(link.To)-1])<<3))
	if w.chance(w.Plan.Profile.Reset) {
		if w.network.Reset(link.From, link.To, link.Class) {
			w.note(traceEntry{what: linkReset, lane: w.number(link.From), peer: w.number(link.To)})
			w.coverage.add(resetWithFramesUnderWay)
		}
	}
}

// number returns the index of a node's host.
func (w *World) number(id raft.NodeID) int {
	for _, l := range w.hosts {
		if l.id == id || l.id.Name() == id.Name() {
			return l.number
		}
	}
	panic("sim: there is no node " + string(id))
}

// runDuringIO runs a few events while a loop is in the middle of an I/O.
func (w *World) runDuringIO(l *host) {
	for range 1 + w.random.IntN(12) {
		w.step()
		if w.violation != nil {
			return
		}
	}
	w.coverage.add(turnsWithinIO)
}

// runEvent runs a scheduled event.
func (w *World) runEvent(a scheduledEvent) {
	w.trace.event(uint64(w.Now()), 1<<32|uint64(a.kind)<<16|uint64(a.who))
	switch a.kind {
	case tickEvent:
		l := w.hosts[a.who]
		w.schedule.add(w.Now()+w.Plan.Tick, tickEvent, a.who, 0)
		if l.up() && l.paused <= w.Now() {
			w.checkLeaders(l)
			l.watchSpace()
			l.followsTrims()
			l.node.Harness().Tick()
		}
	case dialEvent:
		w.dial()
		w.schedule.add(w.Now()+dialEvery, dialEvent, 0, 0)
	case faultEvent:
		w.startFault(a.number)
	case scriptEvent:
		w.runStep(a.number, scriptStep(a.who))
	case faultEndEvent:
		w.endFault(a.number)
	case restartEvent:
		w.restart(w.hosts[a.who], a.number)
	case wakeEvent:
		w.clients[a.who].wake()
	case answerEvent:
		w.clients[a.who].answered(a.number)
	case giveUpEvent:
		w.clients[a.who].giveUp(a.number)
	case changeEvent:
		w.pollMemberRequest(a.number)
	case upgradeEvent:
		w.upgrade(w.hosts[a.who], uint32(a.number))
	case flushEvent:
		w.continueSlowTurn(w.hosts[a.who])
	case raiseEvent:
		w.pollFormatRequest(a.number)
	}
}

// dial retries the links that are down. It also checks for crashed disks: a node writes during a
// handshake, too, and before it is admitted none of its loops may run, so checkAfterTurn would not
// notice.
func (w *World) dial() {
	active := w.active
	w.active = nil
	w.rejoinRounds()
	w.network.Dial()
	for _, l := range w.hosts {
		if l.up() && l.disk.Crashed() {
			l.crashed()
		}
	}
	w.active = active
}

// restartIn schedules a host's next start, and cancels any that is already scheduled.
func (l *host) restartIn(d time.Duration) {
	l.starts++
	l.world.schedule.add(l.world.Now()+max(d, time.Millisecond), restartEvent, l.number, l.starts)
}

// restart starts a host again, or tries later.
func (w *World) restart(l *host, number int) {
	if number != l.starts || l.up() || l.gone {
		return
	}
	active := w.active
	w.active = nil // no other events run in the middle of a start
	defer func() { w.active = active }()
	if l.repairing != nil {
		l.continueRepair()
		return
	}
	if l.lost {
		l.probe()
		l.gone = true // it has lost durable data, so it must not take part any more
		w.note(traceEntry{what: stayedAway, lane: l.number})
		return
	}
	if !l.start() {
		l.restartIn(200 * time.Millisecond)
	}
}

// run steps until done returns true, or until the virtual time limit has passed.
func (w *World) run(what string, limit time.Duration, done func() bool) error {
	end := w.Now() + limit
	for !done() {
		if w.Now() > end {
			return fmt.Errorf("liveness: still waiting for %s after %v", what, limit)
		}
		w.step()
		if w.violation != nil {
			return w.violation
		}
	}
	return nil
}
