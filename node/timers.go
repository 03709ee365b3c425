package node

import (
	"errors"
	"slices"

	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A replica has timers: those of its core, the durable mark of an idle ledger, retention. It says
// when the next one is due, and the ticker leaves its owner alone until then.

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

// ticksAfter is a number of ticks later.
func (r *replica) ticksAfter(since raft.Monotonic, ticks int) raft.Monotonic {
	return since + raft.Monotonic(ticks)*raft.Monotonic(r.node.opts.TickInterval)
}

// runTimers does what is due. The core dates each event by the last time that it was told. So it is
// told the time at its Deadline, and at least once a tick while there are events. now was read
// after the last call of the core.
//
// A leader's Deadline has passed as soon as a peer does not know the commit index. While proposals
// are queued, their append will tell the peer, so no heartbeat is sent for it before the tick.
func (r *replica) runTimers(now raft.Monotonic) {
	if now >= r.ticksAfter(r.tickedAt, 1) || now >= r.core.Deadline() && r.proposals.empty() {
		r.core.Tick(now)
		r.tickedAt = now
	}
	if !r.markCurrent && now >= r.ticksAfter(r.appendedAt, markTicks) {
		r.markCurrent = true
		r.writes.push(writeBatch{job: r.updateDurableMark})
		r.node.syncer.work.add(r)
	}
	if r.checksRetention() && now >= r.ticksAfter(r.retainedAt, retentionTicks) {
		r.retainedAt = now
		r.applyRetention()
	}
	if now >= r.maintenanceDue() {
		r.maintain()
	}
}

// updateDurableMark brings the durable mark of an idle ledger up to date. A late mark only makes
// recovery longer, so on a full disk the update is left out. Syncer, Close.
func (r *replica) updateDurableMark() error {
	if err := r.ledger.Idle(); !errors.Is(err, ledger.ErrNoSpace) {
		return err
	}
	return nil
}

// nextTimer is when runTimers has something to do again.
func (r *replica) nextTimer(now raft.Monotonic) raft.Monotonic {
	at := r.core.Deadline()
	if !r.markCurrent {
		at = min(at, r.ticksAfter(r.appendedAt, markTicks))
	}
	if r.checksRetention() {
		at = min(at, r.ticksAfter(r.retainedAt, retentionTicks))
	}
	return max(min(at, r.maintenanceDue(), r.voterAcks.due()), now)
}

// checksRetention: a leader decides what is removed, and a replica that found no space tries again.
// With a state machine little changes between two snapshots, but what the leader could not propose
// when the last one was made must not wait for the next.
func (r *replica) checksRetention() bool {
	return r.leading && !r.quiet.Load() || r.trim.retry || r.mayTrimToLeaderBase()
}

// applyRetention removes the head of the log as far as the retention rules allow. Owner.
func (r *replica) applyRetention() {
	r.proposeTrim(diskUse{})
	r.requestDiskUse()
	if r.mayTrimToLeaderBase() {
		r.trimToLeaderBase()
	} else if r.trim.retry {
		r.trimHead()
	}
}

// runDueReplicas turns every replica with a due timer, drops those that have none from the active
// list, and computes when it is to be called again. Owner.
func (o *owner) runDueReplicas() {
	now := o.node.opts.Clock.Monotonic()
	for _, r := range o.active {
		if r.nextTimerAt <= now && r.turn() {
			o.work.add(r)
		}
	}
	o.active = slices.DeleteFunc(o.active, func(r *replica) bool {
		r.active = !r.mayIdle()
		return !r.active
	})
	period := idleCheckTicks * raft.Monotonic(o.node.opts.TickInterval)
	if now >= o.idleCheckedAt+period {
		o.idleCheckedAt = now
		o.checkIdleLogs()
	}
	due := o.idleCheckedAt + period
	for _, r := range o.active {
		due = min(due, r.nextTimerAt)
	}
	o.nextTimerAt.Store(int64(due))
}

// checkIdleLogs checks retention on the leaders of quiet groups whose entries are removed by age,
// or as the disk fills up. Every replica also saves the ages of its entries.
func (o *owner) checkIdleLogs() {
	for _, r := range o.node.ownedBy(o) {
		r.noteAge()
		if !r.active && r.leading && (r.opts.KeepFor > 0 || r.opts.watchesDisk()) && !r.failed() {
			r.runOnOwner((*replica).applyRetention)
		}
	}
}

// mayIdle reports that the replica has no timers until something happens: its group is quiet, its
// durable mark current, and its state machine needs nothing.
func (r *replica) mayIdle() bool {
	return r.failed() || r.quiet.Load() && r.markCurrent && len(r.unsynced) == 0 && !r.trim.retry && !r.voterAcks.any.Load() && r.maintenanceDue() == raft.Forever
}

// activate adds a replica to those with timers. Owner.
func (o *owner) activate(r *replica) {
	if !r.active && !r.failed() {
		r.active = true
		o.active = append(o.active, r)
	}
}

// tick has the owner turn if something is due. Ticker.
func (o *owner) tick(now raft.Monotonic, anyway bool) {
	if anyway || int64(now) >= o.nextTimerAt.Load() {
		o.timerDue.Store(true)
		o.loop.notify()
	}
}
