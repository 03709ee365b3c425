package memory

import (
	"context"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/store/history"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// memoryMark says that a compaction at revision frees the first retired bytes of a machine's history.
type memoryMark struct {
	revision model.Revision
	retired  int64
}

// trimHistory compacts the store's share of the history that exceeds the host's memory. Any member does that,
// since a follower may have less memory than the leader.
func (w *watchedStore) trimHistory(ctx context.Context) {
	a := w.account
	m := kvmachine.Of(w.store.Group())
	p := a.plan.Load()
	if p.capacity == 0 || !a.inMemory {
		return
	}
	own := kvmachine.MemoryOf(m) // before the revision, so that a mark promises no more than it frees
	w.mark(m, memoryMark{m.Revision(), own.Retired}, p.capacity/memorySteps/16)
	live, used := a.budget.Data()
	// The other half of the free memory takes the writes that arrive until the compaction is applied.
	free := p.room(live)
	allowed := min(free/2, p.capacity/3)
	if used <= allowed || own.History == 0 {
		return
	}
	isDefault, scanned := w.store.Maintainer().HasDefaultBytes(m)
	share := int64(float64(allowed) * float64(own.History) / float64(used))
	revision := m.Revision()
	if i := slices.IndexFunc(w.marks, func(x memoryMark) bool { return own.Retired-x.retired <= share*7/8 }); i >= 0 {
		revision = w.marks[i].revision
	}
	if !isDefault { // The history that was asked for stays. Only what readers have added to it gives way.
		revision = min(revision, w.store.Maintainer().Expired())
	}
	if used < free*3/4 { // Beyond that, a scan fails so that writes need not.
		if scanned || !isDefault {
			return
		}
		revision = w.store.Maintainer().OldestScan(revision)
	}
	if revision <= m.Compacted() || (revision <= w.compaction && time.Since(w.compactedAt) < memoryRetry) {
		return
	}
	w.compaction, w.compactedAt = revision, time.Now()
	a.compactedAt.Store(new(w.compactedAt))
	kvmachine.NoteRoutineCompaction(m, revision)
	w.propose(ctx, kvmachine.AppendCompact(nil, revision))
	if time.Since(w.loggedAt) >= history.LogInterval {
		w.loggedAt = w.compactedAt
		w.account.log.Warn("the memory limit has cut the history short; give the node more memory, or use the "+
			"engine pebble, to keep revisions for longer",
			"group", w.store.Group().Name(), "history_bytes", share, "memory_limit", p.total, "revision", revision)
	}
}

// mark adds a mark if at least step bytes were retired since the last one, and drops the compacted marks.
func (w *watchedStore) mark(m *kvmachine.Machine, now memoryMark, step int64) {
	if m != w.machine {
		w.machine, w.marks = m, nil // A new machine counts from 0.
	}
	for compacted := m.Compacted(); len(w.marks) > 0 && w.marks[0].revision <= compacted; {
		w.marks = w.marks[1:]
	}
	if n := len(w.marks); n == 0 || now.retired-w.marks[n-1].retired > step {
		w.marks = append(w.marks, now)
	}
}
