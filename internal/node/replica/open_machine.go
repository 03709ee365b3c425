package replica

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// load opens the machine at the place that the group file names, and removes the leftovers of an
// interrupted installation. If the machine's own state is older than a snapshot, it restores the
// machine from the snapshot.
func (ms *machineSet) load(dir string) error {
	base := ms.ledger.Base()
	ms.r.progress.removed.Raise(uint64(base.ID.Index))
	if ms.factory == nil {
		ms.r.progress.noteFloor(nil, base.ID.Index)
		ms.r.progress.applied.Raise(uint64(base.ID.Index))
		ms.r.progress.appliedEnd.Raise(uint64(base.Position))
		return nil
	}
	store, err := snapshot.Open(ms.r.Node.Opts.FS, datadir.Snapshots(dir), ms.snapshots.identity)
	if err != nil {
		return err
	}
	ms.snapshots.useStore(store, ms.factory)
	for _, problem := range store.Problems() {
		ms.log.Error("a snapshot is unusable; it is left in place", "err", problem)
	}
	if ms.r.Node.Self.StartedOver && ms.ledger.Last().Index == 0 {
		// A machine may keep its state outside the directory, where it was not set aside.
		if err := ms.dropAll(); err != nil {
			return err
		}
	}
	place := ms.place(ms.ledger.EngineEpoch())
	stored, err := ms.dropOtherEpochs(dir, place)
	if err != nil {
		return err
	}
	machine, err := ms.openAt(place)
	if err != nil {
		return err
	}
	applied, last := raft.Index(machine.Applied()), ms.ledger.Last().Index
	behind := applied > 0 && applied < base.ID.Index // The log can't continue such a state.
	if behind && ms.r.hasPeers() {
		if err := ms.checkReplaceable(applied); err != nil {
			return errors.Join(err, machine.Close())
		}
	}
	if applied == 0 || (behind && ms.r.hasPeers()) {
		if machine, applied, err = ms.rebuild(machine, place, stored); err != nil {
			return err
		}
	}
	if applied == 0 && base.ID.Index > 0 {
		ms.snapshots.current.Store(&currentMachine{machine, place})
		ms.add(machine)
		if upTo := ms.snapshots.snapshotAfter(last); upTo != 0 {
			ms.markFetching(upTo, stored)
			return nil
		}
		ms.markStateLost(fmt.Errorf("no snapshot at or above %s, where the log begins, can be read, "+
			"and the machine has applied nothing", base.ID), stored)
		return nil
	}
	if applied < base.ID.Index || applied > last {
		return errors.Join(machine.Close(), &ledger.CorruptionError{Path: place.Dir, Index: applied, Err: fmt.Errorf(
			"the machine has applied entry %d, expected %d to %d, the range of the ledger: "+
				"one of the two is not this replica's, or is damaged; "+
				"to rebuild a machine that is behind, for example after running with another engine, "+
				"move its engine's files away",
			applied, base.ID.Index, last)})
	}
	at, err := ms.ledger.BaseAt(applied)
	fitting, unreadErr := ms.usableSnapshots()
	if err = errors.Join(err, unreadErr); err != nil {
		return errors.Join(err, machine.Close())
	}
	ms.r.progress.noteFloor(machine, applied)
	ms.r.progress.applied.Raise(uint64(applied))
	ms.r.progress.appliedEnd.Raise(uint64(at.Position))
	ms.snapshots.current.Store(&currentMachine{machine, place})
	ms.r.apply.machine, ms.r.apply.reader = machine, ms.ledger.Reader(applied+1)
	ms.add(machine)
	for _, meta := range fitting {
		if meta.Base.ID.Index <= applied {
			ms.snapshots.note(meta.Base, meta.Base)
			ms.r.loadShrunk()
			break
		}
	}
	return nil
}

// checkReplaceable fails if neither a snapshot nor a leader could replace an outdated state, which may
// then be the only copy of most data.
func (ms *machineSet) checkReplaceable(applied raft.Index) error {
	all := ms.ledger.Configurations()
	mayLead := func(m raft.Member) bool { return m.Voter && m.ID != ms.r.Node.ID() }
	if c := all[len(all)-1].Configuration; c.Joint || slices.ContainsFunc(c.Members, mayLead) {
		return nil
	}
	fitting, err := ms.usableSnapshots()
	if err != nil || len(fitting) > 0 {
		return err
	}
	return fmt.Errorf("the machine has applied entry %d, the log begins after %d, and there is no snapshot and no "+
		"other voter: move the engine's files away, start again, and promote a learner in this group (--group)",
		applied, ms.ledger.BaseID().Index)
}

// openAt opens the machine at a place. If an earlier process ended while it was filling the machine
// from a snapshot, the partial state is dropped first.
func (ms *machineSet) openAt(place statemachine.Place) (statemachine.Machine, error) {
	machine, err := ms.factory.Open(place)
	if errors.Is(err, statemachine.ErrIncomplete) {
		ms.log.Info("the machine was being restored when the process ended; starting over")
		if err = ms.factory.Drop(place); err == nil {
			machine, err = ms.factory.Open(place)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("opening the machine: %w", err)
	}
	return machine, nil
}

// usableSnapshots returns the snapshots that end within this log, newest first. One that was
// received but not installed before a crash ends beyond it. Errors are those of covers.
func (ms *machineSet) usableSnapshots() (fitting []snapshot.Meta, err error) {
	for _, meta := range slices.Backward(ms.snapshots.store.List()) {
		covered, err := ms.covers(meta.Base)
		if err != nil {
			return nil, err
		}
		if covered {
			fitting = append(fitting, meta)
		}
	}
	return fitting, nil
}

// place returns the location of an epoch's machine. Each snapshot that is installed begins a new
// epoch, with a new machine.
func (ms *machineSet) place(epoch uint64) statemachine.Place {
	return datadir.Place(ms.r.Node.GroupDir(ms.r.opts.ID), ms.r.opts.ID, epoch)
}

// dropOtherEpochs removes the machines at all places but the current one. It reports whether
// anything is stored there.
func (ms *machineSet) dropOtherEpochs(dir string, current statemachine.Place) (stored bool, err error) {
	epochs, err := ms.factory.Epochs(uint64(ms.r.opts.ID), dir)
	if err != nil {
		return false, fmt.Errorf("listing the machine's epochs: %w", err)
	}
	slices.Sort(epochs)
	for _, e := range epochs {
		if e == current.Epoch {
			continue
		}
		if err := ms.factory.Drop(ms.place(e)); err != nil {
			return false, fmt.Errorf("dropping the machine's epoch %d: %w", e, err)
		}
	}
	files, _ := ms.r.Node.Opts.FS.List(current.Dir) // the directory need not exist
	return slices.Contains(epochs, current.Epoch) || len(files) > 0, nil
}

// rebuild fills a machine that reports no applied entry from the newest snapshot that fits
// the ledger. It returns the machine and the snapshot's index, or 0 if there is no such snapshot.
// After an error the machine is closed.
//
// If something is stored at its place, the machine may hold state without knowing its index. That
// state is dropped first, provided that a snapshot or the log can replace it.
func (ms *machineSet) rebuild(
	machine statemachine.Machine, place statemachine.Place, stored bool,
) (statemachine.Machine, raft.Index, error) {
	fitting, err := ms.usableSnapshots()
	if err != nil {
		return nil, 0, errors.Join(err, machine.Close())
	}
	wholeLog := ms.ledger.BaseID().Index == 0 && ms.ledger.Last().Index > 0
	if (stored && (len(fitting) > 0 || wholeLog)) || machine.Applied() > 0 {
		if machine, err = ms.reopenEmpty(machine, place); err != nil {
			return nil, 0, err
		}
	}
	for _, meta := range fitting {
		progress := model.Opening{Step: "loading the snapshot", Total: meta.Bytes}
		err := ms.restore(machine, meta, nil, func(struct{}) bool {
			progress.Done = min(progress.Done+fillBytes, progress.Total)
			return ms.r.reportOpening(progress) == nil
		})
		switch {
		case err == nil:
			return machine, meta.Base.ID.Index, nil
		case errors.Is(err, errClosing): // the next start drops the partial state, as after a crash
			return nil, 0, errors.Join(config.ErrClosed, machine.Close())
		case errors.Is(err, errAheadOfSnapshot): // the machine is at fault, so other snapshots won't help
			return nil, 0, errors.Join(err, machine.Close(), ms.factory.Drop(place))
		case errors.Is(err, statemachine.ErrNoSpace) || errors.Is(err, ledger.ErrNoSpace):
			// Nothing is wrong with the snapshot.
			err = fmt.Errorf("restoring the machine from its snapshot needs a resource that is exhausted; "+
				"free it and start again: %w", err)
			return nil, 0, errors.Join(err, machine.Close())
		}
		ms.log.Error("a snapshot could not be loaded; trying an older one", "image", meta, "err", err)
		if machine, err = ms.reopenEmpty(machine, place); err != nil {
			return nil, 0, err
		}
	}
	return machine, 0, nil
}

// reopenEmpty closes a machine, drops its state and opens an empty one at the same place.
func (ms *machineSet) reopenEmpty(
	machine statemachine.Machine, place statemachine.Place,
) (statemachine.Machine, error) {
	if err := errors.Join(machine.Close(), ms.factory.Drop(place)); err != nil {
		return nil, err
	}
	return ms.openAt(place)
}

// errAheadOfSnapshot: it is unknown whether the machine holds the entries after its snapshot, so
// they can be neither applied nor skipped.
var errAheadOfSnapshot = errors.New("the machine is ahead of the snapshot from which it was restored; " +
	"Image must capture the state at the time of the call, and Applied must return the last applied index")

// restore fills a machine from a snapshot, and leaves it at the snapshot's index. It calls pause
// periodically, and gives up when that returns false. The parameter of pause is unused: iter.Pull,
// which runs installations, requires one. replaced, if not nil, may be displaced.
func (ms *machineSet) restore(
	machine statemachine.Machine, meta snapshot.Meta, replaced *currentMachine, pause func(struct{}) bool,
) error {
	reader, err := ms.snapshots.store.Open(meta)
	if err != nil {
		return err
	}
	ms.snapshots.loading.Store(&snapshotReport{step: stepLoading, total: meta.Bytes})
	defer ms.snapshots.loading.Store(nil)
	chunks := &pacedReader{chunks: reader, pause: pause, total: meta.Bytes, replica: ms.r, replaced: replaced}
	if err := errors.Join(machine.Restore(chunks), reader.Close()); err != nil {
		return err
	}
	switch end, applied := statemachine.Index(meta.Base.ID.Index), machine.Applied(); {
	case applied > end:
		return fmt.Errorf("the snapshot ends at entry %d, but Applied returns %d: %w", end, applied, errAheadOfSnapshot)
	case applied < end: // The chunks lack the index. A machine that stores its state needs it after a restart.
		if err := machine.Apply(nil, end, nil); err != nil {
			return err
		}
		return machine.Flush()
	}
	return nil
}
