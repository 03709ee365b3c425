package replica

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/raft"
)

// A replica has timers: those of its core, the durable mark of an idle ledger, retention. It
// publishes when the next one is due, and the ticker does not wake its Raft loop until then.

const (
	// retentionTicks is how often the leader of a log-only group checks whether the head of the log
	// may be removed, and how often any group repeats a removal that found no space.
	retentionTicks = 16
	// After markTicks without an append a ledger counts as idle, and its durable mark is updated.
	markTicks = 100
	// idleCheckTicks is how often quiet groups are checked: entries at the head of their logs may be
	// old enough to remove.
	idleCheckTicks = 1024
)

// runTimers runs the timers that are due. The core dates each event with the last time that it was
// given. So it is given the time at its Deadline, and at least once a tick while there are events.
// now was read after the last call of the core.
//
// A leader's Deadline has passed as soon as a peer does not know the commit index. While proposals
// are queued, their append will tell the peer, so no heartbeat is sent for it before the tick.
func (d *driver) runTimers(now raft.Monotonic) {
	due := now >= d.r.Node.TicksAfter(d.tickedAt, 1) || (now >= d.core.Deadline() && d.r.proposals.Empty())
	if due && d.r.Node.Self.Admitted() { // an only voter would elect itself
		d.core.Tick(now)
		d.tickedAt = now
	}
	if now >= d.writer.markDue() {
		d.writer.queueMark()
	}
	if now >= d.retention.due() {
		d.retention.checkedAt = now
		d.retention.apply()
	}
	d.retention.cleanup.check(now)
	d.maintenance.runDue(now)
}

// announceCommit tells the followers the commit index in this turn, and not at the next tick, if one of
// them waits to apply an entry that it has forwarded. It follows the turn's append, which would have told them.
func (d *driver) announceCommit() {
	if !d.leading || d.proposer.forwardedTo < max(1, d.progress.commit.Load()) {
		return
	}
	if now := d.r.Node.Opts.Clock.Monotonic(); now >= d.core.Deadline() {
		d.core.Tick(now)
		d.tickedAt = now
	}
}

// nextTimer returns when runTimers has something to do again.
func (d *driver) nextTimer(now raft.Monotonic) raft.Monotonic {
	return max(min(d.nextReplicaTimer(), d.maintenance.due(), d.proposer.gatherDue(now)), now)
}

// nextReplicaTimer returns when the next timer is due that is not a Maintainer's.
func (d *driver) nextReplicaTimer() raft.Monotonic {
	return min(d.core.Deadline(), d.writer.markDue(), d.retention.due(), d.r.voterAcks.Due(), d.lostLeaders.due())
}

// turnForTimer is turn for a replica whose timer is due. A quiet store with a lease has its Maintainer called
// several times a second. That needs no whole turn, because a Maintainer's entry requests one.
func (d *driver) turnForTimer(now raft.Monotonic) (more bool) {
	if !d.r.status.quiet.Load() || d.r.Failed() || d.r.life.loading.Load() || !d.r.proposals.Empty() {
		return d.turn()
	}
	others := d.nextReplicaTimer()
	if others <= now {
		return d.turn()
	}
	d.maintenance.runDue(now)
	d.nextTimerAt = min(others, d.maintenance.due())
	return false
}

// runDueReplicas turns every replica with a due timer, drops those that have none from the active
// list, and computes when it is to be called again. Raft loop.
func (o *raftLoop) runDueReplicas() {
	now := o.node.Opts.Clock.Monotonic()
	due := raft.Forever
	o.active = slices.DeleteFunc(o.active, func(d *driver) bool {
		if d.nextTimerAt > now && d.nextTimerAt != raft.Forever {
			due = min(due, d.nextTimerAt)
			return false // It is checked when its timer is due, which keeps this pass cheap.
		}
		if d.nextTimerAt <= now && d.turnForTimer(now) {
			o.work.Add(d.r)
		}
		d.active = !d.mayIdle()
		if d.active {
			due = min(due, d.nextTimerAt)
		}
		return !d.active
	})
	period := idleCheckTicks * raft.Monotonic(o.node.Opts.TickInterval)
	if now >= o.idleCheckedAt+period {
		o.idleCheckedAt = now
		o.checkIdleLogs()
	}
	o.nextTimerAt.Store(int64(min(due, o.idleCheckedAt+period)))
}

// checkIdleLogs checks retention on the leaders of quiet groups whose entries are removed by age,
// or as the disk fills up. Every replica also saves the ages of its entries, and checks its format, its spares
// and its cleanup.
func (o *raftLoop) checkIdleLogs() {
	for _, r := range o.node.drivenBy(o) {
		if r.life.loading.Load() {
			continue
		}
		r.driver.retention.ages.update()
		r.driver.retention.spares.check(r, o.idleCheckedAt)
		r.driver.retention.cleanup.check(o.idleCheckedAt)
		if !r.driver.active && r.driver.format.dueFormat() != 0 { // A quiet leader has no turn for it.
			r.tell(raiseDueFormat{})
		}
		opts := r.driver.retention.opts
		if d := r.driver; !d.active && d.leading && (opts.KeepFor > 0 || opts.WatchesDisk()) && !r.Failed() {
			r.tell(applyRetention{})
		}
	}
}

// mayIdle reports whether the replica has no timers until something happens: its group is quiet,
// its durable mark is current, and its state machine needs nothing.
func (d *driver) mayIdle() bool {
	if !d.r.Failed() && !d.r.proposals.Empty() { // They may be gathering.
		return false
	}
	return d.r.Failed() || (d.r.status.quiet.Load() && d.writer.markCurrent && len(d.writer.unsynced) == 0 &&
		!d.retention.retry && !d.retention.delayed && d.retention.moves.due() == raft.Forever &&
		!d.r.voterAcks.Any.Load() && d.maintenance.due() == raft.Forever && d.lostLeaders.due() == raft.Forever)
}

// activate adds a replica to those with timers. Raft loop.
func (o *raftLoop) activate(d *driver) {
	if !d.active && !d.r.Failed() {
		d.active = true
		o.active = append(o.active, d)
	}
}

// tick wakes the Raft loop if a timer is due. Ticker.
func (o *raftLoop) tick(now raft.Monotonic, anyway bool) {
	if at := raft.Monotonic(o.nextTimerAt.Load()); !anyway && now < at {
		o.node.Ticker.WakeBy(at)
		return
	}
	o.timerDue.Store(true)
	o.loop.Notify()
}
