package node

import (
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// replica is a group on this node. Its methods and its shared parts are safe for any goroutine. The
// remaining parts belong to one loop each, and other goroutines reach them through the queues.
type replica struct {
	// receipts has a lock of its own.
	receipts receipts

	// Fixed once the replica is open. fingerprint distinguishes the group from another with the
	// same id.
	node        *Node
	opts        GroupOptions
	log         *slog.Logger
	owner       *owner
	ownApplier  ownApplier
	ledger      *ledger.Ledger
	fingerprint uint16

	// handle is the Group that OpenGroup returns. handover is set once its node retires. After a start over, inherits
	// and unconfirmed are set until a linearizable read has succeeded. See succession_group.go.
	handle             Group
	handover, inherits atomic.Pointer[handover]
	unconfirmed        atomic.Bool

	// liveOpts is opts with the changes of Group.SetRetention. Read the retention settings here.
	liveOpts atomic.Pointer[GroupOptions]

	// State that the loops share. failure is why the replica has stopped, nil while it works.
	failure         atomic.Pointer[FailedError]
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

	// Queues to the owner, and from there to the syncer.
	proposals pendingQueue
	yield     batchYield
	reads     readQueue
	inbox     inbox
	control   controlQueue
	writes    writeQueue
	// wakeQueued keeps refused requests from adding more than one wake to the control queue.
	wakeQueued atomic.Bool

	// Waiting callers: for the applier, for all voters, for an index, for the leader's answer.
	waiting     waiters
	voterAcks   voterAcks
	readWaiting readWaiters
	calls       calls

	// State that belongs to one loop.
	driver    *driver        // owner
	apply     applyState     // applier
	provision provisionState // provisioner
	machines  machineSet     // snapshots
	lag       lagWatch       // ticker
}

// progress records how far each loop has processed a replica's log. Any goroutine may read it.
type progress struct {
	// syncedSeq is the last durable output of the core. Syncer to owner.
	syncedSeq watermark
	// synced is the last durable entry; it decreases when uncommitted entries are replaced.
	// applyLimit is min(commit, synced). Written by the owner.
	synced             atomic.Uint64
	commit, applyLimit watermark
	// applied is the last applied entry, and appliedEnd where it ends in the log. Written by the
	// applier.
	applied, appliedEnd watermark
	// floor is the lowest entry that the machine may refer to (retention_floor.go). It is raised
	// before applied. Written by the applier.
	floor watermark
	// removed is the log's base, for readers that must not take the ledger's lock. It may lag.
	// Written by the owner and the applier.
	removed watermark
	// trimmedTo is the highest first index of a committed Group.Trim in the log. Written by the owner.
	trimmedTo watermark
	// maybeTrimmedTo is the same for the trims of earlier runs that are not known to be committed, or 0.
	// Written by the owner, after trimmedTo.
	maybeTrimmedTo atomic.Uint64
	// throttled: the owner waits for the applier or the syncer, and wants to be woken by their progress.
	throttled atomic.Bool
}

// status is what the owner publishes of a replica besides its role and configuration.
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

// inbound is a peer's message that the receiver has checked.
type inbound struct {
	message raft.Message
	// records are those of an append, each verified, chained to each other.
	records []ledger.Record
	bytes   int
	// frame holds the records; nil for other messages than appends.
	frame *receivedFrame
	// disconnected marks the end of a connection with message.From. There is no message then.
	disconnected bool
	// ages, if set, are those that a leader has shared. There is no message then.
	ages *[]byte
}

// inbox carries peers' messages to the owner, and is bounded in bytes. Beyond the limit they are
// dropped, as a network would drop them.
type inbox struct {
	limit int // bytes

	mu    sync.Mutex
	items []inbound
	spare []inbound
	bytes int
}

const inboundCost = 256

func (q *inbox) push(m inbound) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.bytes+inboundCost+m.bytes > q.limit && len(q.items) > 0 {
		return false
	}
	q.items = append(q.items, m)
	q.bytes += inboundCost + m.bytes
	return true
}

// take empties the inbox. The result is valid until the next take.
func (q *inbox) take() []inbound {
	q.mu.Lock()
	defer q.mu.Unlock()
	clear(q.spare)
	taken := q.items
	q.items = q.spare[:0]
	q.spare = taken
	q.bytes = 0
	return taken
}

// controlQueue carries rare events to the owner (transfers, broken links, snapshots), each as a
// function that runs there. Its length is bounded by what can be in progress at a time: a few for
// each peer and each waiting caller.
type controlQueue = mailbox[func(*driver)]

// runOnOwner runs f on the owner, asynchronously. Any goroutine.
func (r *replica) runOnOwner(f func(*driver)) {
	r.control.push(f)
	r.owner.work.add(r)
}

// tellCore calls f with the core on the owner, asynchronously, unless the replica has stopped. Any
// goroutine.
func (r *replica) tellCore(f func(*raft.Core)) {
	r.runOnOwner(func(d *driver) {
		if !d.r.failed() {
			f(d.core)
		}
	})
}

// failed reports whether the replica has stopped.
func (r *replica) failed() bool { return r.failure.Load() != nil }

// fail stops the replica: it acknowledges, votes and sends nothing any more, and all waiting
// callers get an error. Any goroutine.
func (r *replica) fail(err error) {
	f := &FailedError{Group: r.opts.Name, Err: err}
	if !r.failure.CompareAndSwap(nil, f) {
		return
	}
	r.log.Error("the replica has stopped; restart the node once the cause is fixed", "err", err)
	r.failWaiters(f)
	r.notifyRoleChange(r.roles.fail(f))
	if h := r.node.hooksOf(r.opts.ID).Failed; h != nil {
		h(r.opts.ID, r.opts.Name, err)
	}
}

// failWaiters ends all waits. The outcome of a proposal that has an index is unknown; one without
// an index was not committed.
func (r *replica) failWaiters(reason error) {
	failAll(r.proposals.close(reason), reason)
	r.reads.close(reason)
	r.waiting.fail(uncertain(reason))
	r.voterAcks.fail()
	r.calls.fail(reason)
	r.readWaiting.fail(reason)
	r.owner.work.add(r) // the owner fails the reads that wait for a round
}

// notifyRoleChange calls the hook for a role change, and starts a new leader's Maintainer.
func (r *replica) notifyRoleChange(s RoleState) {
	if s.Ready {
		r.maintainSoon()
		r.node.catalog.loop.notify()
	}
	if h := r.node.hooksOf(r.opts.ID).RoleChanged; h != nil {
		h(r.opts.ID, r.opts.Name, s)
	}
}

// errDiverged means that this replica and the leader have different records with the same entry id.
var errDiverged = errors.New("the leader's log and this replica's differ under the same entry id")
