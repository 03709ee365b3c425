package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/harness/sim/check"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// A lease that expires deletes keys at a revision that no client is told of. The history needs that
// write, too. Replicas apply entries in batches, so they don't show which entry ended which lease.
// A separate machine therefore applies each entry by itself.
//
// That machine reports only which leases ended, and at which revision. Package check decides which
// keys must disappear, and the laws in leases.go whether it was the right time.

// expiries finds the entries at which leases end.
type expiries struct {
	machine *kvmachine.Machine
	// live are the machine's leases after the last entry.
	live []model.LeaseStatus
}

// storeItself is the client in the history of operations that the cluster begins by itself.
const storeItself = -100

// recordEndedLeases adds the leases that an entry ends to the history. It is called when the first
// replica has applied the entry, with the revision that this returned.
func (w *World) recordEndedLeases(e *statemachine.Entry, revision uint64) {
	if !w.Plan.Leases {
		return
	}
	if w.expiries.machine == nil {
		w.expiries.machine = w.newMachine()
	}
	ended, deleted, err := w.expiries.apply(*e, model.Revision(revision))
	if err != nil {
		w.violate(fmt.Errorf("law 4: applying entry %d in a batch of its own: %w", e.Index, err))
		return
	}
	if len(ended) == 0 {
		return
	}
	now := int64(w.Now())
	id := w.history.Invoke(storeItself, now, check.EndLeases{Leases: ended})
	result := model.DeleteResult{Revision: model.Revision(revision), Deleted: deleted}
	w.history.Return(id, now, check.Deleted{DeleteResult: result})
}

// apply applies the next entry, which must return revision. It returns the leases that have ended
// and the number of keys that were deleted with them.
func (x *expiries) apply(e statemachine.Entry, revision model.Revision) ([]model.LeaseID, uint64, error) {
	e.Unheard = false
	before, results := x.machine.Revision(), make([]statemachine.Result, 1)
	if err := x.machine.Apply([]statemachine.Entry{e}, e.Index, results); err != nil {
		return nil, 0, err
	}
	if results[0].Value != uint64(revision) {
		return nil, 0, fmt.Errorf("expected revision %d as on the replicas, found %d", revision, results[0].Value)
	}
	var ended []model.LeaseID
	live := x.machine.Leases()
	for _, was := range x.live {
		if !slices.ContainsFunc(live, func(l model.LeaseStatus) bool { return l.ID == was.ID }) {
			ended = append(ended, was.ID)
		}
	}
	x.live = live
	if len(ended) == 0 || x.machine.Revision() == before {
		return ended, 0, nil
	}
	had, hadErr := x.machine.Range(context.Background(), model.RangeOptions{Revision: before, CountOnly: true})
	has, hasErr := x.machine.Range(context.Background(), model.RangeOptions{CountOnly: true})
	return ended, uint64(had.Count - has.Count), errors.Join(hadErr, hasErr)
}
