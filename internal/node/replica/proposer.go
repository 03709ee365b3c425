package replica

import (
	"errors"
	"math"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// proposer passes a replica's queued proposals to the core, and completes those whose Ack is not
// AckQuorum (acks.go). Raft loop.
type proposer struct {
	r        *Replica
	driver   coreDriver
	core     *raft.Core
	ledger   *ledger.Ledger
	progress *progress
	queue    *request.Queue
	writer   *logWriter

	// leaderAcks are the proposals that wait only for the local disk, ascending by index.
	leaderAcks []request.Waiter
	// newWaiters were registered since the last publishWaiters.
	newWaiters []request.Waiter
	// votersLagTo is set if a voter lacks entries up to this index; proposals then don't wait for
	// it. It is 0 if no voter is known to lag.
	votersLagTo raft.Index
	// forwardedTo is the commit index up to which a follower may be waiting for an entry that it has forwarded.
	forwardedTo uint64
	// forwarders has the last entry that each follower has forwarded, until that follower has acknowledged it.
	forwarders map[raft.NodeID]raft.Index
	// holdUntil is the syncer's turn until which proposals may wait for the last batch to commit. It is 0 if no
	// caller of that batch waits for a quorum.
	holdUntil uint64
	// gatherUntil is when the queued proposals stop gathering, or 0 if they have not begun to.
	gatherUntil raft.Monotonic
	// packs are ascending by index.
	packs     []packInFlight
	timer     request.BatchTimer
	sequences request.SequenceTips
	entries   []raft.Entry // scratch
}

// publishWaiters hands the proposals that were just appended to the applier.
func (pr *proposer) publishWaiters() {
	if len(pr.newWaiters) > 0 {
		pr.r.waiting.Add(pr.newWaiters)
		pr.newWaiters = pr.newWaiters[:0]
	}
}

// take proposes what is queued. While the other loops are behind, proposals stay queued;
// the queue is bounded, and progress wakes the Raft loop. On a full disk they are refused.
func (pr *proposer) take(now raft.Monotonic) (more bool) {
	if pr.queue.Empty() {
		return false
	}
	// The batch needs an output of its own, and an earlier one may end this replica's leadership.
	if !pr.driver.takeOutput(nil, nil) {
		return false
	}
	if !pr.driver.leads() {
		pr.gatherUntil = 0
		request.FailAll(pr.queue.Take(math.MaxUint64, math.MaxUint32),
			&raft.NotLeaderError{Leader: pr.r.roles.load().Leader})
		return false
	}
	if pr.writer.overloaded() || pr.awaitsLargerBatch(now) {
		return false
	}
	pr.gatherUntil = 0
	pr.r.driver.maintenance.joinWrite()
	room, largest := max(turnBytes, uint64(pr.queue.FirstSize())), uint32(math.MaxUint32)
	packs := pr.activePacker()
	if pr.ledger.Room(0) < math.MaxInt64 { // the disk is full
		// A record that does not fit into the rest of a segment wastes that rest, so the usable
		// space depends on the largest record. A larger one that arrives from now on waits for the
		// next turn.
		largest = pr.queue.LargestRecord()
		room = min(room, pr.ledger.Room(largest))
		packs = nil // A pack would be such a record.
	}
	pr.queue.Appending.Lock()
	defer pr.queue.Appending.Unlock()
	batch := pr.queue.Take(room, largest)
	if len(batch) > 0 {
		if inOrder := pr.refuseOutOfOrder(batch); len(inOrder) > 0 {
			pr.proposePacked(inOrder, packs)
		}
		return !pr.queue.Empty()
	}
	pr.r.space.full.Store(true) // the ticker has the provisioner try again
	pr.refuse(pr.refuseOutOfOrder(pr.queue.Take(math.MaxUint64, math.MaxUint32)), pr.r.noSpaceError())
	return false
}

// noteAck has the commit index announced if a follower acknowledges entries that it may have forwarded. It could not be
// told of their commit before, and the others may have committed later entries meanwhile, such as the lease clock's.
func (pr *proposer) noteAck(from raft.NodeID, last raft.Index) {
	forwarded, waits := pr.forwarders[from]
	if !waits {
		return
	}
	pr.forwardedTo = max(pr.forwardedTo, pr.progress.commit.Load())
	if last >= forwarded {
		delete(pr.forwarders, from)
	}
}

// propose proposes one batch and appends it to the tail. REQUIRES: the core has no output.
func (pr *proposer) propose(batch []*request.Pending) { pr.proposePacked(batch, nil) }

// proposePacked is propose, and lets the proposals share entries unless packs is nil.
func (pr *proposer) proposePacked(batch []*request.Pending, packs packer) {
	buffers := sparePackBuffers.Get().(*packBuffers)
	defer buffers.release()
	pr.addEntries(batch, packs, buffers)
	pr.holdUntil = 0 // callers that don't wait for a quorum are back before the commit
	if slices.ContainsFunc(batch, func(p *request.Pending) bool { return p.Ack != model.AckLeader }) {
		pr.holdUntil = pr.r.Node.syncer.Turns.Load() + holdTurns
	}
	propose := (*raft.Core).ProposeAsync
	if pr.awaitsQuorum() {
		propose = (*raft.Core).Propose
	}
	defer clear(pr.entries) // An idle group would keep the bodies in memory.
	if err := propose(pr.core, pr.entries); err != nil {
		if errors.Is(err, raft.ErrNoSpace) {
			pr.refuse(batch, errOthersFull)
			return
		}
		request.FailAll(batch, err)
		return
	}
	releases := func(p *request.Pending) bool { return p.Kind == raft.KindData && pr.r.wouldRelease(p.Body) }
	if pr.r.space.full.Load() && slices.ContainsFunc(batch, releases) {
		pr.r.beginRelief(pr.ledger.Last().Index + raft.Index(len(pr.entries)))
	}
	pr.timer.Begin(batch, pr.ledger.Last().Index+raft.Index(len(pr.entries)))
	if !pr.driver.takeOutput(nil, batch) { // the replica has stopped, and nothing of the batch has left it
		request.FailAll(batch, pr.r.Failure.Load())
	}
}

// noteForwarder records that the last of pr.entries has a proposal, if a follower has forwarded that.
func (pr *proposer) noteForwarder(p *request.Pending) {
	if p.RemoteCaller != nil {
		pr.forwardedTo = uint64(pr.ledger.Last().Index) + uint64(len(pr.entries))
		from, _ := p.RemoteCaller.Origin()
		pr.forwarders[from] = raft.Index(pr.forwardedTo)
	}
}

// register makes a proposal wait for the acknowledgement level that it asks for.
func (pr *proposer) register(w request.Waiter) {
	pr.sequences.NoteAppended(w.Pending)
	if w.Pending.Ack == model.AckLeader {
		pr.leaderAcks = append(pr.leaderAcks, w)
	} else {
		pr.newWaiters = append(pr.newWaiters, w)
	}
}

// abandonWaiters ends the wait for entries whose outcome this node will never learn, as it was
// removed.
func (pr *proposer) abandonWaiters(commit raft.Index) {
	for _, w := range pr.r.waiting.TakeAbove(commit) {
		w.Pending.Complete(model.Proposed{}, config.Uncertain(errRemoved))
	}
}

// refuseOutOfOrder fails the proposals that may not be appended now, and returns the others.
func (pr *proposer) refuseOutOfOrder(batch []*request.Pending) []*request.Pending {
	return pr.sequences.RefuseOutOfOrder(batch, pr.r.roles.load().Term, pr.r.notLeaderError)
}
