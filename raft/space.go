package raft

import (
	"slices"
	"time"
)

// spaceTimeout is how long a leader with a full disk keeps leading. Several disks may fill up at
// once, and by then the leader knows which of the others are full.
const spaceTimeout = time.Second

// DiskFull tells the core whether this replica is out of disk space for entries. Initially the core
// assumes that there is space.
//
// After one second without space, a leader tries to transfer leadership to a voter that has space,
// provided that a quorum has space. A replica without space reports the shortage in its heartbeat
// responses. The replica declines a leadership transfer unless the request sets [Message.Force]. It
// also waits an extra [Config.ElectionTimeout] before it starts an election. Such a replica can
// still be elected, because reads, trims and membership changes need a leader even if all disks are
// full.
func (c *Core) DiskFull(full bool) {
	if full == c.disk.noSpace {
		return
	}
	c.disk.noSpace, c.disk.noSpaceSince = full, c.now
	c.Wake() // the leader learns of it from an answer to a heartbeat, and a quiet one sends none
}

// LeaderBase returns the index of the last entry that a leader has reported as trimmed from its
// log. It returns 0 if no leader has reported such an index. A leader reports this index in
// heartbeats, and only to replicas without disk space. Such a replica may be unable to append the
// [KindTrim] entry that would free space. LeaderBase lets the replica find out without that entry
// how far the leader has trimmed. The returned index may be above this replica's commit index, and
// even above its last entry.
func (c *Core) LeaderBase() Index { return c.leaderBase }

// quorumHasSpace reports whether a quorum is in contact and has space for entries. Without one the
// group can't accept writes under any leader. If self is set, this replica counts as having space.
// A peer counts only if it has answered the given heartbeat round or a later one.
func (c *Core) quorumHasSpace(self bool, round uint64) bool {
	if self && !slices.ContainsFunc(c.peers, func(p *peer) bool { return p.noSpace }) {
		return true
	}
	one := func(yes bool) uint64 {
		if yes {
			return 1
		}
		return 0
	}
	return c.quorumValue(one(self), func(p *peer) uint64 {
		return one(!p.noSpace && p.ackedRound >= round && c.recentlyActive(p))
	}) == 1
}

// writable reports whether the group can accept writes, regardless of which node leads.
func (c *Core) writable() bool { return c.quorumHasSpace(!c.disk.noSpace, 0) }

// recentlyActive reports whether a peer answered within an ElectionTimeout. In a quiet group every
// peer counts as active, as none is expected to answer.
func (c *Core) recentlyActive(p *peer) bool {
	return c.quiescence.quiet || c.now.Sub(p.lastContact) <= c.cfg.ElectionTimeout
}

// handlePeerSpace notes whether a peer has space for entries.
func (c *Core) handlePeerSpace(p *peer, full bool) {
	if full == p.noSpace {
		return
	}
	c.recordActivity()
	p.noSpace = full
	switch {
	case full && c.transfer.target == p.ID && c.writable():
		c.transferFailed()
	case !full && p.state == Replicate:
		p.resendAfter = c.cfg.ElectionTimeout / 2
		p.probe(p.match+1, false) // Entries that it had no space for are sent again at once.
	}
}

// shouldHandOverForSpace reports whether this leader should hand over to a voter that has space. A
// peer's space is known only once it has answered a heartbeat of this term, that is, of round 1 or
// later.
func (c *Core) shouldHandOverForSpace() bool {
	return c.disk.noSpace && c.now.Sub(c.disk.noSpaceSince) >= spaceTimeout && c.quorumHasSpace(false, 1)
}
