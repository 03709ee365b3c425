package replica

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
	if out.Quiet && !d.r.status.quiet.Load() && d.r.Node.Links.Dead(out.Leader) {
		d.r.tell(peerDead{out.Leader})
	}
	if !out.Quiet && d.r.status.quiet.Load() {
		d.wokeAt = d.r.Node.Opts.Clock.Monotonic()
	}
	d.r.status.quiet.Store(out.Quiet)
	if out.Quiet {
		d.lastRead.quietIndex = out.Commit
	}
}

// readPauseBeats is the number of heartbeat intervals for which a read keeps an idle group awake. Their heartbeats
// cost about as many messages as going quiet and waking again.
const readPauseBeats = 2

// readWatch follows the reads that reach a replica's core. Raft loop.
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
	w, opts := &d.lastRead, &d.r.Node.Opts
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

// notePeerDead tells the core of a dead node, if its own timers would notice that late or never.
func (d *driver) notePeerDead(peer raft.NodeID) {
	r := d.r
	if r.Failed() {
		return
	}
	// A follower that woke during the silence has restarted its timer, and would wait a second LeaderTimeout.
	opts, wokeAt := &r.Node.Opts, d.wokeAt
	woke := wokeAt != 0 && opts.Clock.Monotonic().Sub(wokeAt) < opts.LeaderTimeout
	longTimeout := opts.LeaderTimeout > opts.ElectionTimeout
	if r.status.quiet.Load() || ((woke || longTimeout) && r.roles.load().Leader == peer) {
		d.core.Unreachable(peer)
	}
}

// wakeIfQuiet makes a follower of a quiet group check whether its leader is alive. It is called
// when a request needs the leader, because a node may have stopped leading without telling its
// followers. Any goroutine.
func (r *Replica) wakeIfQuiet() {
	if r.status.quiet.Load() && r.wakeQueued.CompareAndSwap(false, true) {
		r.tell(wakeCore{})
	}
}
