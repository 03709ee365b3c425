package replica

import (
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/links"
	"github.com/ledgerkv/ledgerkv/internal/node/loop"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/internal/node/syncer"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Replica is a group on this node. Its methods and its shared parts are safe for any goroutine. The
// remaining parts belong to one loop each, and other goroutines reach them through the queues.
type Replica struct {
	// receipts has a lock of its own.
	receipts receipts

	// Fixed once the replica is open. fingerprint distinguishes the group from another with the
	// same id.
	Node        *Runtime
	opts        config.GroupOptions
	Log         *slog.Logger
	raftLoop    *raftLoop
	ownApplier  ownApplier
	Ledger      *ledger.Ledger
	fingerprint uint16

	// handle is the Group that OpenGroup returns. handover is set once its node retires. After a start over, inherits
	// and unconfirmed are set until a linearizable read has succeeded. See handover.go.
	handle             Group
	handover, inherits atomic.Pointer[handover]
	unconfirmed        atomic.Bool

	// liveOpts is opts with the changes of Group.SetRetention. Read the retention settings here.
	liveOpts atomic.Pointer[config.GroupOptions]

	// State that the loops share. Failure is why the replica has stopped, nil while it works.
	Failure         atomic.Pointer[model.FailedError]
	configuration   atomic.Pointer[raft.ConfigurationEntry]    // the active one; immutable
	maintainers     [maxMaintainers]atomic.Pointer[Maintainer] // each set once
	mismatchedPeers sync.Map                                   // those with another fingerprint
	listed          [stages]atomic.Bool                        // the worklists that the replica is on
	roles           *roles
	progress        progress
	status          status
	space           spaceState
	lease           readLease
	snapshots       snapshotState
	replay          replay
	holds           logHolds
	life            lifecycle
	closing         closeState
	volunteer       volunteerState

	// Queues to the Raft loop, and from there to the syncer. control has the messages of messages.go.
	proposals request.Queue
	yield     batchYield
	reads     request.ReadQueue
	inbox     inbox
	control   loop.Mailbox[raftMessage]
	writes    *syncer.Log
	// source names this replica in the queues of the links.
	source links.Source
	// refreshing is the batch of reads that Group.refresh joined last.
	refreshing atomic.Pointer[request.ReadBatch]
	// wakeQueued keeps refused requests from adding more than one wake to the control queue.
	wakeQueued atomic.Bool

	// Waiting callers: for the applier, for all voters, for an index, for the leader's answer.
	waiting     request.Waiters
	voterAcks   request.VoterAcks
	readWaiting request.ReadWaiters
	calls       calls

	// State that belongs to one loop.
	driver    *driver        // Raft loop
	apply     applyState     // applier
	provision provisionState // provisioner
	machines  machineSet     // snapshots
	lag       lagWatch       // ticker
}

// progress records how far each loop has processed a replica's log. Any goroutine may read it.
type progress struct {
	// synced is the last durable entry; it decreases when uncommitted entries are replaced.
	// applyLimit is min(commit, synced). Written by the Raft loop.
	synced             atomic.Uint64
	commit, applyLimit loop.Watermark
	// applied is the last applied entry, and appliedEnd where it ends in the log. Written by the
	// applier.
	applied, appliedEnd loop.Watermark
	// floor is the lowest entry that the machine may refer to (retention_floor.go). It is raised
	// before applied. Written by the applier.
	floor loop.Watermark
	// removed is the log's base, for readers that must not take the ledger's lock. It may lag.
	// Written by the Raft loop and the applier.
	removed loop.Watermark
	// trimmedTo is the highest first index of a committed Group.Trim in the log. Written by the Raft loop.
	trimmedTo loop.Watermark
	// maybeTrimmedTo is the same for the trims of earlier runs that are not known to be committed, or 0.
	// Written by the Raft loop, after trimmedTo.
	maybeTrimmedTo atomic.Uint64
	// throttled: the Raft loop waits for the applier or the syncer, and wants to be woken by their progress.
	throttled atomic.Bool
}

// status is what the Raft loop publishes of a replica besides its role and configuration.
type status struct {
	// removed: a committed configuration leaves this node out. quiet: see raft.Config.QuietAfter.
	removed, quiet atomic.Bool
	// directoryNamed: a configuration in the log has named this node's directory.
	directoryNamed atomic.Bool
	// refusedBecause is why the leader's last entries were refused, nil when they were taken.
	refusedBecause atomic.Pointer[error]
	// loss is nil unless the replica holds less than it has promised.
	loss atomic.Pointer[lossStatus]
}

// Failed reports whether the replica has stopped.
func (r *Replica) Failed() bool { return r.Failure.Load() != nil }

// fail stops the replica: it acknowledges, votes and sends nothing any more, and all waiting
// callers get an error. Any goroutine.
func (r *Replica) fail(err error) {
	f := &model.FailedError{Group: r.opts.Name, Err: err}
	if !r.Failure.CompareAndSwap(nil, f) {
		return
	}
	r.Log.Error("the replica has stopped; restart the node once the cause is fixed", "err", err)
	r.failWaiters(f)
	r.notifyRoleChange(r.roles.fail(f))
	if h := r.Node.HooksOf(r.opts.ID).Failed; h != nil {
		h(r.opts.ID, r.opts.Name, err)
	}
}

// failWaiters ends all waits. The outcome of a proposal that has an index is unknown; one without
// an index was not committed.
func (r *Replica) failWaiters(reason error) {
	request.FailAll(r.proposals.Close(reason), reason)
	r.reads.Close(reason)
	r.waiting.Fail(config.Uncertain(reason))
	r.voterAcks.Fail()
	r.calls.fail(reason)
	r.readWaiting.Fail(reason)
	r.raftLoop.work.Add(r) // the Raft loop fails the reads that wait for a round
}

// notifyRoleChange calls the hook for a role change, and starts a new leader's Maintainer.
func (r *Replica) notifyRoleChange(s model.RoleState) {
	if s.Ready {
		r.maintainSoon()
		r.Node.events.Changed()
	}
	if h := r.Node.HooksOf(r.opts.ID).RoleChanged; h != nil {
		h(r.opts.ID, r.opts.Name, s)
	}
}

// errDiverged means that this replica and the leader have different records with the same entry id.
var errDiverged = errors.New("the leader's log and this replica's differ under the same entry id")

// checkFence returns an error if the replica must take no write. Any goroutine.
func (r *Replica) checkFence() error {
	if r.opts.ID == catalog.GroupID {
		return nil
	}
	return r.Node.Fence.Check()
}

// reportOpening calls the hook for OpenGroup's progress, and fails with ErrClosed once the node is
// being closed.
func (r *Replica) reportOpening(o model.Opening) error {
	if h := r.Node.HooksOf(r.opts.ID).Opening; h != nil {
		h(r.opts.ID, r.opts.Name, o)
	}
	if r.Node.IsClosing() {
		return config.ErrClosed
	}
	return nil
}

// stage numbers the loops that replicas wait for in worklists.
type stage int

const (
	raftStage stage = iota
	applierStage
	provisionerStage
	stages
)

// newWorklistFor returns the worklist of a stage's loop.
func newWorklistFor(s stage, l *loop.Loop) *loop.Worklist[*Replica] {
	return loop.NewWorklist(l, func(r *Replica) *atomic.Bool { return &r.listed[s] })
}
