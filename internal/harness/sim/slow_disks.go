package sim

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/raft"
)

// slowestFlush is the longest flush with which default settings have to work.
const slowestFlush = 2 * time.Second

// diskSteps are the steps of the plans from DrawSlowDisks. Each begins and ends with fast disks.
var diskSteps = map[string]func(*networkRun, *rand.Rand) error{
	"slow disks":    func(n *networkRun, r *rand.Rand) error { return n.slowDisks(r, n.Plan.Nodes) },
	"slow majority": func(n *networkRun, r *rand.Rand) error { return n.slowDisks(r, n.Plan.Nodes/2+1) },
	"stall leader":  (*networkRun).stallLeader,
	"hung disk":     (*networkRun).hangDisk,
}

// DrawSlowDisks returns a plan with a fast Network, in which all disks or a majority of them become slow.
func DrawSlowDisks(seed uint64) Plan {
	r := rand.New(rand.NewPCG(seed, 0xd15c))
	p := DrawNetwork(seed)
	for _, row := range p.Network.Paths {
		for to := range row {
			row[to] = Path{BytesPerSecond: leastBandwidth << 10}
		}
	}
	kind := []string{"slow disks", "slow majority"}[r.IntN(2)]
	p.Network.Steps = []NetworkStep{{kind, r.Uint64()}, {"stall leader", r.Uint64()}, {"hung disk", r.Uint64()}}
	return p
}

// slowDisk delays the flushes of a host's syncer. The syncer's turn is a coroutine, which each flush suspends.
type slowDisk struct {
	// A flush takes between least and most. The disk is fast if most is 0.
	least, most time.Duration
	// resume continues the turn. It is nil between turns.
	resume func() (flush time.Duration, suspended bool)
	// suspend is set while the turn runs.
	suspend func(flush time.Duration) bool
	// until is when the current flush ends.
	until time.Duration
}

// beginSlowTurn runs a turn of the syncer up to its first flush.
func (w *World) beginSlowTurn(l *host, x *hostLoop) {
	d, life := &l.slow, l.life
	l.busy, x.running = true, true
	d.resume, _ = iter.Pull(func(yield func(time.Duration) bool) {
		d.suspend = yield
		x.Turn()
		d.suspend = nil
		if l.life == life {
			l.busy, x.running = false, false
			w.checkAfterTurn(l, syncerLoop)
		}
	})
	w.continueSlowTurn(l)
}

// continueSlowTurn runs a suspended turn up to its next flush, or its end.
func (w *World) continueSlowTurn(l *host) {
	d := &l.slow
	if d.resume == nil || w.Now() < d.until {
		return
	}
	flush, suspended := d.resume()
	if !suspended {
		d.resume = nil
		return
	}
	d.until = w.Now() + flush
	w.schedule.add(d.until, flushEvent, l.number, 0)
}

// flush lets the time of a flush pass, if the syncer has called it.
func (d *slowDisk) flush(r *rand.Rand) {
	suspend := d.suspend
	if suspend == nil || d.most == 0 {
		return
	}
	d.suspend = nil
	suspend(between(r, d.least, d.most))
	d.suspend = suspend
}

// speedUp makes a disk fast, and ends its current flush.
func (w *World) speedUp(l *host) {
	l.slow.most, l.slow.until = 0, 0
	w.continueSlowTurn(l)
}

func (n *networkRun) allowElections() {
	for _, group := range []raft.GroupID{kvAt + 1, logAt + 1, catalog.GroupID} {
		n.electionsUntil[group] = forever
	}
}

// slowDisks slows the disks of some voters. The groups must keep their leaders, and replace one that is killed.
func (n *networkRun) slowDisks(r *rand.Rand, count int) error {
	most := min(between(r, 400*time.Millisecond, slowestFlush*5/4), slowestFlush)
	least := between(r, most/2, most-time.Millisecond)
	for _, i := range r.Perm(n.Plan.Nodes)[:count] {
		l := n.hosts[i]
		l.slow.least, l.slow.most = least, most
		n.note(traceEntry{what: phaseBegan, text: fmt.Sprintf("%s flushes in %v to %v", l.id, least, most)})
	}
	someFast := count < n.Plan.Nodes
	if err := n.serveSlowly(someFast); err != nil {
		return err
	}
	old := n.leader(n.connected, r.IntN(groupCount))
	before := n.written
	n.disconnect(old, true)
	n.speedUp(old)
	if err := n.within(settleBound, 0, n.writing(n.leaderless)); err != nil {
		return err
	}
	if err := n.serveSlowly(someFast); err != nil {
		return err
	}
	for _, l := range n.hosts {
		n.speedUp(l)
	}
	n.reconnect(old)
	return n.catchUp(before, nil)
}

// serveSlowly requires all operations, and no election. If some disks are fast, their nodes may take over first.
func (n *networkRun) serveSlowly(someFast bool) error {
	if someFast {
		n.allowElections()
		if err := n.keepWriting(n.limit(settleBound, 0)); err != nil {
			return err
		}
	}
	n.forbidElections()
	for at := range groupCount {
		if l := n.leader(n.connected, at); l != nil {
			n.decided[raft.GroupID(at+1)] = l.groups[at].Role().Term
		}
	}
	if err := n.keepWriting(5 * time.Second); err != nil {
		return err
	}
	if what := n.leaderless(); what != "" {
		return fmt.Errorf("availability: slow disks leave the cluster without %s", what)
	}
	return n.serveAll()
}

// writing returns missing, with the side effect of keeping a write in progress in each group that has a leader.
func (n *networkRun) writing(missing func() string) func() string {
	var writes [groupCount]*probe
	var next time.Duration
	return func() string {
		if n.Now() < next {
			return missing()
		}
		next = n.Now() + 100*time.Millisecond
		for at, p := range writes {
			if (p == nil || p.ended()) && n.leader(n.connected, at) != nil {
				writes[at] = n.startWrites(at, 1, 100)[0]
			}
		}
		return missing()
	}
}

func (n *networkRun) keepWriting(d time.Duration) error {
	end := n.Now() + d
	return n.within(bound{fixed: 2 * d}, 0, n.writing(func() string {
		if n.Now() < end {
			return "time to pass"
		}
		return ""
	}))
}

// stallLeader makes only a leader's disk hang. Its node must lose all its groups at once, even an idle one.
func (n *networkRun) stallLeader(r *rand.Rand) error {
	if err := n.keepWriting(time.Second); err != nil {
		return err
	}
	at := r.IntN(groupCount)
	old := n.leader(n.connected, at)
	before := n.written
	n.allowElections()
	old.slow.least, old.slow.most = time.Minute, time.Hour
	n.startWrites(at, 1, 100)
	n.connected = without(n.connected, old)
	if err := n.within(stallBound, 0, n.leaderless); err != nil {
		return err
	}
	n.speedUp(old)
	n.connected = append(n.connected, old)
	return n.catchUp(before, nil)
}

// hangDisk makes the disk of a leader or a follower hang while every replica has callers without a deadline.
// Their writes must end before the disk works again, and the other nodes must serve all operations.
func (n *networkRun) hangDisk(r *rand.Rand) error {
	if err := n.keepWriting(time.Second); err != nil { // The nodes learn that their disks are fast.
		return err
	}
	hung := n.leader(n.connected, r.IntN(groupCount))
	if r.IntN(2) == 0 {
		hung = without(n.connected, hung)[r.IntN(len(n.connected)-1)]
	}
	before := n.written
	n.allowElections()
	n.note(traceEntry{what: phaseBegan, text: fmt.Sprintf("the disk of %s hangs", hung.id)})
	hung.slow.least, hung.slow.most = time.Minute, time.Hour
	var writes []*probe
	for _, l := range n.connected {
		c := n.clients[l.number]
		writes = append(writes,
			n.start(l, "the end of a put", putOf(fmt.Appendf(nil, "hung/%s", l.id), c.paddedValue(100))),
			n.start(l, "the end of an append", appendOf(c.paddedValue(100))))
	}
	n.connected = without(n.connected, hung)
	if err := n.within(hungBound, 0, func() string { return n.unended(writes) }); err != nil {
		return err
	}
	for _, p := range writes {
		if p.served && p.host == hung {
			return fmt.Errorf("visibility: %s is a success, although that node can't apply the write", p.name)
		}
	}
	if err := n.serveAll(); err != nil {
		return err
	}
	n.speedUp(hung)
	n.connected = append(n.connected, hung)
	return n.catchUp(before, nil)
}
