package replica

import (
	"fmt"
	"math"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/cluster/transfer"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A snapshot of a machine that retains entries is incomplete without them. A replica that catches
// up gets both:
//
//  1. The leader offers the snapshot together with the base below its floor (logStart).
//  2. The replica stores the snapshot durably. Its core is told only of that base.
//  3. Unless the log has that entry, it is reset to the base, with an empty place for the machine.
//     The replica stops serving (startFetching).
//  4. The leader replicates the log from there, like any other entries. The replica acknowledges
//     only what it has, so Raft itself keeps it from counting as a full copy.
//  5. Once the log is committed and durable up to the snapshot, the machine is restored from it, as
//     a lost state is (snapshot_refill.go).
//
// The snapshot comes first so that every entry that the replica acknowledges is usable without its
// peers. No step needs a record of its own: after a restart, a machine without state and a snapshot
// beyond the end of the log mean step 4. If the leader trims past the replica meanwhile, all that
// was fetched has been released, and it starts again at step 1.

// fetchingError is the ErrStateLost of a replica that is fetching the retained log.
type fetchingError struct{ upTo raft.Index }

// Error says what the replica waits for.
func (e fetchingError) Error() string {
	return fmt.Sprintf("node: this replica is catching up and serves nothing until it has fetched the retained log "+
		"up to entry %d; use another replica", e.upTo)
}

// Unwrap makes it an ErrStateLost, and an ErrBehind because it is temporary.
func (e fetchingError) Unwrap() []error {
	return []error{config.ErrStateLost, ErrBehind, fault.ErrCatchingUp}
}

// logStart returns the entry after which the log of a peer has to begin, if the peer is sent a
// snapshot that ends at the given entry. Any goroutine.
func (r *Replica) logStart(end raft.Index) raft.Index {
	if r.Ledger.FormatAt(end) < datadir.RetainFormat {
		return end
	}
	floor := raft.Index(max(r.progress.floor.Load(), 1))
	return min(end, max(floor-1, r.Ledger.BaseID().Index))
}

// addLogBase names in an offer where the peer's log has to begin, if that is before the snapshot's
// end. It returns the index of the peer's base.
func (r *Replica) addLogBase(o *transfer.Offer) raft.Index {
	end := o.Meta.Base.ID.Index
	start := r.logStart(end)
	if start == end {
		return end
	}
	base, err := r.Ledger.BaseAt(start)
	if err != nil {
		// The entry is damaged, or has just been trimmed. Replication from the log's own base meets any
		// damage, and then hands leadership to a voter with an intact copy (reportUnreadable).
		base = r.Ledger.Base()
	}
	if base.ID.Index >= end {
		return end
	}
	o.LogBase = &base
	return base.ID.Index
}

// snapshotAfter returns the end of the newest stored snapshot if it is after an entry and may need
// the log before it, and otherwise 0.
func (s *snapshotState) snapshotAfter(index raft.Index) raft.Index {
	if s.store == nil {
		return 0
	}
	if meta, ok := s.store.Newest(); ok && meta.Base.Format >= datadir.RetainFormat && meta.Base.ID.Index > index {
		return meta.Base.ID.Index
	}
	return 0
}

// markFetching records that the machine has no usable state until the log reaches a stored snapshot.
// stored: its place is not empty. OpenGroup, applier.
func (ms *machineSet) markFetching(upTo raft.Index, stored bool) {
	ms.log.Info("fetching the retained log; the replica serves nothing until it has arrived",
		"from", uint64(ms.ledger.Last().Index)+1, "to", uint64(upTo))
	ms.awaitState(&lostState{minIndex: upTo, fetching: true, err: fetchingError{upTo}}, stored)
}

// startFetching stops serving, as the log was reset to a base before its snapshot. The old machine
// stays current until the new one is restored: a reader that has just checked Serving must find a
// stale state, and not an empty one.
func (s *applyState) startFetching(next *installedMachine) {
	s.r.machines.markFetching(next.fetchTo, false)
	s.closeReader()
	s.machine = nil
	for _, w := range s.waiting.TakeUpTo(math.MaxUint64, nil) {
		w.Pending.Complete(model.Proposed{}, config.Uncertain(errReplaced))
	}
	s.r.Node.snapshots.tell(removeOldSnapshots{s.r, next.base})
}

// restoreStored begins to restore a machine from a snapshot that has arrived earlier, if the log
// has reached it. It reports whether that snapshot is sufficient, so that no other has to be
// requested. Snapshots loop.
func (m *snapshots) restoreStored(n *lostMachine) bool {
	r := n.replica
	meta, ok := r.snapshots.store.Newest()
	if !ok || meta.Base.Format < datadir.RetainFormat || meta.Base.ID.Index < n.state.minIndex {
		return false
	}
	if uint64(meta.Base.ID.Index) > r.progress.applyLimit.Load() {
		return true
	}
	n.askAgainAt = m.node.Opts.Clock.Monotonic().Add(failurePause)
	m.restoreLostState(r, meta)
	return n.filling && !n.failed
}
