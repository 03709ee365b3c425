package raft

import "fmt"

// syncPoint records that once the output seq is durable, so is the log up to last. A truncation
// lowers last.
type syncPoint struct {
	seq  uint64
	last Index
}

// Synced tells the core that an [Output] and all earlier outputs are durable. Synced takes the
// output's sequence number (Output.Seq) rather than an entry ID, because an entry can be appended,
// truncated and appended again. With an entry ID, a late flush of the first copy could be mistaken
// for a flush of the second. Synced panics if [Core.Output] has not returned that sequence number
// yet.
func (c *Core) Synced(seq uint64) {
	c.assert(seq <= c.seq, "Synced names an output that was given out")
	c.disk.persisted(seq, c.now)
	n := 0
	for n < len(c.unsynced) && c.unsynced[n].seq <= seq {
		c.synced = max(c.synced, c.unsynced[n].last)
		n++
	}
	c.unsynced = c.unsynced[:copy(c.unsynced, c.unsynced[n:])]
	c.clearReachedFloor()
	if c.ownVote == voteFlushing && seq >= c.ownVoteSeq {
		c.ownVote = voteDurable
		c.tallyVotes()
	}
	if n > 0 && c.role == Leader {
		c.advanceCommit()
	}
}

// truncateSyncPoints lowers the sync points after a truncation, so that a late Synced doesn't count
// entries that were replaced.
func (c *Core) truncateSyncPoints(from Index) {
	c.synced = min(c.synced, from-1)
	for i := range c.unsynced {
		c.unsynced[i].last = min(c.unsynced[i].last, from-1)
	}
}

// Applied tells the core that the state machine has applied the entries up to and including index
// i. It panics if i is lower than in an earlier call, or exceeds the commit index.
func (c *Core) Applied(i Index) {
	c.assert(i >= c.applied, "law 6: applied never goes back")
	c.assert(i <= c.commit, "law 2: only committed entries are applied")
	c.applied = i
}

// checkInvariants asserts the invariants that hold between any two calls. It costs a few
// comparisons per output.
func (c *Core) checkInvariants() {
	c.assert(c.log.base.Index <= c.commit && c.commit <= c.log.last, "base ≤ commit ≤ last")
	c.assert(c.synced <= c.log.last && c.synced >= c.log.base.Index, "base ≤ synced ≤ last")
	c.assert(c.applied <= c.commit, "applied ≤ commit")
	c.assert(c.commit >= c.lastSoftState.commit && c.term >= c.lastSoftState.term,
		"law 6: commit and term never go back")
	c.assert(c.log.lastTerm() <= c.term, "the term is at least the last entry's")
	c.assert(c.role != Leader || c.leader == c.cfg.ID, "law 1: a leader knows no other")
	c.assert(c.role == Leader || c.pendingReads.idle(), "law 8: reads wait at a leader only")
	c.assert(!c.quiescence.quiet || c.leader != None, "no replica is quiet without a leader")
	c.assert(c.forwardedReads.idle() || c.role == Follower && c.leader != None,
		"law 8: forwarded reads wait for the leader of the term only")
}

func (c *Core) invariantBroken(invariant string) {
	panic(fmt.Sprintf("raft: broken invariant: %s\n%+v\nunsynced %v, handed %d",
		invariant, c.Status(), c.unsynced, c.lastHandedOut))
}
