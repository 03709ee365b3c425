package sim

import (
	"math/rand/v2"
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

// drawCleanup makes snapshots, moves and trims due by age in a third of the plans that attach the store, or whose log
// expires entry by entry.
func (p *Plan) drawCleanup(r *rand.Rand) {
	applies := p.attachesStore() || p.logKeepBytes() == 0
	if applies && p.Disk == 0 && r.IntN(3) == 0 {
		p.CleanupAge = between(r, 500*time.Millisecond, 3*time.Second)
	}
}

func (p *Plan) attachesStore() bool { return p.History > 0 || p.Leases || p.Streams.Count > 0 }

// storeKeepBytes returns the store's KeepBytes. Only the default lets a store trim by age. That needs timestamps that
// advance, and an engine that knows its size.
func (p *Plan) storeKeepBytes() uint64 {
	for _, f := range p.Faults {
		if f.Kind == JumpClock || f.Kind == Suspend {
			return 8 << 10
		}
	}
	if p.CleanupAge == 0 || !p.attachesStore() || p.Model {
		return 8 << 10
	}
	return 0
}

// noteBase notes a trim within a segment. An installed snapshot would end after the entries that were committed.
func (l *host) noteBase(at int, committed raft.Index) {
	base := l.groups[at].Ledger().Base()
	if l.world.Plan.CleanupAge > 0 && base.ID.Index < committed && base.Position%worldSegment != 0 {
		l.world.coverage.add(trimmedByAge)
	}
}
