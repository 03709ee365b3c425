package sim

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/harness/sim/check"
	"github.com/ledgerkv/ledgerkv/internal/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/ledger"
)

// drawHistory bounds the history of the stores in a quarter of the plans, by so little that they
// forget while clients read.
func (p *Plan) drawHistory(r *rand.Rand) {
	if r.IntN(4) == 0 {
		p.History = between(r, 100*time.Millisecond, 3*time.Second)
	}
}

// boundHistory has a node's store forget as the plan says, count its leases' time and maintain its
// streams.
func (l *host) boundHistory() {
	keep := l.world.Plan.History
	if keep == 0 {
		if !l.world.Plan.Leases && l.world.streams == nil {
			return
		}
		keep = -1
	}
	if _, err := kv.AttachWith(l.groups[kvAt], kv.AttachOptions{KeepHistory: keep}); err != nil {
		panic("sim: attaching a store: " + err.Error())
	}
}

// forgotten says that a replica of the store has no history left that it has to forget.
func (l *host) forgotten() bool {
	m, _ := l.store()
	return l.world.Plan.History == 0 || m.Compacted() == m.Revision()
}

// compactionOf gives the revision of an entry that compacts the store.
func compactionOf(body []byte) (model.Revision, bool) {
	if len(body) < 8 {
		return 0, false
	}
	revision := model.Revision(binary.LittleEndian.Uint64(body[len(body)-8:]))
	return revision, bytes.Equal(body, kvmachine.AppendCompact(nil, revision))
}

// forgets checks an entry that is committed for the first time: a store forgets by itself only what
// was replaced as long ago as the plan says.
func (k *laws) forgets(l *host, rec *ledger.Record) {
	w := k.world
	revision, compacts := compactionOf(rec.Body)
	if !compacts {
		return
	}
	now := int64(w.Now())
	h := &w.history
	asked := h.Invoke(storeItself, now, check.Compact{Revision: revision})
	if k.compactions[revision] > 0 { // by a client, or by the store while a client that fails wants the same
		h.Lose(asked, now)
		return
	}
	h.Return(asked, now, check.Done{})
	w.reach.add(historyForgotten)
	made := slices.IndexFunc(k.applied, func(e appliedEntry) bool { return e.value >= uint64(revision) })
	if made < 0 {
		w.violate(fmt.Errorf("history: %s compacts to revision %d, which nobody has made yet", l.id, revision))
		return
	}
	kept, least := w.Now()-k.committed[kvAt][made].at, trueTime(w.Plan.History, max(slices.Max(w.Plan.Skew), 0))-1
	if w.Plan.History == 0 || kept < least {
		w.violate(fmt.Errorf("history: %s forgets what revision %d replaced %v ago; expected it to be kept for %v", l.id, revision, kept, least))
	}
}
