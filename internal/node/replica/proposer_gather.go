package replica

import "github.com/ledgerkv/ledgerkv/raft"

const (
	// smallBatch is the number of proposals below which a batch's fixed costs dominate.
	smallBatch = 32
	// largeBatch is the number of proposals that don't wait for waking callers. A batch's fixed costs hardly count then.
	largeBatch = 1024
	// holdTurns bounds how many turns of the syncer holdBack lasts after a batch.
	holdTurns = 8
)

// awaitsLargerBatch reports whether the queued proposals wait for more. A batch of any size costs a message and a
// flush on every replica.
func (pr *proposer) awaitsLargerBatch(now raft.Monotonic) bool {
	switch {
	case pr.r.Node.syncer.Disk.FlushTime() >= raft.DefaultStallTimeout:
		return false // They could miss a flush, which on a slow disk costs more than any batch saves.
	case pr.r.space.full.Load():
		return false // The entries in flight may need one of these to free space.
	}
	return pr.gathers(now) || pr.holdBack()
}

// gathers keeps callers together. The queued proposals wait while those in flight outnumber them, and then until
// the callers that were answered have woken up, because most of them write again at once. A lone writer
// waits only behind entries that it has not waited for.
//
// The Raft loop is woken by the push that completes the batch, by the last caller that wakes up, and within two
// ticks. The wait ends then, so that a blocked applier or a lost quorum keeps no proposal out of the log.
func (pr *proposer) gathers(now raft.Monotonic) bool {
	if pr.gatherUntil != 0 && now >= pr.gatherUntil {
		return false
	}
	size := pr.inFlight()
	if pr.queue.Waking() { // Checked second: the applier sets it before it lowers inFlight.
		size = max(size, largeBatch)
	}
	if pr.queue.AtLeast(size) {
		return false
	}
	if pr.gatherUntil == 0 {
		pr.gatherUntil = pr.r.Node.TicksAfter(now, 1)
	}
	return true
}

// gatherDue returns when the queued proposals stop gathering, if that is still to come.
func (pr *proposer) gatherDue(now raft.Monotonic) raft.Monotonic {
	if pr.gatherUntil > now {
		return pr.gatherUntil
	}
	return raft.Forever
}

// inFlight returns the number of proposals that the next batch waits for: those that are not applied yet.
func (pr *proposer) inFlight() uint64 {
	last, done := uint64(pr.ledger.Last().Index), pr.progress.applied.Load()
	if done < last && (!pr.awaitsQuorum() || !pr.quorumIsNear()) {
		// Waiting for the peers would add to each write's latency. The next flush can't begin before this one ends.
		done = max(pr.progress.synced.Load(), pr.progress.commit.Load())
	}
	return pr.proposalsAfter(done)
}

// awaitsQuorum reports whether a caller of the last batch waits for its commit.
func (pr *proposer) awaitsQuorum() bool { return pr.holdUntil != 0 }

// quorumIsNear reports whether a majority of the voters is known to be on a fast network with this node.
func (pr *proposer) quorumIsNear() bool {
	n := pr.r.Node
	voters, near := 0, 0
	for _, m := range pr.r.configuration.Load().Configuration.Members {
		if !m.Voter {
			continue
		}
		voters++
		if roundTrip := n.Links.RoundTrip(m.ID); m.ID == n.ID() || (roundTrip > 0 && roundTrip < slowNetwork) {
			near++
		}
	}
	return near > voters/2
}

// holdBack reports whether a small batch is to wait for the previous one to commit, and arranges
// for the Raft loop to be woken if so. Groups that share the syncer's flushes each get a fraction of
// the proposals, but pay in full for each batch: messages, wake-ups and a write on every replica.
// The wait ends early when the syncer no longer has several groups to flush, and after holdTurns,
// so its length depends on the local disk and not on the distance to the peers.
func (pr *proposer) holdBack() bool {
	s := pr.r.Node.syncer
	if !s.Shared.Load() || s.Turns.Load() >= pr.holdUntil {
		return false
	}
	if pr.progress.commit.Load() >= uint64(pr.ledger.Last().Index) || pr.queue.AtLeast(smallBatch) {
		return false
	}
	pr.r.writes.Wake() // the syncer wakes the Raft loop after its next turn
	return true
}
