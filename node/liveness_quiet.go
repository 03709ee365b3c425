package node

import (
	"github.com/ledgerkv/ledgerkv/raft"
)

// An idle group goes quiet (raft.Config.QuietAfter): its leader sends no heartbeats and its
// followers expect none. This node does no work for it either, until something happens. Instead,
// each node sends each of its peers one heartbeat for all groups. A node that is silent for a
// LeaderTimeout counts as dead, and so do the leaders on it; the leaders of its other groups
// check whether they still have a quorum. A broken connection is reported at once.

// noteQuiet notes whether the group is quiet. If its leader's node counted as dead before the group
// went quiet, nothing else would tell the core, so it is told here.
func (d *driver) noteQuiet(out *raft.Output) {
	if out.Quiet && !d.r.status.quiet.Load() && d.r.node.peers.dead(out.Leader) {
		d.r.peerDied(out.Leader)
	}
	if !out.Quiet && d.r.status.quiet.Load() {
		d.wokeAt = d.r.node.opts.Clock.Monotonic()
	}
	d.r.status.quiet.Store(out.Quiet)
	if out.Quiet {
		d.lastRead.quietIndex = out.Commit
	}
}

// readPauseBeats is the number of heartbeat intervals for which a read keeps an idle group awake. Their heartbeats
// cost about as many messages as going quiet and waking again.
const readPauseBeats = 2

// readWatch follows the reads that reach a replica's core. Owner.
type readWatch struct {
	// forwarded counts the requests of other members. total also counts this replica's rounds, and last grew at seenAt.
	forwarded, total uint64
	seenAt           raft.Monotonic
	// restedTotal is total at the last call of Core.Rest.
	restedTotal uint64
	// quietIndex is the end of the log when the group was last quiet.
	quietIndex raft.Index
}

// restAfterReads lets an idle group go quiet soon after its last read. The core would wait for QuietAfter again, so
// a read every few seconds, such as that of a backup, would keep the heartbeats running forever. It needs no timer,
// because a leader that is awake has a turn for each heartbeat.
func (d *driver) restAfterReads(now raft.Monotonic) {
	w, opts := &d.lastRead, &d.r.node.opts
	if total := w.forwarded + d.rounds.next; total != w.total {
		w.total = total
		w.seenAt = now
	}
	switch {
	case w.total == w.restedTotal, now.Sub(w.seenAt) < readPauseBeats*opts.HeartbeatInterval:
	case d.r.opts.Lease > 0: // The heartbeats renew the lease, which spares the next reads their rounds.
	case d.ledger.Last().Index != w.quietIndex && now.Sub(d.writer.appendedAt) < opts.QuietAfter: // It is not idle.
	default:
		w.restedTotal = w.total
		d.core.Rest()
	}
}

// peerDied tells a quiet group that a node is dead: a follower looks for another leader if it was
// on that node, and a leader checks whether it still has a quorum. Any goroutine.
func (r *replica) peerDied(peer raft.NodeID) {
	r.tellCore(func(core *raft.Core) {
		// A follower that woke during the silence has restarted its timer, and would wait a second LeaderTimeout.
		opts, wokeAt := &r.node.opts, r.driver.wokeAt
		woke := wokeAt != 0 && opts.Clock.Monotonic().Sub(wokeAt) < opts.LeaderTimeout
		longTimeout := opts.LeaderTimeout > opts.ElectionTimeout
		if r.status.quiet.Load() || ((woke || longTimeout) && r.roles.load().Leader == peer) {
			core.Unreachable(peer)
		}
	})
}

// wakeIfQuiet makes a follower of a quiet group check whether its leader is alive. It is called
// when a request needs the leader, because a node may have stopped leading without telling its
// followers. Any goroutine.
func (r *replica) wakeIfQuiet() {
	if r.status.quiet.Load() && r.wakeQueued.CompareAndSwap(false, true) {
		r.tellCore(func(core *raft.Core) {
			r.wakeQueued.Store(false)
			core.Wake()
		})
	}
}

// heartbeat sends every peer a heartbeat, and checks which peers have sent none. Ticker.
func (p *peers) heartbeat(now uint64) {
	o := &p.node.opts
	every := max(1, uint64(o.HeartbeatInterval/o.TickInterval))
	if now%every != 0 {
		return
	}
	for _, x := range p.table.Load().order {
		x.control.heartbeat() // Even if no group goes quiet: AwaitMembers needs followers to hear each other.
	}
	if o.QuietAfter < 0 && !p.node.catalog.policy.active.Load() {
		return // Releases up to 0.11 send none with these settings, so their silence says nothing.
	}
	timeout := uint64(o.LeaderTimeout / o.TickInterval)
	for _, x := range p.table.Load().order {
		dead := x.lastContact.Load()+timeout < now
		if was := x.dead.Swap(dead); dead && !was {
			for _, r := range p.node.replicas() {
				if leader := r.roles.load().Leader; leader == x.id || leader == p.node.ID() {
					r.peerDied(x.id)
				}
			}
		}
	}
	p.shareReach(now)
}

// dead reports whether a node has been silent for a LeaderTimeout. Any goroutine.
func (p *peers) dead(id raft.NodeID) bool {
	x := p.find(id)
	return x != nil && x.dead.Load()
}

// heartbeat has the link send a heartbeat, unless something was sent since the last one was due.
// Ticker.
func (l *link) heartbeat() {
	if !l.sentRecently.Swap(false) {
		l.heartbeatDue.Store(true)
		l.loop.notify()
	}
}

// sendHeartbeat sends a heartbeat if one is due and nothing else is about to be sent. A link that
// is down needs none.
func (l *link) sendHeartbeat(busy bool) {
	if l.heartbeatDue.Swap(false) && !busy {
		l.sendBeat(beatEmpty, nil)
	}
}
