package sim

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// networkRun runs a plan with a Network. It has no background faults and no clients that retry.
type networkRun struct {
	*World
	// connected are the members that run and reach each other. They include a majority.
	connected []*host
	// electionsUntil is the time up to which a fault or a transfer explains elections in each group.
	electionsUntil map[raft.GroupID]time.Duration
	// decided is a term of each group whose election is over. Slow disks may still hold back its requests for votes.
	decided map[raft.GroupID]raft.Term
	// inCatalog marks the hosts that have sent or answered a heartbeat of the catalog.
	inCatalog map[int]bool
	// written counts the bytes that were written to each group, and traffic those sent on each path.
	written [groupCount]int
	traffic map[way]int
}

// networkSteps are the kinds of steps. Each begins and ends with all replicas connected and caught up.
var networkSteps = map[string]func(*networkRun, *rand.Rand) error{
	"load":        (*networkRun).load,
	"transfer":    (*networkRun).transfer,
	"kill leader": func(n *networkRun, r *rand.Rand) error { return n.loseLeader(r, true) },
	"cut leader":  func(n *networkRun, r *rand.Rand) error { return n.loseLeader(r, false) },
	"lag":         func(n *networkRun, r *rand.Rand) error { return n.loseFollower(r, false) },
	"snapshot":    func(n *networkRun, r *rand.Rand) error { return n.loseFollower(r, true) },
	"idle":        (*networkRun).idle,
}

// playNetwork is play for a plan with a Network.
func (w *World) playNetwork() error {
	n := newNetworkRun(w)
	if err := n.form(); err != nil {
		return err
	}
	for _, s := range w.Plan.Network.Steps {
		w.note(traceEntry{what: phaseBegan, text: s.Kind})
		if err := s.function()(n, rand.New(rand.NewPCG(s.Draw, 0))); err != nil {
			return fmt.Errorf("%w (step %q)", err, s.Kind)
		}
	}
	if err := n.serveAll(); err != nil {
		return err
	}
	if err := w.run("convergence", convergeWithin, func() bool { return w.converged(w.hosts) }); err != nil {
		return err
	}
	return w.compareAll()
}

func newNetworkRun(w *World) *networkRun {
	n := &networkRun{World: w, connected: slices.Clone(w.founders()), decided: map[raft.GroupID]raft.Term{},
		electionsUntil: map[raft.GroupID]time.Duration{}, inCatalog: map[int]bool{}, traffic: map[way]int{}}
	w.calm = true
	w.sends = n.countTraffic
	w.opts.Sent = func(from *Server, to raft.NodeID, group raft.GroupID, m *raft.Message) {
		w.sent(from, to, group, m)
		n.checkElection(from, group, m)
		if group == catalog.GroupID && (m.Type == raft.MsgHeartbeat || m.Type == raft.MsgHeartbeatResp) {
			n.inCatalog[from.number] = true
		}
	}
	for _, c := range w.clients {
		c.stopped = true
	}
	for _, from := range w.hosts {
		for _, to := range without(w.hosts, from) {
			path := w.Plan.Network.Paths[from.number][to.number]
			w.network.SetPath(from.id, to.id, path.Delay, path.BytesPerSecond)
		}
	}
	return n
}

// form starts the cluster, and adds the spare nodes as learners.
func (n *networkRun) form() error {
	for _, group := range []raft.GroupID{kvAt + 1, logAt + 1, catalog.GroupID} {
		n.electionsUntil[group] = 2 * n.limit(settleBound, 0)
	}
	n.begin()
	if err := n.run("the cluster's foundation", foundWithin, n.founded); err != nil {
		return err
	}
	if err := n.awaitLeaders(0); err != nil {
		return err
	}
	if err := n.within(settleBound, 0, func() string {
		if slices.ContainsFunc(n.connected, func(l *host) bool { return !n.inCatalog[l.number] }) {
			return "the cluster's catalog"
		}
		return ""
	}); err != nil {
		return err
	}
	delete(n.electionsUntil, catalog.GroupID)
	for _, l := range n.hosts[n.Plan.Nodes:] {
		for at := range groupCount {
			x := &memberRequest{at: at, changes: []raft.MemberChange{{Kind: raft.AddLearner, ID: l.id}}}
			if err := n.within(catchUpBound, 0, func() string {
				if n.changeSucceeded(x) {
					return ""
				}
				n.submitMemberRequest(x)
				return "the addition of a learner"
			}); err != nil {
				return err
			}
		}
		n.connected = append(n.connected, l)
	}
	return n.within(catchUpBound, 0, n.lagging())
}

// awaitLeaders requires that all connected replicas follow ready leaders within the settling time.
// From then on there may be no election.
func (n *networkRun) awaitLeaders(queued int) error {
	if err := n.within(settleBound, queued, n.leaderless); err != nil {
		return err
	}
	n.forbidElections()
	return nil
}

func (n *networkRun) forbidElections() {
	for at := range groupCount {
		delete(n.electionsUntil, raft.GroupID(at+1))
	}
}

// leaderless names a connected replica that does not follow a ready leader, or returns "".
func (n *networkRun) leaderless() string {
	for at := range groupCount {
		leader := n.leader(n.connected, at)
		for _, l := range n.connected {
			if leader == nil || l.groups[at].Role().Leader != leader.id {
				return fmt.Sprintf("a leader of group %d at %s", at+1, l.id)
			}
		}
	}
	return ""
}

// largeValue is nearly the most that an entry can hold, in bytes.
const largeValue = worldSegment/4 - 1000

// load writes more at once than a slow path carries within the commit timeout.
func (n *networkRun) load(r *rand.Rand) error {
	at := r.IntN(groupCount)
	clear(n.traffic)
	probes := n.startWrites(at, 16+r.IntN(24), largeValue)
	data := queuedBy(probes)
	for _, l := range n.connected {
		c := n.clients[l.number]
		probes = append(probes, n.start(l, "a read under load", c.lookup(c.key(), model.Linearizable, model.Latest)))
	}
	if err := n.complete(probes); err != nil {
		return err
	}
	return n.checkTraffic(data)
}

// transfer moves a group's leadership to another voter.
func (n *networkRun) transfer(r *rand.Rand) error {
	at := r.IntN(groupCount)
	from := n.leader(n.connected, at)
	to := without(n.founders(), from)[r.IntN(n.Plan.Nodes-1)]
	n.electionsUntil[raft.GroupID(at+1)] = forever
	if err := from.groups[at].StartTransfer(to.id); err != nil {
		return err
	}
	if err := n.within(transferBound, 0, func() string {
		if n.leader(n.connected, at) != to {
			return fmt.Sprintf("the transfer of group %d from %s to %s", at+1, from.id, to.id)
		}
		return n.leaderless()
	}); err != nil {
		return err
	}
	n.forbidElections()
	return n.serveAll()
}

// idle waits until the groups are quiet, so that the next step finds them so.
func (n *networkRun) idle(*rand.Rand) error {
	return n.within(bound{fixed: silentWithin}, 0, func() string {
		if n.silent(kvAt) && n.silent(logAt) {
			return ""
		}
		return "idle groups to go quiet"
	})
}

// disconnect kills a node or cuts it off. That explains elections only in the groups that it leads.
func (n *networkRun) disconnect(l *host, kill bool) {
	n.connected = without(n.connected, l)
	n.electionsUntil[catalog.GroupID] = n.Now() + n.limit(settleBound, 0)
	for at, g := range l.groups {
		if g.Role().Role == raft.Leader {
			n.electionsUntil[raft.GroupID(at+1)] = forever
		}
	}
	if kill {
		l.die(true)
		return
	}
	n.note(traceEntry{what: phaseBegan, text: string(l.id) + " is cut off"})
	for _, x := range without(n.hosts, l) {
		n.countLinkFault(way{l.number, x.number}, Isolate, 1)
		n.countLinkFault(way{x.number, l.number}, Isolate, 1)
	}
}

// reconnect undoes disconnect.
func (n *networkRun) reconnect(l *host) {
	n.connected = append(n.connected, l)
	if !l.up() {
		l.start()
		return
	}
	n.note(traceEntry{what: phaseBegan, text: string(l.id) + " is connected again"})
	for _, x := range without(n.hosts, l) {
		n.network.Break(l.id, x.id) // A connection that has lost frames does not continue.
		n.countLinkFault(way{l.number, x.number}, Isolate, -1)
		n.countLinkFault(way{x.number, l.number}, Isolate, -1)
	}
}

// loseLeader takes a leader away, often while every replica has a write in progress.
func (n *networkRun) loseLeader(r *rand.Rand, kill bool) error {
	at := r.IntN(groupCount)
	old := n.leader(n.connected, at)
	before := n.written
	var stranded []*probe
	write := func() {
		for _, l := range n.hosts {
			c := n.clients[l.number]
			op := appendOf(c.paddedValue(100))
			if at == kvAt {
				op = putOf(fmt.Appendf(nil, "stranded/%s", l.id), op.body)
			}
			if l.up() {
				stranded = append(stranded, n.start(l, "the end of a write to the old leader", op))
			}
		}
	}
	early := r.IntN(2) == 0
	if early {
		write()
		if err := n.pass(time.Duration(r.Int64N(int64(n.limit(bound{time.Millisecond, 1, 0}, 0))))); err != nil {
			return err
		}
	}
	n.disconnect(old, kill)
	if !early && r.IntN(4) > 0 {
		write()
	}
	if err := n.awaitLeaders(queuedBy(stranded)); err != nil {
		return err
	}
	if err := n.within(strandedBound, queuedBy(stranded), func() string { return n.unended(stranded) }); err != nil {
		return err
	}
	if err := n.within(catchUpBound, queuedBy(stranded), n.lagging()); err != nil {
		return err
	}
	if err := n.serveAll(); err != nil {
		return err
	}
	n.reconnect(old)
	return n.catchUp(before, nil)
}

// unended names a write that still waits, or returns "". An error has to say whether anything was done.
func (n *networkRun) unended(writes []*probe) string {
	for _, p := range writes {
		switch {
		case !p.ended():
			return p.name
		case p.served, errors.Is(p.err, node.ErrUncertain), errors.Is(p.err, errBroken):
		case !errors.As(p.err, new(*raft.NotLeaderError)):
			n.violate(fmt.Errorf("availability: %s is neither uncertain nor refused: %w", p.name, p.err))
		}
	}
	return ""
}

// loseFollower takes a follower of the store away while the others write; if trim is set, until it
// needs a snapshot. When it returns, others may fail, so that nothing commits until it has caught up.
func (n *networkRun) loseFollower(r *rand.Rand, trim bool) error {
	leader := n.leader(n.connected, kvAt)
	away := without(n.hosts, leader)[r.IntN(len(n.hosts)-1)]
	before, last := n.written, away.groups[kvAt].Ledger().Last().Index
	n.disconnect(away, r.IntN(2) == 0)
	if err := n.awaitLeaders(0); err != nil {
		return err
	}
	var err error
	if trim {
		err = n.writeUntilTrimmed(leader, last, 4000+r.IntN(6000))
	} else {
		err = n.complete(n.startWrites(kvAt, 1+r.IntN(16), largeValue))
	}
	if err != nil {
		return err
	}
	n.reconnect(away)
	if away.number >= n.Plan.Nodes || r.IntN(2) == 0 {
		return n.catchUp(before, nil)
	}
	others := without(without(n.founders(), leader), away)[:n.Plan.Nodes/2]
	for _, l := range others {
		n.disconnect(l, true)
	}
	if err := n.catchUp(before, n.startWrites(kvAt, 1, 100)); err != nil {
		return err
	}
	before = n.written
	for _, l := range others {
		n.reconnect(l)
	}
	return n.catchUp(before, nil)
}

// writeUntilTrimmed writes values of a size to the store until the leader's log begins after an entry.
func (n *networkRun) writeUntilTrimmed(leader *host, last raft.Index, size int) error {
	trimmed := func() bool { return leader.groups[kvAt].Ledger().BaseID().Index > last }
	for snapshots := 0; snapshots < 3 && !trimmed(); snapshots++ {
		if err := n.complete(n.startWrites(kvAt, int(n.opts.Groups[kvAt].ImageEveryEntries), size)); err != nil {
			return err
		}
	}
	return n.run("a trim", convergeWithin, trimmed) // The log is kept for a while after a snapshot was sent.
}

// catchUp requires that the replicas that have just returned get what was written since before, and
// that writes succeed which wait for that. A snapshot holds up to all that was ever written.
func (n *networkRun) catchUp(before [groupCount]int, writes []*probe) error {
	queued := n.written[kvAt] + n.written[logAt] - before[logAt]
	byLog := !n.needsSnapshot()
	if byLog {
		queued -= before[kvAt]
	}
	b := catchUpBound
	if n.electionsUntil[logAt+1] > n.Now() {
		b = bound{b.fixed + settleBound.fixed, b.roundTrips + settleBound.roundTrips, 0}
	}
	lagging := n.lagging()
	// The leader may trim its log before it has heard from the replica. A snapshot is then needed after all.
	heardAt := n.Now() + n.limit(bound{raft.DefaultHeartbeatInterval, 1, 0}, 0)
	trimmed := false
	err := n.within(b, queued, func() string {
		trimmed = byLog && n.Now() <= heardAt && n.needsSnapshot()
		if trimmed {
			return ""
		}
		return cmp.Or(n.unserved(writes), n.leaderless(), lagging())
	})
	if err == nil && trimmed {
		return n.catchUp(before, writes)
	}
	if err != nil {
		return err
	}
	n.forbidElections()
	return nil
}

// needsSnapshot reports whether the store's leader has trimmed entries that a connected replica may lack.
func (n *networkRun) needsSnapshot() bool {
	base := n.leader(n.connected, kvAt).groups[kvAt].Ledger().BaseID().Index
	return slices.ContainsFunc(n.connected, func(l *host) bool { return !l.up() || l.groups[kvAt].Committed() < base })
}
