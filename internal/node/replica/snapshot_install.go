package replica

import (
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"slices"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// The installation of a snapshot goes through the loops, one after the other:
//
//  1. The Raft loop requests it.
//  2. The snapshots loop fills a new state machine and a new ledger beside the current ones.
//  3. The syncer commits both by writing the group file.
//  4. The applier switches to the new state machine.
//  5. The Raft loop tells the core.
//
// A crash before step 3 leaves the old log and state, a crash after it the new ones.
// If both machines don't fit in memory, see snapshot_displace.go.

// installedMachine is a state machine that was filled from a snapshot. The group file names it
// already, and the applier has to switch to it.
type installedMachine struct {
	base    raft.Base
	machine statemachine.Machine // nil in a log-only group, and with fetchTo
	// place is the one that the group file names from now on.
	place statemachine.Place
	// sameLog: only a lost state was restored; the log and the group file are unchanged.
	sameLog bool
	// replayed: the state was rebuilt from the log, so there is no snapshot at base.
	replayed bool
	// fetchTo, if not 0, is the end of a stored snapshot that the new log has to reach first.
	fetchTo raft.Index
	// afterRestore is set if the log and the state come from a backup. It is the Raft loop's next step.
	afterRestore *backupLoaded
}

// machineSet opens, fills and closes a replica's state machines: the current one and, during an
// installation, the old or new one beside it. OpenGroup uses it first, and then the snapshots loop.
type machineSet struct {
	r         *Replica
	factory   statemachine.Factory
	ledger    *ledger.Ledger
	snapshots *snapshotState
	log       *slog.Logger

	// repairedSnapshots is how many of the store's Problems are repaired.
	repairedSnapshots int

	mu   sync.Mutex
	open []statemachine.Machine
}

func (ms *machineSet) add(m statemachine.Machine) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	ms.open = append(ms.open, m)
}

// close closes a machine, unless that was done before.
func (ms *machineSet) close(m statemachine.Machine) error {
	ms.mu.Lock()
	i := slices.Index(ms.open, m)
	if i >= 0 {
		ms.open = slices.Delete(ms.open, i, i+1)
	}
	ms.mu.Unlock()
	if i < 0 {
		return nil
	}
	return m.Close()
}

func (ms *machineSet) closeAll() error {
	ms.mu.Lock()
	open := ms.open
	ms.open = nil
	ms.mu.Unlock()
	var errs []error
	for _, m := range open {
		errs = append(errs, m.Close())
	}
	return errors.Join(errs...)
}

// installation is the installation of a snapshot while it is being prepared. Each turn of the
// snapshots loop reads a part of the snapshot, so that other groups' snapshots move on, too. The
// reader is a coroutine of that loop, and runs while step does.
type installation struct {
	replica *Replica
	base    raft.Base
	// step continues, and reports whether there is more to do. stop cancels.
	step func() (struct{}, bool)
	stop func()
	// refill is set if only a lost state is being restored.
	refill *lostMachine
	// The outcome.
	reset *ledger.Reset
	next  *installedMachine
	err   error
}

// fillBytes is how much of a snapshot goes into a machine in a turn.
const fillBytes = 1 << 20

// errClosing: the node is being closed.
var errClosing = errors.New("node: the snapshot was aborted because the node is closing")

var (
	errNoSnapshotAt = fmt.Errorf("%w: none ends at entry", snapshot.ErrNotFound)
	errRestoring    = errors.New("the machine is being restored from another snapshot; this one will be offered again")
)

// pacedReader returns a snapshot's chunks, and yields to the loop after every fillBytes.
type pacedReader struct {
	chunks *snapshot.Reader
	pause  func(struct{}) bool
	bytes  int
	// read counts all bytes that Next has returned, of total.
	read, total uint64
	replica     *Replica
	// replaced is the machine that the snapshot may displace, or nil.
	replaced *currentMachine
}

// Progress lets a machine estimate its final size while it loads the snapshot.
func (p *pacedReader) Progress() (read, total uint64) { return p.read, p.total }

// SkipDigest is called by a machine that verifies its own hash; see image.NewReader.
func (p *pacedReader) SkipDigest() { p.chunks.SkipDigest() }

// Next returns the next chunk.
func (p *pacedReader) Next() ([]byte, error) {
	if p.bytes >= fillBytes {
		p.bytes = 0
		p.replica.snapshots.loading.Store(&snapshotReport{step: stepLoading, done: p.read, total: p.total})
		if !p.pause(struct{}{}) {
			return nil, errClosing
		}
	}
	b, err := p.chunks.Next()
	p.bytes += len(b)
	p.read += uint64(len(b))
	return b, err
}

// install begins to replace the log and the machine of a group. Raft loop.
func (m *snapshots) install(r *Replica, base raft.Base) {
	r.snapshots.installing.Store(true)
	m.tell(installSnapshot{r, base})
}

// startInstalling is the part of install that runs on the snapshots loop.
func (m *snapshots) startInstalling(r *Replica, base raft.Base) {
	f := &installation{replica: r, base: base}
	f.step, f.stop = iter.Pull(func(pause func(struct{}) bool) {
		f.reset, f.next, f.err = m.prepare(r, base, pause)
	})
	m.installations = append(m.installations, f)
}

// continueInstallations continues the installations that are being prepared. Snapshots loop.
func (m *snapshots) continueInstallations() {
	m.installations = slices.DeleteFunc(m.installations, func(f *installation) bool {
		defer m.loop.Step()
		if _, more := f.step(); more {
			return false
		}
		m.installationPrepared(f)
		return true
	})
}

// installationPrepared hands a prepared installation to the syncer, or reports its failure later.
func (m *snapshots) installationPrepared(f *installation) {
	r := f.replica
	r.repairEngine(f.err)
	if f.refill != nil {
		m.lostStateRestored(f)
		return
	}
	if f.err != nil {
		r.Log.Error("a snapshot could not be installed; the log and the machine's files stay as they were",
			"image", f.base.ID, "err", f.err)
		if r.apply.isDisplaced() {
			r.abandonState(errDisplaced)
		}
		r.snapshots.installing.Store(false)
		m.tellAfter(failurePause, r, installFailed{f.base})
		return
	}
	r.writes.RunJob(func() error { return r.commitInstallation(f.reset, f.next) })
}

// prepare creates the new state machine and the new ledger, both durable, beside the current ones.
// It calls pause so that other work can proceed. Snapshots loop.
func (m *snapshots) prepare(
	r *Replica, base raft.Base, pause func(struct{}) bool,
) (*ledger.Reset, *installedMachine, error) {
	// An installation may overtake the restoring of a lost state, unless either involves fetching
	// or the machine was abandoned: the applier would mistake the outdated machine for the awaited
	// one, or nothing would close it.
	later := r.snapshots.snapshotAfter(base.ID.Index)
	if n := m.lostMachineOf(r); n != nil && n.filling && (n.state.fetching || later != 0) {
		return nil, nil, errRestoring
	} else if n != nil && n.filling && r.snapshots.current.Load().place == (statemachine.Place{}) {
		return nil, nil, errRestoring
	}
	next := &installedMachine{base: base, place: r.machines.place(r.Ledger.EngineEpoch())}
	if r.opts.Factory != nil {
		next.place = r.machines.place(next.place.Epoch + 1)
		machine, err := r.machines.openFrom(base, next.place, m.displaceable(r), pause)
		if errors.Is(err, errNoSnapshotAt) { // the place is empty now
			next.fetchTo = later
		}
		if err != nil && next.fetchTo == 0 {
			return nil, nil, err
		}
		next.machine = machine
	}
	reset, err := r.Ledger.PrepareReset(base)
	if err != nil && next.machine != nil {
		err = errors.Join(err, r.machines.close(next.machine))
	}
	return reset, next, err
}

// openFrom fills the machine at a new place from the snapshot that ends at base. For replaced, see restore.
func (ms *machineSet) openFrom(
	base raft.Base, place statemachine.Place, replaced *currentMachine, pause func(struct{}) bool,
) (statemachine.Machine, error) {
	if err := ms.factory.Drop(place); err != nil { // left over from an earlier attempt
		return nil, fmt.Errorf("dropping the machine's epoch %d: %w", place.Epoch, err)
	}
	for _, meta := range slices.Backward(ms.snapshots.store.List()) { // a full snapshot before a checkpoint
		if meta.Base.ID != base.ID {
			continue
		}
		machine, err := ms.factory.Open(place)
		if err != nil {
			return nil, fmt.Errorf("opening the machine: %w", err)
		}
		if err := ms.restore(machine, meta, replaced, pause); err != nil {
			return nil, errors.Join(err, machine.Close(), ms.factory.Drop(place))
		}
		ms.add(machine)
		return machine, nil
	}
	return nil, fmt.Errorf("%w %s", errNoSnapshotAt, base.ID)
}

// commitInstallation activates the new log and state. Syncer.
func (r *Replica) commitInstallation(reset *ledger.Reset, next *installedMachine) error {
	r.keepCaughtUp()
	if err := r.Ledger.CommitReset(reset, next.place.Epoch); err != nil {
		return err
	}
	r.snapshots.installed.Store(next)
	r.Node.applier.work.add(r)
	return nil
}

// switchMachine switches to an installed state machine.
func (s *applyState) switchMachine() {
	next := s.snapshots.installed.Swap(nil)
	if next == nil {
		return
	}
	if next.afterRestore != nil {
		s.takeBackup(next)
		return
	}
	if next.sameLog {
		s.takeRestoredMachine(next)
		return
	}
	if next.machine != nil {
		s.useMachine(next)
	}
	if next.fetchTo != 0 {
		s.startFetching(next)
	} else {
		s.stateRecovered(next.base)
	}
	s.progress.removed.Raise(uint64(next.base.ID.Index))
	s.r.replay.limit(next.base.ID.Index) // the old log lacked this entry, so nothing after it was applied
	s.snapshots.installing.Store(false)  // after lostState was cleared: see restoreLostState
	// A snapshot does not show which proposals it contains.
	for _, w := range s.waiting.TakeUpTo(next.base.ID.Index, nil) {
		w.Pending.Complete(model.Proposed{}, config.Uncertain(errReplaced))
	}
	s.completeReplaced(next.base.ID.Term)
	s.completeWaits()
	s.r.tell(snapshotInstalled{next.base})
}

// useMachine makes a machine that was filled from a snapshot the current one.
func (s *applyState) useMachine(next *installedMachine) {
	s.size.known.Store(false)
	s.closeReader()
	s.machine, s.reader = next.machine, s.ledger.Reader(next.base.ID.Index+1)
	s.progress.noteFloor(next.machine, next.base.ID.Index)
	old := s.snapshots.current.Swap(&currentMachine{next.machine, next.place})
	s.displaced.Store(nil)
	if !next.replayed {
		s.snapshots.note(next.base, next.base)
	}
	if old.place != next.place && old.place != (statemachine.Place{}) {
		s.r.Node.snapshots.tell(closeReplaced{s.r, old})
	}
}

// closeReader releases the files of a log that has been replaced.
func (s *applyState) closeReader() {
	if s.reader != nil {
		_ = s.reader.Close()
		s.reader = nil
	}
}

// closeReplaced closes a state machine that was replaced, and aborts the snapshot that is being
// made of it. It runs on the snapshots loop, which reads the machines, after everything that the
// applier has queued there before.
func (m *snapshots) closeReplaced(r *Replica, old statemachine.Machine, place statemachine.Place) {
	m.abortWriting(old)
	if err := errors.Join(r.machines.close(old), r.opts.Factory.Drop(place)); err != nil {
		r.Log.Warn("removing the machine that a snapshot has replaced", "err", err)
	}
}

// installed tells the core that its log now begins at the snapshot's base.
func (d *driver) installed(base raft.Base) {
	// These refer to the old log. A late flush of it must not count as one of the new log's entries.
	d.writer.unsynced, d.retention.trims, d.retention.newest = nil, nil, trimEntry{}
	d.retention.exact.truncate(1)
	d.r.status.refusedBecause.Store(nil) // the snapshot covers what was refused
	d.progress.synced.Store(uint64(base.ID.Index))
	// The old log may have been longer, with uncommitted entries.
	d.retention.ages.truncate(d.ledger.Tip())
	d.r.receipts.truncate(0)
	d.core.Installed(base, true)
	if d.r.snapshots.lostState.Load() != nil { // the snapshot is restored once the log has reached it
		d.reportDisk()
		return
	}
	d.r.Node.ReportSnapshot(d.r.opts.ID, model.SnapshotInstalled, base.ID.Index)
	d.r.Log.Info("installed a snapshot", "at", base.ID)
}
