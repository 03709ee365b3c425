package raft

import (
	"slices"
	"time"
)

// volunteersToLead is the Commit of a MsgHeartbeatResp whose sender is a volunteer. Release 0.12 reads it as 0.
const volunteersToLead Index = 2

// maxVolunteerPause limits the pause between two transfers to volunteers, in election timeouts.
const maxVolunteerPause = 16

// lastingSuccession is the time after which a transfer to a volunteer counts as a success, in election timeouts.
const lastingSuccession = 4

// volunteer is what [Core.Volunteer] has reported. It lasts across terms.
type volunteer struct {
	willing, working bool
	// pause is the time after triedAt in which this replica starts no further transfer to a volunteer.
	triedAt Monotonic
	pause   time.Duration
}

// Volunteer tells the core whether this replica has work that only a leader may do (willing), and whether that work is
// running (working). It reports whether this leader is about to be replaced, in which case the work should stop.
//
// A leader that is not willing transfers leadership to a willing voter that has caught up. A willing leader yields to a
// higher priority only if that voter is willing too. While working is true, a transfer or the leader's replacement by a
// learner waits without a deadline, so the caller must limit that time. Proposals are accepted meanwhile. The group
// also keeps its heartbeats, so that a leader which is cut off steps down about when the others begin an election.
//
// Volunteer is exported for LedgerKV's own packages. Applications don't need it.
func (c *Core) Volunteer(willing, working bool) (yielding bool) {
	v := &c.volunteer
	if willing == v.willing && working == v.working {
		return c.isYielding()
	}
	v.willing = willing
	v.working = working
	c.Wake() // The leader learns of it from an answer to a heartbeat, and a quiet one sends none.
	if c.transfer.held && !working {
		c.resumeTransfer()
	}
	if c.role == Leader {
		c.handOverToVolunteer()
	}
	return c.isYielding()
}

// isYielding reports whether a transfer is in progress, or a learner that replaces this leader is due for promotion.
func (c *Core) isYielding() bool {
	replaces := func(p *peer) bool { return p.Replaces == c.cfg.ID && c.dueForPromotion(p) }
	return c.role == Leader && (c.transfer.target != None || slices.ContainsFunc(c.peers, replaces))
}

// resumeTransfer begins the transfer that has waited for the leader's work.
func (c *Core) resumeTransfer() {
	held := c.transfer
	c.beginTransfer(c.peer(held.target)) // The members don't change during a transfer.
	c.transfer.forPriority = held.forPriority
}

// noteWilling records whether a peer is a volunteer.
func (c *Core) noteWilling(p *peer, willing bool) {
	if willing && !p.willing {
		c.recordActivity() // The same answer may agree to stop the heartbeats, and a quiet leader hands over to nobody.
	}
	p.willing = willing
}

// forgetVolunteerPause lets a follower hand over at once the next time that it leads, if its last successor has lasted.
func (c *Core) forgetVolunteerPause() {
	if c.now.Sub(c.volunteer.triedAt) > lastingSuccession*c.cfg.ElectionTimeout {
		c.volunteer.pause = 0
	}
}

// mayTakeOver reports whether a peer is a willing voter that has caught up.
func (c *Core) mayTakeOver(p *peer) bool { return p.willing && p.Voter && c.steadySuccessor(p) }

// willingness ranks a volunteer above any other peer.
func willingness(p *peer) int {
	if p.willing {
		return 1
	}
	return 0
}

// bestVolunteer returns the willing voter that should replace this leader, or nil.
func (c *Core) bestVolunteer() *peer {
	if c.volunteer.willing {
		return nil
	}
	var best *peer
	for _, p := range c.peers {
		if c.mayTakeOver(p) && (best == nil || p.Priority > best.Priority) {
			best = p
		}
	}
	return best
}

// handOverToVolunteer transfers leadership from a leader that is not willing to a voter that is.
func (c *Core) handOverToVolunteer() {
	v, next := &c.volunteer, c.bestVolunteer()
	since := c.now.Sub(v.triedAt)
	if next == nil || c.transfer.target != None || c.commit < c.termStart || since < v.pause {
		return
	}
	// Each transfer interrupts the writes, so a volunteer that can't take or keep leadership is asked less often.
	longest := maxVolunteerPause * c.cfg.ElectionTimeout
	if since > 2*longest {
		v.pause = 0
	}
	v.pause = min(max(2*v.pause, c.cfg.ElectionTimeout), longest)
	v.triedAt = c.now
	c.beginTransfer(next)
}
