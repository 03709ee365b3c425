package replica

import (
	"errors"
	"fmt"
	"log/slog"
	"path"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/links"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
)

// OpenGroup opens this node's replica of a group, and creates it if necessary. It blocks while the log is recovered and
// the state machine is opened.
func (n *Runtime) OpenGroup(opts config.GroupOptions) (*Group, error) {
	if err := opts.Validate(); err != nil {
		return nil, err
	}
	opts.SetDefaults()
	defer n.FlushLog() // the caller may end the process after an error
	n.groupsMu.Lock()
	defer n.groupsMu.Unlock()
	if n.closed {
		return nil, config.ErrClosed
	}
	for _, r := range n.DataReplicas() {
		if r.opts.ID == opts.ID || r.opts.Name == opts.Name {
			return nil, fmt.Errorf("node: a group with id %d or name %q is open already", opts.ID, opts.Name)
		}
	}
	if err := n.checkFilesToOpen(opts.ID); err != nil {
		return nil, fmt.Errorf("node: opening group %q: %w", opts.Name, err)
	}
	r, err := n.OpenOrRepair(opts)
	if err != nil {
		return nil, fmt.Errorf("node: opening group %q: %w", opts.Name, err)
	}
	n.StartReplica(r)
	return &r.handle, nil
}

// StartReplica hands an opened replica to the node's loops. groupsMu is held.
func (n *Runtime) StartReplica(r *Replica) {
	n.addReplica(r)
	r.ownApplier.start(n)
	r.stopIfSuperseded()
	r.tell(fitnessChanged{}) // DeclineLeadership has not reached the replica until now.
	n.provisioner.work.Add(r)
	n.applier.work.add(r) // The state may have shrunk before the last process ended.
	r.raftLoop.work.Add(r)
}

// LedgerOptions returns the options with which this node opens a group's log.
func (n *Runtime) LedgerOptions(opts config.GroupOptions, log *slog.Logger) ledger.Options {
	return ledger.Options{
		FS: n.files, Dir: n.GroupDir(opts.ID), SegmentSize: opts.SegmentSize, TailBytes: opts.TailBytes, Logger: log,
		Format: n.Opts.Format,
		Identity: ledger.Identity{
			Cluster: n.ClusterHash, Group: opts.ID, Incarnation: datadir.Incarnation, Node: n.Opts.ID,
			Directory: n.Directory(),
		},
	}
}

func (n *Runtime) openReplica(opts config.GroupOptions) (*Replica, error) {
	dir := n.GroupDir(opts.ID)
	r := &Replica{Node: n, opts: opts, Log: n.Opts.Logger.With("group", opts.Name), roles: newRoles()}
	r.handle = Group{r}
	r.volunteer.turn = make(chan struct{}, 1)
	n.handovers.inherit(r)
	r.liveOpts.Store(&r.opts)
	r.raftLoop = n.raftLoops[uint64(opts.ID)%uint64(len(n.raftLoops))]
	r.ownApplier = n.newOwnApplier(&opts)
	r.lease.until.Store(int64(noLease))
	r.proposals.Limit, r.inbox.limit = opts.QueueBytes, 2*config.MaxInflightBytes
	r.proposals.Wake = func() { r.raftLoop.work.Add(r) }
	lo := n.LedgerOptions(opts, r.Log)
	lo.Progress, lo.Damage = logProgress{r}, logDamage{r}
	if opts.Factory != nil { // each snapshot frees this much of the log at once, and the log needs it again
		lo.RecycleSegments = int(min(opts.ImageEveryBytes/opts.SegmentSize, maxSpareSegments))
	}
	r.fingerprint = config.Fingerprint(opts.HeldGroup())
	err := r.reportOpening(model.Opening{})
	if err != nil {
		return nil, err
	}
	if r.isMarkedDropped() {
		r.dropRemainingState()
		return nil, config.ErrGroupDropped
	}
	if r.life.created, err = n.records.PrepareReplica(opts.HeldGroup()); err != nil {
		return nil, err
	}
	// This is read before the log is opened, because a drop of the group during that wait clears the claim.
	r.life.dormant.Store(n.Self.ClusterFile().Group(opts.ID).Claim != 0)
	if r.Ledger, err = n.records.OpenLog(lo, opts.HeldGroup()); err != nil {
		return nil, err
	}
	r.connectParts(dir)
	ages := &ageTracker{r: r, ledger: r.Ledger, opts: &r.opts, clock: n.Opts.Clock, file: &r.provision.ages}
	ages.sentIn = map[raft.NodeID]raft.Term{}
	ages.load()
	if err := r.machines.load(dir); err != nil {
		return nil, errors.Join(err, r.Ledger.Close())
	}
	r.replay.begin(opts.Factory != nil)
	if err := r.openCore(ages); err != nil {
		return nil, errors.Join(err, r.machines.closeAll(), r.Ledger.Close())
	}
	return r, nil
}

// connectParts passes each part of a replica its dependencies. REQUIRES: the ledger is open.
func (r *Replica) connectParts(dir string) {
	n, l := r.Node, r.Ledger
	r.writes = n.syncer.NewLog(r.opts.ID, l, logEvents{r})
	r.source = links.Source{Group: r.opts.ID, Fingerprint: r.fingerprint, Ledger: l, Events: sendEvents{r}}
	r.calls = calls{r: r, limit: r.opts.QueueBytes}
	r.yield = batchYield{node: n}
	r.snapshots = snapshotState{ledger: l, log: r.Log, clock: n.Opts.Clock,
		identity: snapshot.Identity{Cluster: n.ClusterHash, Group: r.opts.ID, Incarnation: datadir.Incarnation}}
	r.replay = replay{ledger: l, progress: &r.progress, log: r.Log, fs: n.Opts.FS, dir: dir}
	r.apply = applyState{r: r, ledger: l, progress: &r.progress, snapshots: &r.snapshots, waiting: &r.waiting}
	r.provision = provisionState{r: r, ledger: l,
		ages: agesFile{fs: n.Opts.FS, path: path.Join(dir, agesFileName), log: r.Log}}
	r.machines = machineSet{r: r, factory: r.opts.Factory, ledger: l, snapshots: &r.snapshots, log: r.Log}
	r.lag = lagWatch{r: r, progress: &r.progress}
}

// logProgress reports how much of a log is read.
type logProgress struct{ r *Replica }

// Recovered reports how much of the log has been recovered, and fails once the node is being closed.
func (p logProgress) Recovered(done, total uint64) error {
	return p.r.reportOpening(model.Opening{Step: "reading the log", Done: done, Total: total})
}

// newCore returns a core that continues from a durable state. groupsMu is held.
func (r *Replica) newCore(at raft.Restart) (*raft.Core, error) {
	n := r.Node
	return raft.New(raft.Config{
		ID: n.ID(), Seed: n.rng.Uint64(), Boot: n.Boot, CommitTimeout: n.Opts.CommitTimeout,
		ElectionTimeout: n.Opts.ElectionTimeout, HeartbeatInterval: n.Opts.HeartbeatInterval,
		LeaderTimeout:  n.Opts.LeaderTimeout,
		MaxAppendBytes: r.opts.AppendBytes, MaxInflightBytes: r.opts.InflightBytes, LogOnly: r.opts.Factory == nil,
		LeaseDuration: r.opts.Lease, QuietAfter: max(n.Opts.QuietAfter, 0),
	}, at)
}

func (r *Replica) openCore(ages *ageTracker) error {
	at := r.Ledger.Restart()
	at.Commit = max(at.Base.ID.Index, raft.Index(r.progress.applied.Load()), r.replay.committed)
	if at.State.Term > 0 {
		r.Node.records.SettleTimeline()
	} else {
		at.State.Term = r.firstTerm()
	}
	core, err := r.newCore(at)
	if err != nil {
		return err
	}
	core.EnterTimeline(r.Node.Timeline())
	r.driver = newDriver(r, core, ages)
	core.DiskStalled(r.snapshots.lostState.Load() != nil || r.Node.declines.Load()) // then others should lead
	r.adoptLog(&at)
	return nil
}

// adoptLog publishes the durable state from which a new core continues. OpenGroup, Raft loop.
func (r *Replica) adoptLog(at *raft.Restart) {
	r.status.directoryNamed.Store(r.Node.directoryWasNamed(at))
	entry := r.driver.core.Configuration()
	r.configuration.Store(&entry)
	r.driver.trust.checkDirectories()
	r.progress.commit.Raise(uint64(at.Commit))
	r.progress.synced.Store(uint64(at.Last.Index))
	for _, t := range r.Ledger.Trims() {
		r.driver.retention.noteTrim(t.At, t.KeepFrom)
	}
	r.driver.retention.exact.inherit(at.Last.Index)
	r.tell(takeCommittedTrims{})
}

// close makes the replica durable as far as it can, and closes its files. Every loop has ended.
func (r *Replica) close() error {
	var errs []error
	if !r.Failed() {
		errs = append(errs, r.driver.writer.updateDurableMark())
		r.driver.retention.ages.adopt()
		r.driver.retention.ages.queue(r.Node.Opts.Clock.Monotonic())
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
	return errors.Join(append(errs, r.machines.closeAll(), r.Ledger.Close())...)
}

// directoryWasNamed reports whether any configuration in the log that a replica starts with, active
// or not, names this node's directory.
func (n *Runtime) directoryWasNamed(at *raft.Restart) bool {
	names := func(c raft.Configuration) bool {
		m, ok := c.Member(n.ID())
		return ok && model.UUID(m.Directory) == n.Directory()
	}
	return names(at.Base.Configuration) ||
		slices.ContainsFunc(at.Configurations, func(e raft.ConfigurationEntry) bool { return names(e.Configuration) })
}

// checkFilesToOpen fails if a group that was created at run time would take the node's last files. Each group
// keeps files open. A node that has none left accepts no connection, so nobody could drop a group.
func (n *Runtime) checkFilesToOpen(id raft.GroupID) error {
	if !n.Self.ClusterFile().CreatedAtRunTime(id) {
		return nil
	}
	most, _ := fs.MaxGroups(fs.MaxFiles(), len(n.Links.PeerIDs()))
	return n.CheckGroupCount(n.ID(), len(n.DataReplicas()), most)
}
