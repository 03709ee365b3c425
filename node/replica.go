package node

import (
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// replica is a group on this node: the state that only its owner touches, and the queues and
// watermarks through which the other loops reach it.
type replica struct {
	node   *Node
	opts   GroupOptions
	log    *slog.Logger
	owner  *owner
	ledger *ledger.Ledger
	roles  *roles
	// fingerprint tells the group from another one of the same id (HeldGroup.fingerprint).
	// mismatchedPeers have opened such another one.
	fingerprint     uint16
	mismatchedPeers sync.Map
	// refusedBecause is why the leader's last entries were refused, nil when they were taken. Owner to
	// anyone.
	refusedBecause atomic.Pointer[error]

	// listed says which worklists the replica is on.
	listed [stages]atomic.Bool
	// failure is why the replica has stopped; nil while it works.
	failure atomic.Pointer[FailedError]

	// Queues to the owner, bounded in bytes.
	proposals pendingQueue
	reads     readQueue
	inbox     inbox
	control   controlQueue
	// writes go to the syncer.
	writes writeQueue

	// Watermarks. syncedSeq: syncer to owner, the last durable Output. applyLimit: owner to applier,
	// min(commit, synced). commit: owner to anyone. applied and appliedEnd: applier to anyone. synced
	// is the last durable entry; it goes back when uncommitted entries are replaced: owner to anyone.
	syncedSeq  watermark
	applyLimit watermark
	commit     watermark
	synced     atomic.Uint64
	applied    watermark
	appliedEnd watermark
	// throttled: the owner waits for the applier or the syncer to catch up and wants to be woken by
	// their progress.
	throttled atomic.Bool
	// configuration is the one in force; nobody changes it. lease is until when LeaseRead serves, a
	// raft.Monotonic. lastRound is the confirmed read round that began last. Owner to anyone.
	configuration atomic.Pointer[raft.ConfigurationEntry]
	lease         atomic.Int64
	lastRound     atomic.Pointer[confirmedRound]
	// leadsAlone is raft.Core.LeadsAlone. Owner to anyone.
	leadsAlone atomic.Bool
	// removed: a committed configuration leaves this node out. Owner to anyone.
	removed atomic.Bool
	// diskFull: the last attempt to write or to prepare space met a full device, or something else
	// that is lacking for now. The ledger logs that, and says what.
	diskFull atomic.Bool
	// writeBlocked: a write waits for space. Syncer to provisioner. lacksSpace: space has been lacking
	// for a while. Provisioner to anyone. refusesAppends: there is no space for what the leader sends.
	// Owner to anyone.
	writeBlocked, lacksSpace, refusesAppends atomic.Bool
	spaceWatch                               spaceWatch // provisioner
	// diskUseWanted: the owner wants to know how full the disk is. Owner to provisioner.
	// diskUseUnknown: the last attempt to find out failed. Provisioner.
	diskUseWanted  atomic.Bool
	diskUseUnknown bool
	// cleanupFailed: files that the log no longer needs could not be removed the last time.
	// Provisioner.
	cleanupFailed bool
	// quiet: the group is quiet (raft.Config.QuietAfter). Owner writes, any goroutine reads.
	quiet atomic.Bool
	// lag detects that the replica is behind.
	lag lagWatch

	// concurrentWriters: at the owner's last turn several proposals waited for their outcome. Until
	// noYieldUntil, a raft.Monotonic, yieldForBatch does nothing.
	concurrentWriters atomic.Bool
	noYieldUntil      atomic.Int64

	waiting     waiters
	voterAcks   voterAcks
	readWaiting readWaiters
	// calls are the writes that the leader was handed for callers of this replica.
	calls calls

	// maintainer looks after the state machine; nil when there is none. It is set once, by any
	// goroutine.
	maintainer atomic.Pointer[Maintainer]

	// Owner only from here on.
	core *raft.Core
	// seq is that of the core's last output. unsynced are the outputs that the syncer has and that are
	// not durable yet. hardState and sendSynced are the state to write and the messages to send once
	// that is durable, collected for the syncer's next batch.
	seq        uint64
	unsynced   []unsyncedOutput
	hardState  *raft.HardState
	sendSynced []raft.Message
	// readBatches wait for the core to confirm their rounds. nextRead numbers them.
	nextRead      uint64
	readBatches   []*readBatch
	readsInRounds int          // reads in readBatches
	changes       []changeWait // membership changes whose outcome is open
	// directoryNamed: a configuration in the log has named this node's directory. distrusted are the
	// members that this node knows by another directory than the configuration does.
	directoryNamed bool
	distrusted     map[raft.NodeID]bool
	trims          []trimEntry // in the log, and not committed yet
	trim           trimState
	leading        bool
	// tickedAt is when the core was last told the time, appendedAt when something was last appended,
	// retainedAt when retention was last checked. nextTimerAt is when a timer is due next.
	// markCurrent: the ledger's durable mark has been updated since the last append.
	tickedAt, appendedAt, retainedAt, nextTimerAt raft.Monotonic
	markCurrent                                   bool
	// unreadable is the damaged entry that a peer last needed.
	unreadable raft.Index
	// stuckAt is one above the index at which releaseStuckWaiters last found this replica stuck; 0:
	// not stuck.
	stuckAt     uint64
	maintenance maintenance
	format      formatState
	// active: the replica is on its owner's list of replicas with timers.
	active bool
	// leaderAcks are proposals that wait for this disk alone, ascending by index.
	leaderAcks []waiter
	// votersLagTo: a voter lacks entries up to this one, and nobody waits for it. 0: none is known to
	// lag.
	votersLagTo raft.Index
	entries     []raft.Entry // scratch
	newWaiters  []waiter     // scratch

	apply     applyState
	replay    replay
	snapshots snapshotState
	machines  openMachines
}

// unsyncedOutput is an output that the syncer has, and the last entry of the log at that time.
type unsyncedOutput struct {
	seq  uint64
	last raft.Index
}

// inbound is a peer's message that the receiver has checked.
type inbound struct {
	message raft.Message
	// records are those of an append, each verified, chained to each other.
	records []ledger.Record
	bytes   int
	// frame holds the records; nil for other messages than appends.
	frame *receivedFrame
}

// inbox takes peers' messages to the owner, bounded in bytes; past the limit they are dropped, as a
// network would.
type inbox struct {
	limit int // bytes

	mu      sync.Mutex
	items   []inbound
	spare   []inbound
	bytes   int
	dropped uint64
}

const inboundCost = 256

func (q *inbox) push(m inbound) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.bytes+inboundCost+m.bytes > q.limit && len(q.items) > 0 {
		q.dropped++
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

// controlQueue takes rare events to the owner (transfers, broken links, snapshots), each as a
// function that runs there. Its length is bounded by what can be in progress at a time: a few for
// each peer and each waiting caller.
type controlQueue struct {
	mu    sync.Mutex
	items []func(*replica)
}

func (q *controlQueue) take() []func(*replica) {
	q.mu.Lock()
	defer q.mu.Unlock()
	taken := q.items
	q.items = nil
	return taken
}

// runOnOwner runs f on the owner, some time later. Any goroutine.
func (r *replica) runOnOwner(f func(*replica)) {
	r.control.mu.Lock()
	r.control.items = append(r.control.items, f)
	r.control.mu.Unlock()
	r.owner.work.add(r)
}

// tellCore calls f with the core on the owner, some time later, unless the replica has stopped. Any
// goroutine.
func (r *replica) tellCore(f func(*raft.Core)) {
	r.runOnOwner(func(r *replica) {
		if !r.failed() {
			f(r.core)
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
	r.log.Error("the replica has stopped; restart the node once the cause is mended", "err", err)
	r.failWaiters(f)
	r.notifyRoleChange(r.roles.fail(f))
	if h := r.node.opts.Hooks.Failed; h != nil {
		h(r.opts.ID, r.opts.Name, err)
	}
}

// failWaiters ends all waits. The outcome of a proposal that has an index is unknown; one without
// an index was not committed.
func (r *replica) failWaiters(reason error) {
	for _, p := range r.proposals.close(reason) {
		p.complete(Proposed{}, reason)
	}
	r.reads.close(reason)
	r.waiting.fail(uncertain(reason))
	r.voterAcks.fail()
	r.calls.fail(reason)
	r.readWaiting.fail(reason)
	r.owner.work.add(r) // the owner fails the reads that wait for a round
}

// notifyRoleChange calls the hook for a role change, and has a new leader's Maintainer begin.
func (r *replica) notifyRoleChange(s RoleState) {
	if s.Ready {
		r.runOnOwner((*replica).maintain)
	}
	if h := r.node.opts.Hooks.RoleChanged; h != nil {
		h(r.opts.ID, r.opts.Name, s)
	}
}

// errDiverged: this replica's log holds another record under the same entry id than the leader's.
var errDiverged = errors.New("the leader's log and this replica's differ under the same entry id")
