package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// faultTargets records the targets that were chosen for a fault of the plan.
type faultTargets struct {
	host *host
	// boot is the host's boot count at the time. remove undoes an injected disk fault, which lasts
	// until the node's next start at most.
	boot   uint64
	remove func()
	// ways are the directions that were cut or held.
	ways []way
	// client is the client whose connections to hosts were cut or held.
	client *client
	hosts  []int
	// script is set for a fault in several steps.
	script *script
}

// way is a direction between two hosts.
type way struct{ from, to int }

// startFault starts a fault of the plan. A fault that finds no target does nothing.
func (w *World) startFault(i int) {
	f := &w.Plan.Faults[i]
	if w.calm {
		return
	}
	r := rand.New(rand.NewPCG(f.Draw, uint64(f.Kind)))
	c := &w.targets[i]
	silent := w.Plan.Quiet > 0 && (w.silent(kvAt) || w.silent(logAt))
	if f.Kind.affectsNetwork() {
		w.applyNetworkFault(f, c, r)
	} else if f.Kind.affectsClients() {
		w.applyClientFault(f, c, r)
	} else if f.Kind.changesMembers() {
		if !w.requestMemberChange(i, f, r) {
			return
		}
	} else if f.Kind == ElectEarly {
		if !w.electEarly(i, c, r) {
			return
		}
	} else if f.Kind == RaiseFormat {
		w.startRollingUpgrade(i, f, r)
	} else if f.Kind == Reelect {
		if !w.lateAnswerFault(i, c, r) {
			return
		}
	} else if f.Kind == Overwrite {
		if !w.overwrite(i, c, r) {
			return
		}
	} else if f.Kind == AppendBurst {
		if c.host = w.appendBurst(4 + r.IntN(16)); c.host == nil {
			return
		}
	} else if f.Kind >= firstDamage {
		if c.host = w.startDamageFault(f, r); c.host == nil {
			return
		}
	} else if f.Kind == Lull {
		w.lull = max(w.lull, w.Now()+f.For)
	} else if c.host = w.victim(f.Kind, r); c.host == nil {
		return
	} else if !w.applyNodeFault(f, c, r) {
		c.host = nil
		return
	}
	w.coverage.struck[f.Kind]++
	if silent && f.Kind != Lull && !f.Kind.changesMembers() {
		w.coverage.add(faultWhileSilent)
	}
	n := traceEntry{what: faultBegan, fault: i, text: f.Kind.String() + c.describeClientFault()}
	if c.host != nil {
		n.lane = c.host.number
	} else if len(c.ways) > 0 {
		n.lane = c.ways[0].from
	}
	if c.script != nil {
		n.lane = c.script.leader.number
	}
	n.ways = c.ways
	w.note(n)
	if f.For > 0 && !f.Kind.changesMembers() && f.Kind != RaiseFormat {
		w.schedule.add(w.Now()+f.For, faultEndEvent, 0, i)
	}
}

// changesMembers reports whether k is a request for a membership change rather than a real fault.
func (k FaultKind) changesMembers() bool {
	switch k {
	case AddNode, RemoveNode, DemoteNode, PromoteNode, ReplaceNode, ChangeMany, Prefer:
		return true
	}
	return false
}

// affectsNetwork reports whether k affects the network between nodes.
func (k FaultKind) affectsNetwork() bool {
	switch k {
	case CutOneWay, HoldOneWay, Isolate, Split, Bridge, ResetLinks, HoldAppends, Strand:
		return true
	}
	return false
}

// affectsClients reports whether k affects the network between a client and nodes.
func (k FaultKind) affectsClients() bool { return k == CutClient || k == HoldClient }

// destroysData reports whether k destroys durable data.
func (k FaultKind) destroysData() bool {
	switch k {
	case Rot, Misdirect, LoseWrite, Wipe, LoseName, OldDisk:
		return true
	}
	return false
}

// victim chooses the node for a fault, a leader half of the time. Faults that destroy data hit only
// a minority: nodes that have already lost data, and others as long as every configuration that can
// still decide keeps a quorum of intact nodes.
func (w *World) victim(k FaultKind, r *rand.Rand) *host {
	var candidates []*host
	for _, l := range w.hosts {
		if l.up() && !l.cameBackEmpty && (!k.destroysData() || l.lost || w.mayLose(l)) {
			candidates = append(candidates, l)
		}
	}
	if len(candidates) == 0 {
		return nil
	}
	if r.IntN(2) == 0 || k == FillLeader {
		for _, l := range candidates {
			if g := l.groups[r.IntN(groupCount)]; g.Role().Role == raft.Leader {
				return l
			}
		}
	}
	return candidates[r.IntN(len(candidates))]
}

// applyNodeFault applies a fault to a node. It reports whether the fault took effect.
func (w *World) applyNodeFault(f *Fault, c *faultTargets, r *rand.Rand) bool {
	l := c.host
	c.boot = l.boots
	switch f.Kind {
	case PowerCut:
		l.die(false)
		l.restartIn(f.For)
	case PowerCutAtIO:
		l.disk.CrashAt(l.disk.Ops() + 1 + r.IntN(40))
	case PowerCutAll:
		for _, x := range w.hosts {
			if x.up() {
				x.die(false)
				x.restartIn(f.For/2 + time.Duration(r.Int64N(int64(f.For))))
			}
		}
		w.coverage.add(powerCutOfAll)
	case KillProcess:
		l.die(true)
		l.restartIn(f.For)
	case Pause:
		l.paused = max(l.paused, w.Now()+f.For)
	case Freeze, Suspend:
		l.paused = max(l.paused, w.Now()+f.For)
		if f.Kind == Suspend {
			l.clock.suspend(w.Now() + f.For)
		}
		for _, x := range w.hosts {
			if x != l {
				c.ways = append(c.ways, way{x.number, l.number})
				w.countLinkFault(way{x.number, l.number}, f.Kind, 1)
			}
		}
	case StallDisk:
		l.stalled = max(l.stalled, w.Now()+f.For)
		w.noteStall(l, f.For)
	case FillDisk:
		l.full = true
		l.disk.SetCapacity(l.disk.Used() + uint64(r.IntN(64<<10)))
	case FillLeader:
		return w.fillPermanently(l)
	case NoFiles:
		c.remove = l.denyFiles()
	case Starve:
		x := l.loops[r.IntN(len(l.loops))]
		x.held = max(x.held, w.Now()+f.For)
	case Burst:
		at := r.IntN(groupCount)
		if w.Plan.Disk > 0 {
			at = logAt
		}
		w.burst(l, at, 2+r.IntN(30))
	case OldProgram:
		return w.tryOlder(l, f.For)
	case JumpClock:
		w.jumpClock(l, r)
	case HandOver:
		g := l.groups[r.IntN(groupCount)]
		if _, leased := g.LeaseRead(); leased {
			w.coverage.add(handOverUnderLease)
		}
		return g.Role().Role == raft.Leader && g.StartTransfer(w.hosts[r.IntN(len(w.hosts))].id) == nil
	default:
		return w.applyDiskFault(f, c, r)
	}
	return true
}

// applyDiskFault applies a fault to a node's disk.
func (w *World) applyDiskFault(f *Fault, c *faultTargets, r *rand.Rand) bool {
	l := c.host
	inject := func(x disk.Fault) {
		l.excused = true
		l.diskFaults++
		x.Skip, x.Count = r.IntN(20), 1+r.IntN(3)
		c.remove = l.disk.Inject(x)
	}
	switch f.Kind {
	case FailWrite:
		inject(disk.Fault{Ops: []disk.OpKind{disk.OpWrite, disk.OpZero}})
	case FailSync:
		inject(disk.Fault{Ops: []disk.OpKind{disk.OpDatasync, disk.OpSyncDir}, Evict: r.IntN(2) == 0})
	case FailRead:
		inject(disk.Fault{Ops: []disk.OpKind{disk.OpRead}})
	case Rot:
		return w.rot(l, r)
	case Misdirect, LoseWrite:
		l.excused, l.lost = true, true
		l.promised = [groupCount]raft.Position{}
		l.disk.Misplace(disk.Misplacement{
			Path:  "*.seg",
			Skip:  r.IntN(10),
			Lose:  f.Kind == LoseWrite,
			Shift: int64(1+r.IntN(64)) * disk.SectorSize,
		})
	case Wipe:
		return w.wipe(l, f)
	case LoseName:
		return w.loseName(l, r)
	case OldDisk:
		return w.oldDisk(l)
	}
	return true
}

// noteStall counts a disk stall that hits a leader for more than two election timeouts.
func (w *World) noteStall(l *host, d time.Duration) {
	for _, g := range l.groups {
		if g.Role().Role == raft.Leader && d > 2*electionTimeout {
			w.coverage.add(leaderStalled)
		}
	}
}

// applyNetworkFault cuts, holds or resets links between nodes.
func (w *World) applyNetworkFault(f *Fault, c *faultTargets, r *rand.Rand) {
	n := len(w.hosts)
	a, b := r.IntN(n), r.IntN(n-1)
	if b >= a {
		b++
	}
	parts := r.Uint64()
	all := parts>>63 == 0
	if f.Kind == Strand {
		a = w.strand(r)
	}
	apart := func(x, y int) bool { return parts>>x&1 != parts>>y&1 }
	for x := range n {
		for y := range n {
			if x == y {
				continue
			}
			severed := false
			switch f.Kind {
			case CutOneWay, HoldOneWay:
				severed = x == a && y == b
			case Isolate, Strand:
				severed = x == a || y == a
			case Split:
				severed = apart(x, y)
			case Bridge:
				severed = x != a && y != a && (n == 3 || apart(x, y))
			case HoldAppends:
				severed = x == a && (all || y == b)
			}
			if severed {
				c.ways = append(c.ways, way{x, y})
			}
		}
	}
	for _, d := range c.ways {
		w.countLinkFault(d, f.Kind, 1)
	}
	if f.Kind == ResetLinks {
		w.network.Break(w.hosts[a].id.Name(), w.hosts[b].id.Name())
	}
}

// applyClientFault cuts a client off from some nodes, or holds their replies to it.
func (w *World) applyClientFault(f *Fault, c *faultTargets, r *rand.Rand) {
	c.client = w.clients[r.IntN(len(w.clients))]
	parts := r.Uint64() | 1<<r.IntN(len(w.hosts))
	for i := range w.hosts {
		if parts>>i&1 == 1 {
			c.hosts = append(c.hosts, i)
		}
	}
	c.countClientFault(f.Kind, 1)
}

// describeClientFault names the client and the nodes of a client fault, for the trace.
func (c *faultTargets) describeClientFault() string {
	if c.client == nil {
		return ""
	}
	text := fmt.Sprintf(": c%d", c.client.number)
	for _, i := range c.hosts {
		text += fmt.Sprintf(" n%d", i+1)
	}
	return text
}

// countClientFault adds add to the count of faults between the client and each chosen host.
func (c *faultTargets) countClientFault(k FaultKind, add int) {
	for _, i := range c.hosts {
		p := c.client.barriers[i]
		if k == HoldClient {
			p.held += add
		} else {
			p.cut += add
		}
		c.client.barriers[i] = p
	}
}

// strand chooses a leader to be cut off, and asks it for writes that it can't commit.
func (w *World) strand(r *rand.Rand) int {
	at := r.IntN(groupCount)
	for _, l := range w.hosts {
		if l.up() && l.groups[at].Role().Role == raft.Leader {
			w.burst(l, at, 1+r.IntN(10)*(1+2*at))
			return l.number
		}
	}
	return r.IntN(len(w.hosts))
}

// countLinkFault adds add to the count of faults in one direction, and updates the network.
func (w *World) countLinkFault(d way, k FaultKind, add int) {
	from, to := w.hosts[d.from].id.Name(), w.hosts[d.to].id.Name()
	set := func(counts map[way]int, on, off func(from, to raft.NodeID)) {
		if counts[d] += add; counts[d] > 0 {
			on(from, to)
		} else {
			off(from, to)
		}
	}
	switch k {
	case HoldOneWay, Freeze, Suspend:
		set(w.holds, w.network.Hold, w.network.Release)
	case HoldAppends:
		set(w.appendHolds, func(from, to raft.NodeID) { w.network.HoldClass(from, to, transport.Bulk) },
			func(from, to raft.NodeID) { w.network.ReleaseClass(from, to, transport.Bulk) })
	default:
		set(w.cuts, w.network.Cut, w.network.Heal)
	}
}

// endFault ends a fault of the plan.
func (w *World) endFault(i int) {
	f, c := &w.Plan.Faults[i], &w.targets[i]
	if w.endedFaults[i] {
		return
	}
	w.endedFaults[i] = true
	w.note(traceEntry{what: faultEnded, fault: i, text: f.Kind.String(), ways: c.ways})
	if (f.Kind == Freeze || f.Kind == Suspend) && !w.calm {
		w.readAfterResume(c.host)
	}
	for _, d := range c.ways {
		w.countLinkFault(d, f.Kind, -1)
	}
	c.countClientFault(f.Kind, -1)
	if c.script != nil {
		c.script.end(w)
	}
	l := c.host
	if l == nil {
		return
	}
	if f.Kind == FillDisk || f.Kind == FillLeader {
		l.full = false
		l.disk.SetCapacity(0)
	}
	if c.remove != nil && l.boots == c.boot {
		c.remove()
		l.diskFaults--
	}
	if l.up() && l.stopped() {
		l.die(true) // as an operator does with a replica that has stopped
		l.restartIn(100 * time.Millisecond)
	}
}

// readAfterResume sends a linearizable read to a node that still believes it leads, before it receives
// any message.
func (w *World) readAfterResume(l *host) {
	for at, g := range l.groups {
		if l.up() && g.Role().Role == raft.Leader {
			w.coverage.add(thawedLeaderAsked)
			w.submitRoundRead(l, at)
		}
	}
}

// stopped reports whether a replica of the node has failed.
func (l *host) stopped() bool {
	for _, g := range l.groups {
		if g.Role().Err != nil {
			return true
		}
	}
	err := l.node.Cluster().Failed // The catalog calls no hook.
	if err != nil && !l.excused && !l.lost && !l.disk.Crashed() {
		l.world.violate(fmt.Errorf("%s: nothing was wrong with its disk: %w", l.id, err))
	}
	return err != nil
}

// wipe empties a node's disk. The others know the node by its old directory, so it must be kept out
// from then on. A node that was never added, or is being added, is skipped. Only some nodes have
// met it, so its ID would be used up: an operator who went on with that ID would create a member
// that those nodes reject (ADR 0005).
func (w *World) wipe(l *host, f *Fault) bool {
	known := false
	for at := range groupCount {
		known = known || w.laws.members[at].named(l.id)
	}
	if !l.node.Admitted() || !known || (!l.joins && w.otherFoundersWiped(l)) {
		return false
	}
	l.die(false)
	l.Empty()
	l.ackedTerm = [groupCount]raft.Term{}
	l.lost, l.cameBackEmpty, l.hadUsers, l.hadNone = false, true, false, false
	l.restartIn(f.For)
	return true
}

// otherFoundersWiped reports whether every founder except but has lost its directory. If that one lost its
// own too, they would form a new cluster with the same name, and nothing could detect the mistake
// (ADR 0003).
func (w *World) otherFoundersWiped(but *host) bool {
	return !slices.ContainsFunc(w.founders(), func(l *host) bool { return l != but && !l.cameBackEmpty })
}
