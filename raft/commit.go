package raft

import "github.com/ledgerkv/ledgerkv/raft/internal/quorum"

// quorumValue is the largest value that a quorum has reached. self is this node's value, if it
// votes.
func (c *Core) quorumValue(self uint64, of func(*peer) uint64) uint64 {
	v := c.quorumValueIn(Member.incoming, self, of)
	if c.activeConfiguration().Configuration.Joint {
		v = min(v, c.quorumValueIn(Member.outgoing, self, of))
	}
	return v
}

// quorumTime is the latest time that a quorum has reached.
func (c *Core) quorumTime(self Monotonic, of func(*peer) Monotonic) Monotonic {
	const sign = 1 << 63 // makes negative times sort below positive ones
	return Monotonic(c.quorumValue(uint64(self)^sign, func(p *peer) uint64 { return uint64(of(p)) ^ sign }) ^ sign)
}

func (c *Core) quorumValueIn(in func(Member) bool, self uint64, of func(*peer) uint64) uint64 {
	values := c.scratch[:0]
	if in(c.self) {
		values = append(values, self)
	}
	for _, p := range c.peers {
		if in(p.Member) {
			values = append(values, of(p))
		}
	}
	c.scratch = values
	return quorum.Reached(values)
}

// advanceCommit commits what a quorum has made durable, once that includes an entry of the leader's
// own term (Raft thesis §3.6.2). The leader counts itself by its own synced index, so the others
// can commit before its own disk has the entry.
func (c *Core) advanceCommit() {
	durable := Index(c.quorumValue(uint64(c.synced), func(p *peer) uint64 { return uint64(p.match) }))
	if durable < c.termStart || durable <= c.commit {
		return
	}
	before := c.commit
	c.setCommit(durable)
	if id := c.activeConfiguration().ID; id.Index > before && id.Index <= c.commit {
		c.notifyRemovedMembers()
	}
	c.leadership.commitMovedAt, c.leadership.commitTimeout = c.now, c.cfg.CommitTimeout
	if !c.self.Voter && !c.activeConfiguration().Configuration.Joint && c.activeConfiguration().ID.Index <= c.commit {
		c.stepDownAndTransfer("removed from the voters")
		c.removed = c.self.ID == None
	}
}

// SyncedByVoters returns the last index that every voter is known to have made durable, or 0 if
// this replica is not the leader. During a membership change that uses a joint [Configuration],
// both the old and the new voters count.
func (c *Core) SyncedByVoters() Index {
	if c.role != Leader {
		return 0
	}
	all := c.log.last
	if c.self.votes() {
		all = c.synced
	}
	for _, p := range c.peers {
		if p.votes() {
			all = min(all, p.match)
		}
	}
	return all
}

// commitTo follows the leader's commit index as far as upTo, the last entry known to match the
// leader's log.
func (c *Core) commitTo(leaderCommit, upTo Index) {
	if i := min(leaderCommit, upTo); i > c.commit {
		c.setCommit(i)
	}
}

func (c *Core) setCommit(i Index) {
	c.assert(i > c.commit && i <= c.log.last, "law 6: commit rises, within the log")
	c.commit = i
}

// uncommitted estimates the bytes above the commit index. It is recomputed on each call, because a
// running counter could leak (etcd-io/raft a370b6f).
func (c *Core) uncommitted() uint64 { return c.log.sizes.between(c.commit, c.log.last) }
