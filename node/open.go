package node

import (
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// OpenGroup opens this node's replica of a group, making it if it is not there yet. Every node of
// the cluster opens the same groups with the same ids, names and segment sizes. These can't change
// once a group is made; further groups may be added. It blocks while the log is recovered and the
// machine is opened. Errors: *ledger.CorruptionError, also when this directory held a replica that
// is gone; *GroupMismatchError, *MembersMismatchError, *ledger.IdentityError, *ledger.FormatError.
// Nothing was changed then. ErrClosed, also when Close is called meanwhile. ledger.ErrNoSpace and
// statemachine.ErrNoSpace: the disk is full, or something else is lacking for now, as the error
// says. Nothing is lost, and OpenGroup may be called again.
func (n *Node) OpenGroup(opts GroupOptions) (*Group, error) {
	if err := opts.Validate(); err != nil {
		return nil, err
	}
	opts.setDefaults()
	defer n.flushLog() // the caller may end the process after an error
	n.groupsMu.Lock()
	defer n.groupsMu.Unlock()
	if n.closed {
		return nil, ErrClosed
	}
	for _, r := range n.replicas() {
		if r.opts.ID == opts.ID || r.opts.Name == opts.Name {
			return nil, fmt.Errorf("node: a group with id %d or name %q is open already", opts.ID, opts.Name)
		}
	}
	r, err := n.openReplica(opts)
	if err != nil {
		return nil, fmt.Errorf("node: opening group %q: %w", opts.Name, err)
	}
	n.addReplica(r)
	n.provisioner.work.add(r)
	r.owner.work.add(r)
	return &Group{r}, nil
}

// incarnation would rise if a group was made anew from one replica after its majority was lost.
const incarnation = 1

func (n *Node) openReplica(opts GroupOptions) (*replica, error) {
	dir := path.Join(n.opts.Dir, "groups", fmt.Sprintf("%016x", uint64(opts.ID)))
	r := &replica{node: n, opts: opts, log: n.opts.Logger.With("group", opts.Name), roles: newRoles()}
	r.owner = n.owners[uint64(opts.ID)%uint64(len(n.owners))]
	r.lease.Store(int64(noLease))
	r.proposals.limit, r.inbox.limit = opts.QueueBytes, 2*maxInflightBytes
	r.calls.limit = opts.QueueBytes
	lo := ledger.Options{
		FS: n.files, Dir: dir, SegmentSize: opts.SegmentSize, TailBytes: opts.TailBytes, Logger: r.log,
		Format:   n.opts.Format,
		Identity: ledger.Identity{Cluster: n.cluster, Group: opts.ID, Incarnation: incarnation, Node: n.opts.ID, Directory: n.directory},
		Progress: logProgress{r},
	}
	if opts.Factory != nil { // each snapshot frees this much of the log at once, and the log needs it again
		lo.RecycleSegments = int(min(opts.ImageEveryBytes/opts.SegmentSize, maxSpareSegments))
	}
	r.fingerprint = opts.heldGroup().fingerprint()
	err := r.reportOpening(Opening{})
	if err != nil {
		return nil, err
	}
	if r.ledger, err = n.openLedger(lo, opts.heldGroup()); err != nil {
		return nil, err
	}
	tip, err := r.ledger.BaseAt(r.ledger.Last().Index)
	if err = errors.Join(err, n.checkInitialMembers(tip.Configuration)); err != nil {
		return nil, errors.Join(err, r.ledger.Close())
	}
	r.loadAges()
	if err := r.openMachine(dir); err != nil {
		return nil, errors.Join(err, r.ledger.Close())
	}
	if err := r.openCore(); err != nil {
		return nil, errors.Join(err, r.machines.closeAll(), r.ledger.Close())
	}
	return r, nil
}

// logProgress reports how much of a log is read.
type logProgress struct{ r *replica }

func (p logProgress) Recovered(done, total uint64) error {
	return p.r.reportOpening(Opening{Step: "reading the log", Done: done, Total: total})
}

// openMachine opens the machine where the group file says it is, removes what an interrupted
// install has left, and, where the machine's own state is older than a snapshot, fills it from the
// snapshot.
func (r *replica) openMachine(dir string) error {
	base := r.ledger.Base()
	if r.opts.Factory == nil {
		r.applied.raise(uint64(base.ID.Index))
		r.appliedEnd.raise(uint64(base.Position))
		return nil
	}
	var err error
	if r.snapshots.store, err = snapshot.Open(r.node.opts.FS, path.Join(dir, "images"), r.snapshotIdentity()); err != nil {
		return err
	}
	for _, problem := range r.snapshots.store.Problems() {
		r.log.Error("a snapshot is unusable; it is left in place", "err", problem)
	}
	place := r.machinePlace(r.ledger.EngineEpoch())
	if err := r.dropOtherEpochs(dir, place.Epoch); err != nil {
		return err
	}
	machine, err := r.openAt(place)
	if err != nil {
		return err
	}
	if machine, err = r.restoreFromSnapshot(machine, place); err != nil {
		return err
	}
	applied, last := raft.Index(machine.Applied()), r.ledger.Last().Index
	if applied == 0 && base.ID.Index > 0 {
		r.snapshots.current.Store(&currentMachine{machine})
		r.machines.add(machine)
		r.markStateLost(fmt.Errorf("no snapshot at or above %s, where the log begins, can be read, and the machine has applied nothing", base.ID))
		return nil
	}
	if applied < base.ID.Index || applied > last {
		return errors.Join(machine.Close(), &ledger.CorruptionError{Path: place.Dir, Index: applied, Err: fmt.Errorf(
			"the machine has applied entry %d, expected %d to %d, the range of the ledger: one of the two is not this replica's, or is damaged; a machine that is behind, as after a time with another engine, is made anew once its engine's files are moved away", applied, base.ID.Index, last)})
	}
	at, err := r.ledger.BaseAt(applied)
	fitting, unreadErr := r.usableSnapshots()
	if err = errors.Join(err, unreadErr); err != nil {
		return errors.Join(err, machine.Close())
	}
	r.applied.raise(uint64(applied))
	r.appliedEnd.raise(uint64(at.Position))
	r.snapshots.current.Store(&currentMachine{machine})
	r.apply.machine, r.apply.reader = machine, r.ledger.Reader(applied+1)
	r.machines.add(machine)
	for _, meta := range fitting {
		if meta.Base.ID.Index <= applied {
			r.noteSnapshot(meta.Base)
			break
		}
	}
	return nil
}

// openAt opens the machine at a place. If an earlier process ended while it was filling the machine
// from a snapshot, the partial state is dropped first.
func (r *replica) openAt(place statemachine.Place) (statemachine.Machine, error) {
	machine, err := r.opts.Factory.Open(place)
	if errors.Is(err, statemachine.ErrIncomplete) {
		r.log.Info("the machine was being filled when the process ended; it begins anew")
		if err = r.opts.Factory.Drop(place); err == nil {
			machine, err = r.opts.Factory.Open(place)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("opening the machine: %w", err)
	}
	return machine, nil
}

// usableSnapshots are the snapshots that end within this log, newest first. One that was received
// but not installed before a crash ends beyond it. Errors are those of covers.
func (r *replica) usableSnapshots() (fitting []snapshot.Meta, err error) {
	for _, meta := range slices.Backward(r.snapshots.store.List()) {
		covered, err := r.covers(meta.Base)
		if err != nil {
			return nil, err
		}
		if covered {
			fitting = append(fitting, meta)
		}
	}
	return fitting, nil
}

// machinePlace is where the machine of an epoch is. Each snapshot that is installed begins a new
// epoch, with a new machine.
func (r *replica) machinePlace(epoch uint64) statemachine.Place {
	dir := path.Join(r.node.opts.Dir, "groups", fmt.Sprintf("%016x", uint64(r.opts.ID)), fmt.Sprintf("engine-%08x", epoch))
	return statemachine.Place{Group: uint64(r.opts.ID), Epoch: epoch, Dir: dir}
}

func (r *replica) dropOtherEpochs(dir string, current uint64) error {
	epochs, err := r.opts.Factory.Epochs(uint64(r.opts.ID), dir)
	if err != nil {
		return fmt.Errorf("listing the machine's epochs: %w", err)
	}
	slices.Sort(epochs)
	for _, e := range epochs {
		if e == current {
			continue
		}
		if err := r.opts.Factory.Drop(r.machinePlace(e)); err != nil {
			return fmt.Errorf("dropping the machine's epoch %d: %w", e, err)
		}
	}
	return nil
}

// restoreFromSnapshot fills an empty machine from the newest snapshot that fits the ledger. A
// machine that keeps its own state is left as it is.
func (r *replica) restoreFromSnapshot(machine statemachine.Machine, place statemachine.Place) (statemachine.Machine, error) {
	if machine.Applied() != 0 {
		return machine, nil
	}
	fitting, err := r.usableSnapshots()
	if err != nil {
		return nil, errors.Join(err, machine.Close())
	}
	for _, meta := range fitting {
		progress := Opening{Step: "loading the snapshot", Total: meta.Bytes}
		err := r.restore(machine, meta, func(struct{}) bool {
			progress.Done = min(progress.Done+fillBytes, progress.Total)
			return r.reportOpening(progress) == nil
		})
		if err == nil {
			return machine, nil
		}
		if errors.Is(err, errClosing) { // the next start drops the partial state, as after a crash
			return nil, errors.Join(ErrClosed, machine.Close())
		}
		// Nothing is wrong with the snapshot.
		if errors.Is(err, statemachine.ErrNoSpace) || errors.Is(err, ledger.ErrNoSpace) {
			return nil, errors.Join(fmt.Errorf("filling the machine from its snapshot takes something that is lacking for now; see to that and start again: %w", err), machine.Close())
		}
		r.log.Error("a snapshot could not be loaded; trying an older one", "image", meta, "err", err)
		if err := errors.Join(machine.Close(), r.opts.Factory.Drop(place)); err != nil {
			return nil, err
		}
		if machine, err = r.openAt(place); err != nil {
			return nil, err
		}
	}
	return machine, nil
}

// restore fills a machine from a snapshot. It calls pause now and then, and gives up when that
// returns false. The parameter of pause has no meaning: iter.Pull, which runs installations, asks
// for one.
func (r *replica) restore(machine statemachine.Machine, meta snapshot.Meta, pause func(struct{}) bool) error {
	reader, err := r.snapshots.store.Open(meta)
	if err != nil {
		return err
	}
	return errors.Join(machine.Restore(&pacedReader{chunks: reader, pause: pause}), reader.Close())
}

// maxInflightBytes is the most that a leader may have on its way to one peer; maxAppendBytes the
// most that one append names.
const (
	maxInflightBytes = 16 << 20
	maxAppendBytes   = 1 << 20
)

func (r *replica) openCore() error {
	at := r.ledger.Restart()
	at.Commit = max(at.Base.ID.Index, raft.Index(r.applied.load()))
	core, err := raft.New(raft.Config{
		ID: r.node.opts.ID, Seed: r.node.rng.Uint64(), Boot: r.node.boot,
		ElectionTimeout: r.node.opts.ElectionTimeout, HeartbeatInterval: r.node.opts.HeartbeatInterval, CommitTimeout: r.node.opts.CommitTimeout,
		MaxAppendBytes: r.opts.AppendBytes, MaxInflightBytes: r.opts.InflightBytes, LogOnly: r.opts.Factory == nil,
		LeaseDuration: r.opts.Lease, QuietAfter: r.node.opts.quietAfter(),
	}, at)
	if err != nil {
		return err
	}
	r.core = core
	r.appendedAt = r.node.opts.Clock.Monotonic()
	r.tickedAt = r.appendedAt
	core.DiskStalled(r.snapshots.lostState.Load() != nil) // then it leaves leadership to others
	r.directoryNamed = r.node.directoryWasNamed(&at)
	entry := core.Configuration()
	r.configuration.Store(&entry)
	r.checkMemberDirectories()
	r.commit.raise(uint64(at.Commit))
	r.synced.Store(uint64(at.Last.Index))
	for _, t := range r.ledger.Trims() {
		r.noteTrim(t.At, t.KeepFrom)
	}
	r.runOnOwner(func(r *replica) { r.takeTrims(raft.Index(r.commit.load())) })
	return nil
}

// close makes the replica durable as far as it can, and closes its files. Every loop has ended.
func (r *replica) close() error {
	var errs []error
	if !r.failed() {
		errs = append(errs, r.updateDurableMark())
		r.queueAges(r.node.opts.Clock.Monotonic())
		r.writeAges()
		if r.apply.machine != nil {
			errs = append(errs, r.apply.machine.Flush())
		}
	}
	if r.apply.reader != nil {
		errs = append(errs, r.apply.reader.Close())
	}
	return errors.Join(append(errs, r.machines.closeAll(), r.ledger.Close())...)
}

// maxSpareSegments bounds the removed segment files that a group with a state machine keeps to
// write again. A new file has to be filled with zeros first, which doubles what the device gets.
const maxSpareSegments = 4
