package replica

import (
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Maintainer does periodic work for a group's state machine, such as compacting a store's history.
// The node calls the Maintainer's methods, so a Maintainer needs no goroutine of its own. The calls
// end when the replica stops. A Maintainer's methods must not block.
type Maintainer interface {
	// Urgent reports whether Maintain should be called immediately. The node calls Urgent after it
	// applies each batch of entries.
	Urgent() bool
	// Maintain returns the body of an entry to propose, or nil to propose nothing. It also returns
	// the delay until the node should call Maintain again. With a delay of 0, the next call comes
	// after more entries have been committed. Maintain is also called when this replica becomes a
	// ready leader, which is a leader that has applied all entries of earlier leaders. Maintain
	// runs on the goroutine that runs Raft for the group. It receives the node's clock.
	//
	// The "leads" argument is true only on a ready leader. If "leads" is false, the node discards
	// the returned entry. The node also discards the entry if the outcome of this Maintainer's
	// previous entry is not known yet, or if the entry cannot be queued promptly. The Maintainer
	// never learns the outcome of an entry. Maintain must therefore keep returning an entry for as
	// long as that entry is needed.
	Maintain(clock model.Clock, leads bool) (entry []byte, wait time.Duration)
}

// writeJoiner is a Maintainer whose entries can share the flush of other proposals.
type writeJoiner interface {
	// JoinWrite reports whether Maintain should be called now, when the leader is about to append
	// proposals. It runs on the same goroutine as Maintain.
	JoinWrite() bool
}

// upkeeper is a Maintainer that can tell a group's work from its upkeep, such as lease renewals.
type upkeeper interface {
	// Upkeep returns an index after which the machine has applied only upkeep, and whether the next
	// upkeep is probably far off. It runs on the same goroutine as Maintain.
	Upkeep() (after raft.Index, rare bool)
}

// maintenanceDelay is the maximum age of a Maintainer's entry when it is queued. The entry may hold
// a clock reading, which starts the TTL of the leases that were renewed earlier in the log. If the
// process paused after the reading, those leases would expire early by the length of the pause.
const maintenanceDelay = 2 * time.Millisecond

// maxMaintainers allows for one Maintainer from Maintain and one from MaintainAlso.
const maxMaintainers = 2

// maintenances has the state of each of a replica's Maintainers. Raft loop.
type maintenances [maxMaintainers]maintenance

func (all *maintenances) init(r *Replica, driver coreDriver) {
	for i := range all {
		all[i] = maintenance{r: r, driver: driver, maintainer: &r.maintainers[i]}
	}
}

// runDue calls the Maintainers that are due.
func (all *maintenances) runDue(now raft.Monotonic) {
	for i := range all {
		if now >= all[i].due() {
			all[i].run()
		}
	}
}

// joinWrite lets the Maintainers queue an entry after the proposals that are about to be appended.
func (all *maintenances) joinWrite() {
	for i := range all {
		s := &all[i]
		m := s.maintainer.Load()
		if m == nil {
			continue
		}
		if joiner, ok := (*m).(writeJoiner); ok && s.settled() && joiner.JoinWrite() {
			s.run()
		}
	}
}

// due returns when the next Maintainer is to be called.
func (all *maintenances) due() raft.Monotonic { return min(all[0].due(), all[1].due()) }

// maintenance is the state of one Maintainer. Raft loop.
type maintenance struct {
	r          *Replica
	driver     coreDriver
	maintainer *atomic.Pointer[Maintainer]

	// at is the time of the last call of Maintain, wait the delay that it returned, and applied the
	// machine's applied index at that time.
	at      raft.Monotonic
	wait    time.Duration
	applied raft.Index
	// proposed is the entry that was proposed last, nil once its outcome is known.
	proposed *request.Pending

	work workWatch
	// restedAt is the applied index at the last call of Core.Rest.
	restedAt raft.Index
}

// Maintain registers m to do periodic work for this replica's state machine. If an earlier call of
// Maintain has registered a [Maintainer], m is ignored. Maintain returns the Maintainer that is in
// use.
func (g *Group) Maintain(m Maintainer) Maintainer { return g.current().r.setMaintainer(0, m) }

// MaintainAlso is like [Group.Maintain], but sets a second Maintainer. The two Maintainers are
// scheduled separately, and neither waits for the other's entry to be committed.
func (g *Group) MaintainAlso(m Maintainer) Maintainer { return g.current().r.setMaintainer(1, m) }

func (r *Replica) setMaintainer(i int, m Maintainer) Maintainer {
	if r.maintainers[i].CompareAndSwap(nil, &m) {
		r.tell(adoptAges{})
		r.runMaintainerSoon(i)
	}
	return *r.maintainers[i].Load()
}

// MaintainNow schedules a call of each [Maintainer] that was set with [Group.Maintain] or
// [Group.MaintainAlso]. Call it when a Maintainer's settings have changed.
func (g *Group) MaintainNow() { g.current().r.maintainSoon() }

// maintainSoon has the Raft loop call the Maintainers. Any goroutine.
func (r *Replica) maintainSoon() {
	r.tell(runMaintainers{})
}

// runMaintainerSoon is maintainSoon for one Maintainer.
func (r *Replica) runMaintainerSoon(i int) {
	r.tell(runMaintainer{i})
}

// maintainIfUrgent has the Raft loop call the Maintainers that ask for it. Applier.
func (r *Replica) maintainIfUrgent() {
	for i := range r.maintainers {
		if m := r.maintainers[i].Load(); m != nil && (*m).Urgent() {
			r.runMaintainerSoon(i)
		}
	}
}

// run asks the Maintainer for an entry and queues it after the callers' proposals.
func (s *maintenance) run() {
	m := s.maintainer.Load()
	if m == nil || s.r.Failed() {
		return
	}
	clock := s.r.Node.Opts.Clock
	s.at, s.applied = clock.Monotonic(), raft.Index(s.r.progress.applied.Load())
	leads := s.driver.leads() && s.r.roles.load().Ready && s.r.snapshots.lostState.Load() == nil
	entry, wait := (*m).Maintain(clock, leads)
	s.wait = wait
	if u, ok := (*m).(upkeeper); ok && leads {
		work, rare := u.Upkeep()
		s.work.note(work, s.at, s.r.Node.Opts.QuietAfter)
		if rare && entry == nil {
			s.restAfterUpkeep()
		}
	}
	if !s.settled() || entry == nil || !leads {
		return
	}
	p := s.r.Node.pendings.Get(raft.KindData, entry, ledger.BodyChecksum(entry))
	timely := func() bool { return clock.Monotonic().Sub(s.at) <= maintenanceDelay }
	if pushed, _ := s.r.proposals.PushIf(p, timely); !pushed {
		p.Recycle()
		s.wait = maintenanceDelay
		return
	}
	s.proposed = p
	s.r.raftLoop.work.Add(s.r)
}

// workWatch follows the entries that are no upkeep.
type workWatch struct {
	// last is the last index that an upkeeper has returned, and seenAt when it first did so.
	last   raft.Index
	seenAt raft.Monotonic
	// resumedAt is when work was last seen after QuietAfter without any, or 0.
	resumedAt raft.Monotonic
}

func (w *workWatch) note(work raft.Index, now raft.Monotonic, quietAfter time.Duration) {
	if work == w.last && w.seenAt != 0 {
		return
	}
	if w.seenAt != 0 && now.Sub(w.seenAt) >= quietAfter {
		w.resumedAt = now
	}
	w.last = work
	w.seenAt = now
}

// isOver reports whether more work is unlikely soon. After a brief interruption of an idle time, such as one
// transaction a minute, the heartbeats of a full wait would cost more than the work and the upkeep together.
func (w *workWatch) isOver(now raft.Monotonic, quietAfter time.Duration) bool {
	wait := quietAfter
	if brief := quietAfter / 10; w.resumedAt != 0 && w.seenAt.Sub(w.resumedAt) <= brief {
		wait = brief
	}
	return now.Sub(w.seenAt) >= wait
}

// restAfterUpkeep lets the group become quiet if its log has had only upkeep for a while. A lease that is
// renewed more often than QuietAfter would otherwise keep the heartbeats running.
func (s *maintenance) restAfterUpkeep() {
	switch {
	case !s.work.isOver(s.at, s.r.Node.Opts.QuietAfter):
	case s.applied == s.restedAt: // What has woken the group since, such as a read, is no upkeep.
	case s.applied != s.r.Ledger.Last().Index: // An entry that is not applied yet may be work.
	default:
		s.restedAt = s.applied
		s.r.driver.core.Rest()
	}
}

// settled reports whether the outcome of the last entry is known, and then releases that entry.
func (s *maintenance) settled() bool {
	if s.proposed == nil {
		return true
	}
	if _, known, _ := s.proposed.Poll(); !known {
		return false
	}
	s.proposed.Recycle()
	s.proposed = nil
	return true
}

// due returns when the Maintainer is to be called again.
func (s *maintenance) due() raft.Monotonic {
	switch {
	case s.maintainer.Load() == nil:
		return raft.Forever
	case s.wait > 0:
		return s.at.Add(s.wait)
	case raft.Index(s.r.progress.commit.Load()) > s.applied:
		// Entries were committed since. As with retention, a check every few ticks is enough.
		return s.r.Node.TicksAfter(s.at, retentionTicks)
	}
	return raft.Forever
}
