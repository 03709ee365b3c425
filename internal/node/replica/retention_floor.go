package replica

import (
	"math"

	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// A state machine may refer to entries of the log (statemachine.Retainer). The lowest of them is the
// floor. It is a function of the applied entries, and never falls.
//
//   - A leader proposes no trim above its floor, and starts no peer's log above it
//     (snapshot_fetch.go). So committed entries have released whatever any replica removes.
//   - A follower delays a trim until its own floor allows it. Only a follower with a full disk goes
//     further, to its leader's base: it can't store the entry that would raise its floor.
//   - A state may therefore refer to entries that are gone: on such a follower, or when it was
//     restored from a snapshot. Local reads then wait until it is new enough (replay.done).
//   - A leader whose floor holds back too much has the machine's data moved (retention_move.go).
//   - On a full disk, entries that release others may use a part of the log's reserve (retention_relief.go).

// noteFloor publishes the floor of a machine that has applied an index. The caller has exclusive
// use of the machine.
func (p *progress) noteFloor(machine statemachine.Machine, applied raft.Index) {
	floor := raft.Index(math.MaxUint64)
	if m, ok := machine.(statemachine.Retainer); ok {
		if floor = m.FirstRetained(); floor == 0 {
			floor = applied + 1
		}
	}
	p.floor.Raise(uint64(floor))
}

// RetainedFrom returns the index of the oldest log entry that the state machine still refers to
// (see [statemachine.Retainer]). It returns 0 if the state machine refers to no entries. It also
// returns 0 while the replica's state is lost (see [Group.Serving]). It does not block.
func (g *Group) RetainedFrom() raft.Index {
	g = g.current()
	applied := g.Applied() // first: the floor is published before it
	if floor := raft.Index(g.r.progress.floor.Load()); floor <= applied && g.Serving() == nil {
		return floor
	}
	return 0
}

// mayRetain reports whether the group's state may refer to entries that a new replica has to fetch.
// Any goroutine.
func (r *Replica) mayRetain() bool {
	applied := r.progress.applied.Load()
	return r.Ledger.Format() >= datadir.RetainFormat && r.progress.floor.Load() <= applied
}

// keepRetained lowers the first entry to keep to the floor, and reports whether the floor has to
// rise for the trim to be complete.
func (rt *retention) keepRetained(keep raft.Index) (lowered raft.Index, delayed bool) {
	lowered = min(keep, max(raft.Index(rt.progress.floor.Load()), rt.released))
	return lowered, lowered < keep
}

// releases reports whether a data entry is one that lets the machine release retained entries. Any
// goroutine.
func (r *Replica) releases(body []byte) bool {
	m, ok := (&Group{r}).Machine().(statemachine.Releaser)
	return ok && m.Releases(body)
}

// wouldRelease is releases for a new proposal, which must also be useful now.
func (r *Replica) wouldRelease(body []byte) bool {
	m, ok := (&Group{r}).Machine().(statemachine.Releaser)
	return ok && r.releases(body) && m.WouldRelease(body)
}

// refuse fails proposals for lack of space. Those that release retained entries are proposed
// anyway, while the log's reserve lasts. REQUIRES: the core has no output.
func (pr *proposer) refuse(batch []*request.Pending, reason error) {
	for _, p := range batch {
		size, _ := p.Size()
		if p.Kind != raft.KindData || !pr.r.wouldRelease(p.Body) || pr.ledger.ReservedRoom(size) < uint64(size) {
			p.Complete(model.Proposed{}, reason)
			continue
		}
		pr.entries = p.AppendEntries(pr.entries[:0])
		if err := pr.core.ProposeReserved(pr.entries); err != nil {
			p.Complete(model.Proposed{}, err)
		} else if !pr.driver.takeOutput(nil, []*request.Pending{p}) {
			p.Complete(model.Proposed{}, pr.r.Failure.Load())
		} else {
			pr.r.beginRelief(pr.ledger.Last().Index)
		}
	}
}
