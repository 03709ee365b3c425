package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs/journal"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/node/loop"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// The groups of a World, as indexes into host.groups. A parameter named at is one of these.
const (
	kvAt = iota
	logAt
	groupCount
)

// loopKind identifies one of a node's loops.
type loopKind uint8

const (
	ownerLoop loopKind = iota
	syncerLoop
	applierLoop
	provisionerLoop
	snapshotsLoop
	peersLoop
	catalogLoop
	linkLoop
)

// usesDisk reports whether a loop of this kind waits for the disk.
func (k loopKind) usesDisk() bool {
	return k == syncerLoop || k == provisionerLoop || k == snapshotsLoop || k == catalogLoop
}

func kindOf(l *loop.Loop) loopKind {
	switch name := l.Name(); {
	case strings.HasPrefix(name, "owner"):
		return ownerLoop
	case name == "syncer":
		return syncerLoop
	case name == "applier":
		return applierLoop
	case name == "provisioner":
		return provisionerLoop
	case name == "images":
		return snapshotsLoop
	case name == "peers":
		return peersLoop
	case name == "catalog":
		return catalogLoop
	}
	return linkLoop
}

// host is what a World knows of one server.
type host struct {
	*Server
	world *World
	clock *hostClock

	// life is incremented whenever a node starts or goes down. Code of an earlier life that is
	// still on the stack belongs to a dead process.
	life int
	// forcedVoter: the operator has asked with Force to make it a voter of the store, which overrides
	// the rule that it must have the retained log. The next promotion resets it.
	forcedVoter bool

	// The fields below describe the running node, and are reset when it starts.
	loops  []*hostLoop
	groups [groupCount]*replica.Group
	seen   [groupCount]progress
	// busy is set during a turn of a loop that writes files.
	busy bool
	// ran is set if the owner loop has run since the last tick. heard is when the last frame from
	// each node arrived.
	ran         bool
	heard       map[raft.NodeID]time.Duration
	leaderships [groupCount]leadership
	// excused: a fault was injected that may stop a replica of this node.
	excused bool

	// paused is when the node's pause ends, and stalled when its disk's stall ends.
	paused, stalled time.Duration
	slow            slowDisk
	// declinedAt is when each replica last told a leader that it would refuse to lead, or 0.
	declinedAt [groupCount]time.Duration
	// downAt is when the node last went down.
	downAt time.Duration
	// full: the disk has no space at the moment.
	full bool
	// fullSince is since when each replica has known that it has no space.
	fullSince [groupCount]time.Duration
	owedTrim  owedTrim
	// diskFaults counts the active disk faults.
	diskFaults int
	// lost: the disk has lost durable data, so the node must not come back with it. gone: the node
	// will not come back.
	lost, gone bool
	// repairs say, for each loss in a plan with Damage, whether it has been repaired.
	repairs    []func() bool
	corruption corruption
	// rejoin is set from the loss of its disk until it has taken its place again.
	rejoin *rejoin
	// cameBackEmpty: it came back with an empty disk and must stay out.
	cameBackEmpty bool
	// caughtUp: the node has read the newest access state at some time since its start. hadUsers
	// and hadNone are its note of whether there were users.
	caughtUp, hadUsers, hadNone bool
	// shown is the applied index at which it last served a read of the store, in any life.
	shown raft.Index
	// knows is the highest entry format supported by the binary that last ran here.
	knows uint32
	// admitted: every other node has recognised this one.
	admitted bool
	// rotten: a bit of durable data has flipped.
	rotten bool
	// beats is when the node last sent a heartbeat for each group.
	beats [groupCount]time.Duration
	// asked: the node was given a membership change that its owner loop has not seen yet.
	asked bool
	// promised is the position that each log has to reach after damage, unless the damage is
	// detected. old is a copy of the disk from just after the cluster formed, if the plan needs
	// one.
	promised [groupCount]raft.Position
	old      *disk.Disk
	// copied is an earlier copy of the disk, and rollback describes the last reset to one. takenBack is
	// the highest index of each group that a reset may have taken.
	copied    *disk.Disk
	rollback  *rollback
	takenBack [groupCount]raft.Index
	// starts counts the scheduled starts. Only the last one takes effect.
	starts int
	// base is a lower bound of the base of each group's log.
	base [groupCount]raft.EntryID
	// epochs is the ledger directory in which each group's records were last found.
	epochs [groupCount]uint32
	// ackedTerm is the highest term in which it acknowledged an entry of each group.
	ackedTerm [groupCount]raft.Term
	// groupFiles caches the group files as a power cut would leave them.
	groupFiles [groupCount]groupFileState
	// journal caches the content of the node's journal, and directory is the ID it belongs to.
	journal   journaled
	directory journal.ID
	// waiting are the clients that wait for a reply from this node, and ownRequests the requests
	// that the simulator itself has sent to it.
	waiting     []*client
	ownRequests []*ownRequest
	batches     []*batchRequest
	appender    appender
	// topics is its index of the log, nil until it has applied something.
	topics *topicIndex
}

// hostLoop is a loop of a running node.
type hostLoop struct {
	*loop.Loop
	kind loopKind
	// held is the time until which the loop does not run, as if its goroutine were descheduled or
	// waiting for the disk.
	held    time.Duration
	running bool
}

// groupFileState is the content of a group file, cached by the versions of that file and the journal.
type groupFileState struct {
	version, journal disk.Version
	says             *ledger.Inspection
}

// progress is a replica's state when it was last checked.
type progress struct {
	commit, applied raft.Index
	term            raft.Term
	tip             ledger.Tip
	base            raft.Index
	// configuration is the entry of the active configuration.
	configuration raft.EntryID
	// format is the entry format that is active after the last entry.
	format uint32
}

// up reports whether the node is running.
func (l *host) up() bool { return l.node != nil }

// attach initializes the host for the node that has just started.
func (l *host) attach() {
	l.loops, l.directory = nil, l.node.Directory()
	l.relist()
	l.groups = [groupCount]*replica.Group{l.node.Group(kvGroup), l.node.Group(logGroup)}
	l.seen, l.knows = [groupCount]progress{}, l.format
	l.caughtUp = false
	l.busy, l.asked, l.ran, l.heard, l.leaderships = false, false, false, nil, [groupCount]leadership{}
	l.boundHistory()
	l.fullSince = [groupCount]time.Duration{}
}

// relist updates the list of loops, because those of links come and go.
func (l *host) relist() {
	var next []*hostLoop
	for _, x := range l.node.Harness().Loops() {
		at := slices.IndexFunc(l.loops, func(y *hostLoop) bool { return y.Loop == x })
		if at >= 0 {
			next = append(next, l.loops[at])
		} else {
			next = append(next, &hostLoop{Loop: x, kind: kindOf(x)})
		}
	}
	l.loops = next
}

// start starts a node on the host's disk, and reports whether it is running. A failure that no
// fault explains is a violation.
func (l *host) start() bool {
	w := l.world
	if l.repairing != nil {
		l.Kill()
	}
	l.excused = l.diskFaults > 0 || l.full
	l.life++
	l.injectStartFault()
	found, behind := l.disk.Clone(), l.lagsJournal()
	err := l.Start()
	l.clearStartFault()
	if l.repairing != nil {
		l.knows = l.format // It announces that to the peers that help it.
		w.note(traceEntry{what: refusedToStart, lane: l.number, text: err.Error()})
		return false
	}
	if err != nil {
		l.Kill()
		if l.excused || l.full || l.lost {
			l.Err = nil // an operator would look at the disk and try again
			w.coverage.add(startRefused)
			w.note(traceEntry{what: refusedToStart, lane: l.number, text: err.Error()})
			return false
		}
		w.violate(err)
		return false
	}
	if l.node == nil {
		w.coverage.add(powerCutInRecovery)
		w.note(traceEntry{what: lostPower, lane: l.number, text: "while starting"})
		return false
	}
	l.attach()
	if behind {
		w.coverage.add(journalReplayed)
	}
	if l.downAt > 0 && w.Now()-l.downAt < w.Plan.Lease {
		w.coverage.add(restartUnderLease)
	}
	w.note(traceEntry{what: started, lane: l.number})
	w.laws.checkStartDurable(l)
	l.checkCommittedRestored()
	for at, g := range l.groups {
		if fillerAt(found, at, g.Ledger().End()) {
			w.coverage.add(tornTailInFiller)
		}
	}
	return true
}

// injectStartFault sometimes injects a fault into a start: a power cut or a disk error.
func (l *host) injectStartFault() {
	w := l.world
	for at := range groupCount {
		if len(ledgersOf(l.disk, at)) > 1 {
			w.coverage.add(installInterrupted)
		}
	}
	switch profile := &w.Plan.Profile; {
	case w.chance(profile.CutStart):
		l.disk.CrashAt(l.disk.Ops() + 1 + w.random.IntN(60))
	case w.chance(profile.BadStart):
		l.excused = true
		l.disk.Inject(disk.Fault{
			Ops: [][]disk.OpKind{{disk.OpRead}, {disk.OpWrite, disk.OpZero},
				{disk.OpDatasync, disk.OpSyncDir}}[w.random.IntN(3)],
			Skip:  w.random.IntN(20),
			Count: 1,
			Evict: w.random.IntN(2) == 0,
		})
	}
}

// clearStartFault removes the faults from injectStartFault that have not fired.
func (l *host) clearStartFault() {
	if l.node != nil {
		l.disk.ClearFaults()
	}
}

// ledgersOf lists the ledger directories of a group; none when there is no group yet.
func ledgersOf(d *disk.Disk, at int) []string {
	var names []string
	d.Peek(func() { names, _ = d.List(groupDir(at)) })
	return slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, "ledger-") })
}

// fillerAt reports whether the disk has a filler record at the end of the log, which means that the
// record that should follow it in the next segment was lost.
func fillerAt(d *disk.Disk, at int, end raft.Position) bool {
	dirs := ledgersOf(d, at)
	if len(dirs) == 0 || end%worldSegment == 0 {
		return false
	}
	name := fmt.Sprintf("%s/%s/%016x.seg", groupDir(at), dirs[len(dirs)-1], end/worldSegment)
	b, ok := d.Durable(name, localPage+int64(end%worldSegment), 2)
	return ok && string(b) == "LF"
}

// groupDir is where a node keeps a group, groupFile the file in it with the hard state.
func groupDir(at int) string {
	return [...]string{"data/groups/0000000000000001", "data/groups/0000000000000002"}[at]
}
func groupFile(at int) string { return groupDir(at) + "/GROUP" }

// probe starts a node whose disk has lost data, before the node is retired. It must detect any
// damage below the durable mark.
func (l *host) probe() {
	w := l.world
	if !l.rotten {
		return
	}
	var marks [groupCount]raft.Position
	for at := range marks {
		if in, err := ledger.Inspect(l.disk, groupDir(at)); err == nil {
			marks[at] = in.DurableEnd
		}
	}
	l.excused = true
	if !l.start() {
		w.coverage.add(rotFound)
		return
	}
	for at, g := range l.groups {
		if end, least := g.Ledger().End(), max(marks[at], l.promised[at]); end < least {
			w.violate(fmt.Errorf("%s has lost group %d from %d to %d, and did not notice", l.id, at+1, end, least))
		}
	}
	l.die(true)
}

// createDirectory creates a node directory without groups on the host's disk.
func (l *host) createDirectory() error {
	n, err := instance.Open(config.Options{
		Dir:       "data",
		ID:        l.id,
		Join:      true,
		Peers:     []node.Peer{{ID: l.id, Address: l.Address()}},
		FS:        l.disk,
		Clock:     l.clock,
		Owners:    1,
		Manual:    true,
		Seed:      l.world.random.Uint64(),
		Logger:    l.cluster.opts.Logger,
		Transport: l.cluster.network.Transport(l.id),
	})
	if err != nil {
		return err
	}
	return n.Close()
}

// die takes the host's node down: by killing the process if power is true, so that it keeps what it
// wrote, and by a power cut otherwise. Some frames that it had sent still arrive.
func (l *host) die(power bool) {
	w := l.world
	if l.up() {
		l.countInterrupted()
		w.network.Flush(l.id.Name(), func(_ raft.NodeID, _ transportClass, waiting int) int {
			return w.random.IntN(waiting + 1)
		})
	}
	for len(l.waiting) > 0 {
		c := l.waiting[len(l.waiting)-1]
		l.waiting = l.waiting[:len(l.waiting)-1]
		c.dropped()
	}
	for _, d := range l.ownRequests {
		d.fail(errBroken)
	}
	for _, b := range l.batches {
		b.fail(node.ErrUncertain)
	}
	l.ownRequests, l.batches = nil, nil
	for i, g := range l.groups {
		if l.up() && g != nil {
			l.base[i] = g.Ledger().BaseID()
		}
	}
	what := lostPower
	if power {
		what = wasKilled
	}
	w.note(traceEntry{what: what, lane: l.number})
	l.loops = nil
	l.life++
	if power {
		l.Kill()
	} else {
		l.PowerCut()
	}
	l.diskFaults = 0
	l.downAt = w.Now()
	l.stalled, l.paused = 0, 0
	l.clock.wake()
}

// ops returns the number of modifying operations on the host's disk.
func (l *host) ops() int { return l.disk.Ops() }

// before is called before each operation of the host's disk. It may let other loops run in the
// middle of a write or flush.
func (l *host) before(op disk.Op) error {
	w := l.world
	if op.Kind == disk.OpStat && l.crowded() {
		w.laws.crowdedAt = w.Now()
	}
	if op.Kind < disk.OpWrite {
		return nil
	}
	if op.Kind == disk.OpDatasync || op.Kind == disk.OpSyncDir {
		l.slow.flush(w.random)
	}
	if w.active == l && l.busy && w.depth < maxDepth && w.chance(w.Plan.Profile.Between) {
		w.runDuringIO(l)
	}
	return nil
}

// woken reports whether a loop of the host may have been woken.
func (l *host) woken() bool { return l.up() && l.node.Harness().Woken() > 0 }

// letIn reports whether a node that must be kept out was accepted as a member: as a founder, or by
// a leader that sent it entries.
func (l *host) letIn() bool {
	if !l.joins && l.node.Admitted() {
		return true
	}
	return slices.ContainsFunc(l.groups[:], func(g *replica.Group) bool { return g.Ledger().Last().Index > 0 })
}
