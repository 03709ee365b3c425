package replica

import (
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/apply"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// A running replica abandons its machine if the engine is damaged, or if the next entry to apply is
// damaged and the peers have trimmed it. Its state is then lost, as snapshot_refill.go describes:
//
//  1. The applier stops using the machine, and the replica stops serving (abandonMachine).
//  2. The snapshots loop closes the machine (releaseMachine).
//  3. It fills a new one from the replica's own snapshot and log (rebuildLocally), or else from the
//     leader's snapshot. The new state is at least as new as any that was served.

// localRetryPause is the time between two attempts to rebuild a machine from local files.
const localRetryPause = 10 * time.Second

// abandonState has the applier abandon the machine. Any goroutine.
func (r *Replica) abandonState(why error) {
	r.apply.abandon.Store(&why)
	r.Node.applier.work.add(r)
}

// abandonMachine carries out abandonState, unless a snapshot is being installed.
func (s *applyState) abandonMachine() {
	why := s.abandon.Load()
	if why == nil || s.snapshots.installing.Load() {
		return
	}
	defer s.abandon.Store(nil)
	if s.snapshots.lostState.Load() != nil {
		return
	}
	r, current := s.r, s.snapshots.current.Load()
	r.Log.Error("the replica serves nothing until its state is rebuilt", "err", *why)
	// A batch that has failed may have been applied in part.
	reached := raft.Index(max(s.progress.applied.Load(), s.progress.applyLimit.Load()))
	r.Node.snapshots.tell(releaseMachine{r, current})
	r.machines.awaitState(&lostState{minIndex: reached, abandoned: true, err: stateLost(*why)}, false)
	s.closeReader()
	s.machine = nil
	s.unreadable.Store(false)
	for _, w := range s.waiting.TakeUpTo(math.MaxUint64, nil) {
		w.Pending.Complete(model.Proposed{}, config.Uncertain(stateLost(*why)))
	}
	r.tell(fitnessChanged{})
}

// stateLost returns an ErrStateLost that does not wrap its cause, as that is no concern of callers.
func stateLost(why error) error { return fmt.Errorf("%w: %v", config.ErrStateLost, why) }

// releaseMachine closes the current machine of a replica whose state is lost. It stays current,
// without a place: a reader that has just checked Serving must not find an empty state.
func (m *snapshots) releaseMachine(r *Replica, current *currentMachine) {
	if r.snapshots.current.CompareAndSwap(current, &currentMachine{machine: current.machine}) {
		m.abortWriting(current.machine)
		_ = r.machines.close(current.machine) // It is damaged or outdated.
	}
}

// ensureStatePast reports whether a replica's state is independent of the entries up to an index,
// now and after a restart. If it is not, ensureStatePast starts the work that makes it so.
func (m *snapshots) ensureStatePast(r *Replica, index raft.Index) bool {
	if l := r.snapshots.lostState.Load(); l != nil {
		n := m.lostMachineOf(r)
		if n == nil || n.filling {
			return false
		}
		raised := *l
		raised.minIndex = max(l.minIndex, index)
		if !r.snapshots.lostState.CompareAndSwap(l, &raised) {
			return false
		}
		n.state = &raised
		return true
	}
	if r.snapshots.newest().index >= index {
		return true
	}
	applied := raft.Index(r.progress.applied.Load())
	if _, err := r.Ledger.BaseAt(applied); applied >= index && err == nil {
		r.snapshots.wanted.Store(true)
		m.node.applier.work.add(r)
	} else if applied >= index || r.apply.unreadable.Load() {
		r.abandonState(fmt.Errorf("the log is damaged at or before entry %d, which the peers have trimmed", index))
	}
	return false
}

// rebuildLocally begins to fill a new machine from the replica's own snapshot and log, and reports
// whether it did.
func (m *snapshots) rebuildLocally(n *lostMachine, now raft.Monotonic) bool {
	r := n.replica
	if !n.state.abandoned || now < n.rebuildAgainAt {
		return false
	}
	n.rebuildAgainAt = now.Add(localRetryPause)
	var from raft.Base
	for _, meta := range r.snapshots.store.List() {
		if meta.Base.ID.Index <= n.state.minIndex {
			from = meta.Base
		}
	}
	end, err := r.Ledger.BaseAt(n.state.minIndex)
	if err != nil || from.ID.Index < r.Ledger.BaseID().Index {
		return false
	}
	n.filling = true
	f := &installation{replica: r, base: from, refill: n}
	f.next = &installedMachine{base: end, place: r.machines.place(r.Ledger.EngineEpoch()),
		sameLog: true, replayed: true}
	f.step, f.stop = iter.Pull(func(pause func(struct{}) bool) { f.err = r.machines.replayInto(f.next, from, pause) })
	m.installations = append(m.installations, f)
	return true
}

// replayInto makes next's machine from the snapshot that ends at from, if any, and the log after it.
func (ms *machineSet) replayInto(next *installedMachine, from raft.Base, pause func(struct{}) bool) (err error) {
	if from.ID.Index > 0 {
		next.machine, err = ms.openFrom(from, next.place, nil, pause)
	} else if err = ms.factory.Drop(next.place); err == nil {
		if next.machine, err = ms.factory.Open(next.place); err == nil {
			ms.add(next.machine)
		}
	}
	if err != nil {
		return err
	}
	reader := ms.ledger.Reader(from.ID.Index + 1)
	defer reader.Close()
	var records []ledger.Record
	for err == nil && reader.Index() <= next.base.ID.Index {
		if records, err = reader.Batch(next.base.ID.Index, applyBytes, records[:0]); err != nil {
			break
		}
		_, err = apply.Replay(next.machine, ms.ledger.FormatAt(records[0].ID.Index-1), records...)
		if err == nil && !pause(struct{}{}) {
			err = errClosing
		}
	}
	if err == nil { // The log may be trimmed up to the newest snapshot, even if that is damaged and from is older.
		err = flushUpTo(next.machine, ms.snapshots.newest().index)
	}
	if err != nil {
		return errors.Join(err, ms.close(next.machine))
	}
	return nil
}

// abortWriting ends the snapshot that is being made of a machine, if any.
func (m *snapshots) abortWriting(machine statemachine.Machine) {
	if i := slices.IndexFunc(m.inProgress, func(k *snapshotInProgress) bool { return k.machine == machine }); i >= 0 {
		m.endWriting(m.inProgress[i])
		m.inProgress = slices.Delete(m.inProgress, i, i+1)
	}
}
