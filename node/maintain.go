package node

import (
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

// Maintainer does periodic work for a group's state machine, such as compacting a store's history.
// The node's loops call it, so it has no goroutine and ends with the replica. Its methods must not
// block.
type Maintainer interface {
	// Urgent says that Maintain is to be called at once. It is asked after each batch that was
	// applied. Applier.
	Urgent() bool
	// Maintain gives the body of an entry that the machine needs, nil for none, and after how long to
	// call again; 0: when further entries are committed. A new leader is called at once. clock is the
	// node's. Only a leader that has applied all entries of earlier terms proposes; leads says whether
	// this replica is one. An entry is dropped while the one before it is in flight, and its outcome
	// is not reported, so Maintain has to return it again while it is still needed. Owner.
	Maintain(clock Clock, leads bool) (entry []byte, wait time.Duration)
}

// maintenanceDelay is how old an entry of a Maintainer may be when it is queued. The entry may hold
// a reading of the clock, from which the TTL of leases counts that were renewed before it in the
// log. If the process paused after the reading, they would end too early by as long.
const maintenanceDelay = 2 * time.Millisecond

// maintenance is the state of a replica's Maintainer. Owner.
type maintenance struct {
	// at is when Maintain was called last, wait what it gave, and applied how far the machine was by
	// then.
	at      raft.Monotonic
	wait    time.Duration
	applied raft.Index
	// proposed is the entry that was proposed last, nil once its outcome is known.
	proposed *Pending
}

// Maintain gives this replica a Maintainer, unless it has one already, and returns the one that it
// has from then on.
func (g *Group) Maintain(m Maintainer) Maintainer {
	if g.r.maintainer.CompareAndSwap(nil, &m) {
		g.r.runOnOwner((*replica).maintain)
	}
	return *g.r.maintainer.Load()
}

// MaintainNow has the owner call the replica's Maintainer soon. Call it when the Maintainer's
// settings have changed.
func (g *Group) MaintainNow() { g.r.runOnOwner((*replica).maintain) }

// maintain asks the Maintainer for an entry and queues it behind the callers' proposals. Owner.
func (r *replica) maintain() {
	m := r.maintainer.Load()
	if m == nil || r.failed() {
		return
	}
	clock, state := r.node.opts.Clock, &r.maintenance
	state.at, state.applied = clock.Monotonic(), raft.Index(r.applied.load())
	leads := r.leading && r.roles.load().Ready
	entry, wait := (*m).Maintain(clock, leads)
	state.wait = wait
	if p := state.proposed; p != nil {
		if _, known, _ := p.Poll(); !known {
			return
		}
		p.recycle()
		state.proposed = nil
	}
	if entry == nil || !leads {
		return
	}
	p := r.node.newPending(raft.KindData, entry, Checksum(entry))
	timely := func() bool { return clock.Monotonic().Sub(state.at) <= maintenanceDelay }
	if pushed, _ := r.proposals.pushIf(p, timely); !pushed {
		p.recycle()
		state.wait = maintenanceDelay
		return
	}
	state.proposed = p
	r.owner.work.add(r)
}

// maintenanceDue is when the Maintainer is to be called again.
func (r *replica) maintenanceDue() raft.Monotonic {
	s := &r.maintenance
	switch {
	case r.maintainer.Load() == nil:
		return raft.Forever
	case s.wait > 0:
		return s.at.Add(s.wait)
	case raft.Index(r.commit.load()) > s.applied:
		// Entries were committed since. As with retention, a look every few ticks is enough.
		return r.ticksAfter(s.at, retentionTicks)
	}
	return raft.Forever
}
