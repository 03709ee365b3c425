package replica

import (
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/transfer"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// A replica may lose its state machine's state and nothing of its log: the snapshot from which it
// would start is damaged, or the engine's files are gone, while the entries below are trimmed. Its
// votes and entries are intact, so it votes, takes entries and acknowledges them as before. It
// serves nothing, hands leadership over if others can lead, and asks the leader for a snapshot
// until it has one that ends within its log. The log is not replaced, as it may hold acknowledged
// entries above the snapshot.

// lostState describes a state machine whose state is lost.
type lostState struct {
	// minIndex is the lowest index at which the needed snapshot may end.
	minIndex raft.Index
	// fetching: that snapshot is stored, and the log has yet to reach it (snapshot_fetch.go).
	fetching bool
	// abandoned: the machine was in use, and may be rebuilt from local files (repair_state.go).
	abandoned bool
	// err is what callers get. It wraps ErrStateLost.
	err error
}

// lostMachine is a replica whose state machine has to be filled again. Snapshots loop.
type lostMachine struct {
	replica *Replica
	state   *lostState
	// filling: a snapshot is being read into the machine, or it waits for the applier. partlyFilled:
	// the machine may hold some state, so it has to be emptied first. failed: an attempt has failed.
	filling, partlyFilled, failed bool
	// askAgainAt is when the leader is asked again, and rebuildAgainAt when local files are tried again.
	askAgainAt, rebuildAgainAt raft.Monotonic
}

// markStateLost records that the state machine has lost what it had applied. stored: its place is
// not empty. REQUIRES: the replica is being opened.
func (ms *machineSet) markStateLost(why error, stored bool) {
	ms.log.Error("the state of the machine is lost, the log is not; "+
		"the replica serves nothing until the leader has sent a snapshot", "err", why)
	lost := &lostState{minIndex: ms.ledger.Base().ID.Index, err: fmt.Errorf("%w: %w", config.ErrStateLost, why)}
	ms.awaitState(lost, stored)
}

// awaitState stops the replica from serving, and has the snapshots loop restore its machine.
func (ms *machineSet) awaitState(l *lostState, stored bool) {
	ms.snapshots.lostState.Store(l)
	ms.r.Node.snapshots.tell(restoreMachine{&lostMachine{replica: ms.r, state: l, partlyFilled: stored}})
}

// lostMachineOf returns the machine that a replica is waiting for, or nil. Snapshots loop.
func (m *snapshots) lostMachineOf(r *Replica) *lostMachine {
	l := r.snapshots.lostState.Load()
	if i := slices.IndexFunc(m.lostMachines, func(n *lostMachine) bool { return n.state == l }); i >= 0 {
		return m.lostMachines[i]
	}
	return nil
}

// requestLostStates restores machines from stored snapshots, or asks the leaders for some. Snapshots
// loop.
func (m *snapshots) requestLostStates(now raft.Monotonic) {
	m.lostMachines = slices.DeleteFunc(m.lostMachines, func(n *lostMachine) bool {
		r := n.replica
		l := r.snapshots.lostState.Load()
		if l != n.state || r.Failed() {
			return true
		}
		if l.fetching || l.abandoned { // earlier callers would wait for the whole log
			r.readWaiting.AbandonAll(l.err)
		}
		if m.repairs.pendingDiscard(&r.opts) != nil {
			return false
		}
		if n.filling || now < n.askAgainAt || r.snapshots.installing.Load() || m.restoreStored(n) {
			return false
		}
		if m.rebuildLocally(n, now) {
			return false
		}
		leader := r.roles.load().Leader
		if leader == raft.None || leader == m.node.ID() {
			return false
		}
		n.askAgainAt = now.Add(failurePause)
		m.send(transfer.Ask(leader, r.opts.ID, l.minIndex))
		return false
	})
}

// handleStateRequest begins to send a snapshot to a replica that has lost its state, or to make one
// that is new enough.
func (m *snapshots) handleStateRequest(from raft.NodeID, group raft.GroupID, minIndex raft.Index) {
	r := m.node.Replica(group)
	if r == nil || r.Failed() || r.snapshots.store == nil || r.snapshots.lostState.Load() != nil {
		return
	}
	role := r.roles.load()
	if role.Role != raft.Leader {
		return
	}
	if slices.ContainsFunc(m.sentSnapshots, func(o sentSnapshot) bool {
		return o.peer == from && o.group == group && o.until == 0
	}) {
		return
	}
	if raft.Index(r.progress.applied.Load()) < minIndex {
		return // no snapshot could end there yet
	}
	newest, ok := r.snapshots.store.Newest()
	if !ok || newest.Checkpoint || newest.Base.ID.Index < max(minIndex, r.Ledger.Base().ID.Index) {
		m.wantForPeer(r, from)
		return // the peer asks again
	}
	m.offer(r, from, role.Term)
}

// restoreLostState begins to fill the state machine that has lost its state. It returns false if
// the core has to decide about the snapshot: one that ends beyond the log would replace the log. A
// snapshot that isn't used is requested again, for instance one that ends in a part of the log that
// is not durable yet: after a power cut the state would be ahead of the log.
func (m *snapshots) restoreLostState(r *Replica, meta snapshot.Meta) bool {
	// installing is read first: an installation that ends in between has changed lostState before.
	installing, n := r.snapshots.installing.Load(), m.lostMachineOf(r)
	if n == nil {
		return false
	}
	at := meta.Base.ID.Index
	if n.filling || (at < n.state.minIndex && at <= r.Ledger.Last().Index) {
		return true
	}
	covered, err := r.machines.covers(meta.Base)
	if err == nil && !covered {
		return false
	}
	if err != nil || installing || uint64(at) > r.progress.synced.Load() {
		return true
	}
	place := r.machines.place(r.Ledger.EngineEpoch())
	inPlace := r.snapshots.current.Load().place == place // otherwise the machine is from before the log was reset
	if inPlace && n.partlyFilled {
		err := r.machines.emptyMachine()
		if errors.Is(err, statemachine.ErrNoSpace) {
			r.Log.Error("the machine could not be restored from the snapshot; requesting another",
				"image", meta.Base.ID, "err", err)
			return true
		}
		if r.repairEngine(err) {
			return true
		}
		if err != nil {
			r.fail(err)
			return true
		}
	}
	n.filling, n.partlyFilled = true, false
	f := &installation{replica: r, base: meta.Base, refill: n}
	f.next = &installedMachine{base: meta.Base, place: place, sameLog: true}
	f.step, f.stop = iter.Pull(func(pause func(struct{}) bool) {
		if !inPlace {
			f.next.machine, f.err = r.machines.openFrom(meta.Base, place, r.snapshots.current.Load(), pause)
			return
		}
		f.next.machine = r.snapshots.current.Load().machine
		f.err = r.machines.restore(f.next.machine, meta, nil, pause)
	})
	m.installations = append(m.installations, f)
	return true
}

// covers reports whether the log holds the entry at which a base ends, and so continues from there.
// It fails if the log can't be read temporarily (ledger.ErrNoSpace) or until it is repaired.
func (ms *machineSet) covers(b raft.Base) (bool, error) {
	at, err := ms.ledger.BaseAt(b.ID.Index)
	if errors.Is(err, ledger.ErrNoSpace) || ms.r.awaitsRepair(err) {
		return false, err
	}
	return err == nil && at.ID == b.ID && at.Checksum == b.Checksum, nil
}

// lostStateRestored hands the machine to the applier. After a failure the machine is emptied before
// the next attempt, and not at once, as an installation may be about to replace it.
func (m *snapshots) lostStateRestored(f *installation) {
	r, n := f.replica, f.refill
	// A snapshot has taken the place of log and machine meanwhile.
	if r.snapshots.lostState.Load() != n.state {
		return
	}
	if f.err != nil {
		n.filling, n.partlyFilled, n.failed = false, true, true
		n.askAgainAt = m.node.Opts.Clock.Monotonic().Add(failurePause)
		r.Log.Error("the machine could not be restored from the snapshot; requesting another",
			"image", f.base.ID, "err", f.err)
	} else if r.snapshots.installed.CompareAndSwap(nil, f.next) {
		m.node.applier.work.add(r)
	}
}

// emptyMachine replaces the machine that has lost its state, and was filled in part, by an empty
// one. REQUIRES: nothing is being installed. After statemachine.ErrNoSpace it may be called again.
// Snapshots loop.
func (ms *machineSet) emptyMachine() error {
	place := ms.place(ms.ledger.EngineEpoch())
	if err := errors.Join(ms.close(ms.snapshots.current.Load().machine), ms.factory.Drop(place)); err != nil {
		return err
	}
	machine, err := ms.factory.Open(place)
	if err != nil {
		return fmt.Errorf("opening the machine: %w", err)
	}
	ms.add(machine)
	ms.snapshots.current.Store(&currentMachine{machine, place})
	return nil
}

// takeRestoredMachine switches to a machine whose lost state was restored.
func (s *applyState) takeRestoredMachine(next *installedMachine) {
	if s.snapshots.lostState.Load() == nil {
		return // another snapshot came first
	}
	s.useMachine(next)
	s.stateRecovered(next.base)
	s.r.Log.Info("the machine has its state again", "at", next.base.ID)
	for _, w := range s.waiting.TakeUpTo(next.base.ID.Index, nil) { // queued before the machine was abandoned
		w.Pending.Complete(model.Proposed{}, config.Uncertain(errReplaced))
	}
	s.announceApplied()
	s.r.maintainSoon()
	if !next.replayed {
		s.r.tell(stateRestored{next.base.ID.Index})
	}
}

// stateRecovered clears lostState: the machine has the state at the given base.
func (s *applyState) stateRecovered(base raft.Base) {
	s.progress.applied.Raise(uint64(base.ID.Index))
	s.progress.appliedEnd.Raise(uint64(base.Position))
	s.snapshots.lostState.Store(nil)
	s.r.tell(fitnessChanged{})
	if s.snapshots.store != nil {
		s.r.Node.snapshots.tell(removeOldSnapshots{s.r, base})
	}
	s.r.Node.applier.work.add(s.r)
}
