package node

import (
	"errors"
	"fmt"
	"log/slog"
	"path"

	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
)

// OpenGroup opens this node's replica of a group, and creates the replica if necessary. OpenGroup
// blocks while the log is recovered and the state machine is opened. Every node must open the same
// groups with the same IDs, names and segment sizes. A group's ID, name and segment size cannot
// change later. A group that is added to a running cluster starts with the cluster's current members, once a
// majority of the voters has opened it; see [Group.Starting].
//
// These errors mean that nothing was changed: ErrGroupDropped, *GroupMismatchError, *MembersMismatchError,
// *ledger.IdentityError, *ledger.FormatError and *ledger.CorruptionError. OpenGroup treats the
// missing files of an existing replica as corruption. OpenGroup returns ErrClosed if the node is
// closed before or during the call. After ledger.ErrNoSpace or statemachine.ErrNoSpace, you can
// call OpenGroup again once the resource that the error names is available.
//
// If the replica is damaged and can be repaired from its peers, the error is a *RepairingError
// whose Err describes the damage. The node then repairs the replica in the background; see
// [Node.AwaitRepair].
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
	for _, r := range n.dataReplicas() {
		if r.opts.ID == opts.ID || r.opts.Name == opts.Name {
			return nil, fmt.Errorf("node: a group with id %d or name %q is open already", opts.ID, opts.Name)
		}
	}
	if err := n.checkFilesToOpen(opts.ID); err != nil {
		return nil, fmt.Errorf("node: opening group %q: %w", opts.Name, err)
	}
	r, err := n.openOrRepair(opts)
	if err != nil {
		return nil, fmt.Errorf("node: opening group %q: %w", opts.Name, err)
	}
	n.startReplica(r)
	return &r.handle, nil
}

// startReplica hands an opened replica to the node's loops. groupsMu is held.
func (n *Node) startReplica(r *replica) {
	n.addReplica(r)
	r.ownApplier.start(n)
	r.stopIfSuperseded()
	r.runOnOwner((*driver).reportDisk) // DeclineLeadership has not reached the replica until now.
	n.provisioner.work.add(r)
	n.applier.work.add(r) // The state may have shrunk before the last process ended.
	r.owner.work.add(r)
}

// groupDir returns the directory of a group's replica.
func (n *Node) groupDir(id raft.GroupID) string { return datadir.Replica(n.opts.Dir, id) }

func (n *Node) ledgerOptions(opts GroupOptions, log *slog.Logger) ledger.Options {
	return ledger.Options{
		FS: n.files, Dir: n.groupDir(opts.ID), SegmentSize: opts.SegmentSize, TailBytes: opts.TailBytes, Logger: log,
		Format: n.opts.Format,
		Identity: ledger.Identity{
			Cluster: n.cluster, Group: opts.ID, Incarnation: datadir.Incarnation, Node: n.opts.ID, Directory: n.directory,
		},
	}
}

func (n *Node) openReplica(opts GroupOptions) (*replica, error) {
	dir := n.groupDir(opts.ID)
	r := &replica{node: n, opts: opts, log: n.opts.Logger.With("group", opts.Name), roles: newRoles()}
	r.handle = Group{r}
	n.internals.Succession.inherit(r)
	r.liveOpts.Store(&r.opts)
	r.owner = n.owners[uint64(opts.ID)%uint64(len(n.owners))]
	r.ownApplier = n.newOwnApplier(&opts)
	r.lease.until.Store(int64(noLease))
	r.proposals.limit, r.inbox.limit = opts.QueueBytes, 2*maxInflightBytes
	lo := n.ledgerOptions(opts, r.log)
	lo.Progress, lo.Damage = logProgress{r}, logDamage{r}
	if opts.Factory != nil { // each snapshot frees this much of the log at once, and the log needs it again
		lo.RecycleSegments = int(min(opts.ImageEveryBytes/opts.SegmentSize, maxSpareSegments))
	}
	r.fingerprint = opts.heldGroup().fingerprint()
	err := r.reportOpening(Opening{})
	if err != nil {
		return nil, err
	}
	if r.isMarkedDropped() {
		r.dropRemainingState()
		return nil, ErrGroupDropped
	}
	if r.life.created, err = n.catalog.prepareReplica(opts.heldGroup()); err != nil {
		return nil, err
	}
	r.life.dormant.Store(n.identity.clusterFile().Group(opts.ID).Claim != 0)
	if r.ledger, err = n.identity.openLedger(lo, opts.heldGroup()); err != nil {
		return nil, err
	}
	tip, err := r.ledger.BaseAt(r.ledger.Last().Index)
	if err = errors.Join(err, n.identity.checkInitialMembers(tip.Configuration)); err != nil {
		return nil, errors.Join(err, r.ledger.Close())
	}
	r.connectParts(dir)
	ages := &ageTracker{r: r, ledger: r.ledger, opts: &r.opts, clock: n.opts.Clock, file: &r.provision.ages}
	ages.sentIn = map[raft.NodeID]raft.Term{}
	ages.load()
	if err := r.machines.load(dir); err != nil {
		return nil, errors.Join(err, r.ledger.Close())
	}
	r.replay.begin(opts.Factory != nil)
	if err := r.openCore(ages); err != nil {
		return nil, errors.Join(err, r.machines.closeAll(), r.ledger.Close())
	}
	return r, nil
}

// connectParts passes each part of a replica its dependencies. REQUIRES: the ledger is open.
func (r *replica) connectParts(dir string) {
	n, l := r.node, r.ledger
	r.calls = calls{r: r, limit: r.opts.QueueBytes}
	r.yield = batchYield{node: n}
	r.snapshots = snapshotState{ledger: l, log: r.log, clock: n.opts.Clock,
		identity: snapshot.Identity{Cluster: n.cluster, Group: r.opts.ID, Incarnation: datadir.Incarnation}}
	r.replay = replay{ledger: l, progress: &r.progress, log: r.log, fs: n.opts.FS, dir: dir}
	r.apply = applyState{r: r, ledger: l, progress: &r.progress, snapshots: &r.snapshots, waiting: &r.waiting}
	r.provision = provisionState{r: r, ledger: l,
		ages: agesFile{fs: n.opts.FS, path: path.Join(dir, agesFileName), log: r.log}}
	r.machines = machineSet{r: r, factory: r.opts.Factory, ledger: l, snapshots: &r.snapshots, log: r.log}
	r.lag = lagWatch{r: r, progress: &r.progress}
}

// logProgress reports how much of a log is read.
type logProgress struct{ r *replica }

func (p logProgress) Recovered(done, total uint64) error {
	return p.r.reportOpening(Opening{Step: "reading the log", Done: done, Total: total})
}

// maxInflightBytes limits the data that a leader has in flight to one peer, and maxAppendBytes the
// entries in one append.
const (
	maxInflightBytes = 16 << 20
	maxAppendBytes   = 1 << 20
)

// newCore returns a core that continues from a durable state. groupsMu is held.
func (r *replica) newCore(at raft.Restart) (*raft.Core, error) {
	n := r.node
	return raft.New(raft.Config{
		ID: n.ID(), Seed: n.rng.Uint64(), Boot: n.boot, CommitTimeout: n.opts.CommitTimeout,
		ElectionTimeout: n.opts.ElectionTimeout, HeartbeatInterval: n.opts.HeartbeatInterval,
		LeaderTimeout:  n.opts.LeaderTimeout,
		MaxAppendBytes: r.opts.AppendBytes, MaxInflightBytes: r.opts.InflightBytes, LogOnly: r.opts.Factory == nil,
		LeaseDuration: r.opts.Lease, QuietAfter: max(n.opts.QuietAfter, 0),
	}, at)
}

func (r *replica) openCore(ages *ageTracker) error {
	at := r.ledger.Restart()
	at.Commit = max(at.Base.ID.Index, raft.Index(r.progress.applied.load()), r.replay.committed)
	if at.State.Term > 0 {
		r.node.identity.settleTimeline()
	} else {
		at.State.Term = r.firstTerm()
	}
	core, err := r.newCore(at)
	if err != nil {
		return err
	}
	core.EnterTimeline(r.node.identity.timeline.current())
	r.driver = newDriver(r, core, ages)
	core.DiskStalled(r.snapshots.lostState.Load() != nil || r.node.declines.Load()) // then others should lead
	r.adoptLog(&at)
	return nil
}

// adoptLog publishes the durable state from which a new core continues. OpenGroup, owner.
func (r *replica) adoptLog(at *raft.Restart) {
	r.status.directoryNamed.Store(r.node.identity.directoryWasNamed(at))
	entry := r.driver.core.Configuration()
	r.configuration.Store(&entry)
	r.driver.trust.checkDirectories()
	r.progress.commit.raise(uint64(at.Commit))
	r.progress.synced.Store(uint64(at.Last.Index))
	for _, t := range r.ledger.Trims() {
		r.driver.retention.noteTrim(t.At, t.KeepFrom)
	}
	r.driver.retention.exact.inherit(at.Last.Index)
	r.runOnOwner(func(d *driver) { d.retention.takeTrims(raft.Index(d.progress.commit.load())) })
}

// close makes the replica durable as far as it can, and closes its files. Every loop has ended.
func (r *replica) close() error {
	var errs []error
	if !r.failed() {
		errs = append(errs, r.driver.writer.updateDurableMark())
		r.driver.retention.ages.adopt()
		r.driver.retention.ages.queue(r.node.opts.Clock.Monotonic())
		r.provision.ages.write()
		if r.apply.machine != nil {
			errs = append(errs, r.apply.machine.Flush())
			r.replay.saveApplied(r.apply.machine)
		} else if r.opts.Factory == nil {
			r.replay.saveApplied(nil)
		}
	}
	if r.apply.reader != nil {
		errs = append(errs, r.apply.reader.Close())
	}
	return errors.Join(append(errs, r.machines.closeAll(), r.ledger.Close())...)
}
