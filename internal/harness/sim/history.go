package sim

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/harness/sim/check"
	"github.com/ledgerkv/ledgerkv/internal/store/history"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/ledger"
)

// drawHistory limits the store's history in a quarter of the plans, so tightly that it is compacted
// while clients read.
func (p *Plan) drawHistory(r *rand.Rand) {
	if r.IntN(4) == 0 {
		p.History = between(r, 100*time.Millisecond, 3*time.Second)
	}
}

// boundHistory gives the store its maintainer, which compacts its history as the plan says, runs the lease
// clock and maintains its streams.
func (l *host) boundHistory() {
	l.node.Witness.NoteArchive(l.world.Plan.CleanupAge)
	keep := l.world.Plan.History
	if keep == 0 {
		if !l.world.Plan.Leases && l.world.streams == nil {
			return
		}
		keep = -1
	}
	if _, err := history.MaintainerOf(l.groups[kvAt], keep, 0, nil); err != nil {
		panic("sim: maintaining a store: " + err.Error())
	}
}

// fullyCompacted reports whether the replica has no history left that it has to compact.
func (l *host) fullyCompacted() bool {
	m, _ := l.store()
	return l.world.Plan.History == 0 || m.Compacted() == m.Revision()
}

// compactionOf returns the revision of an entry that compacts the store.
func compactionOf(body []byte) (model.Revision, bool) {
	if len(body) < 8 {
		return 0, false
	}
	revision := model.Revision(binary.LittleEndian.Uint64(body[len(body)-8:]))
	return revision, bytes.Equal(body, kvmachine.AppendCompact(nil, revision))
}

// checkCompaction checks a newly committed entry: automatic compaction may only drop versions that were
// replaced at least Plan.History ago.
func (k *laws) checkCompaction(l *host, rec *ledger.Record) {
	w := k.world
	revision, compacts := compactionOf(rec.Body)
	if !compacts {
		return
	}
	now := int64(w.Now())
	h := &w.history
	asked := h.Invoke(storeItself, now, check.Compact{Revision: revision})
	if k.compactions[revision] > 0 { // by a client, or by the store while a client requests the same revision
		h.Lose(asked, now)
		return
	}
	h.Return(asked, now, check.Done{})
	w.coverage.add(historyForgotten)
	made := slices.IndexFunc(k.applied, func(e appliedEntry) bool { return e.value >= uint64(revision) })
	if made < 0 {
		w.violate(fmt.Errorf("history: %s compacts to revision %d, which nobody has made yet", l.id, revision))
		return
	}
	kept, least := w.Now()-k.committed[kvAt][made].at, trueTime(w.Plan.History, max(slices.Max(w.Plan.Skew), 0))-1
	if w.Plan.History == 0 || kept < least {
		w.violate(fmt.Errorf("history: %s forgets what revision %d replaced %v ago; expected it to be kept for %v",
			l.id, revision, kept, least))
	}
}
