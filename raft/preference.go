package raft

import "time"

// maxPreferenceBackoff bounds the wait before a transfer to a preferred voter, as a multiple of
// PreferenceDelay.
const maxPreferenceBackoff = 64

// declinesLeadership is the Commit of a MsgHeartbeatResp whose sender would refuse to lead.
const declinesLeadership Index = 1

// preference delays transfers to a preferred voter that can't keep leadership. It lasts across this
// replica's terms as leader.
type preference struct {
	// delay is how long to lead before the next attempt. It doubles when an attempt fails or the
	// successor does not last.
	delay time.Duration
	// handedOverAt is when leadership was last transferred. It is valid only if handedOver is set.
	handedOverAt Monotonic
	handedOver   bool
}

// becameLeader checks whether leadership came back soon after it was transferred. If so, the
// preferred voter can't hold it, and each further attempt waits longer, so that leadership does not
// flap between the two.
func (p *preference) becameLeader(now Monotonic, minDelay time.Duration) {
	switch {
	case p.handedOver && now.Sub(p.handedOverAt) < 4*p.delay:
		p.failed(minDelay)
	default:
		p.delay = minDelay
	}
	p.handedOver = false
}

// failed doubles the delay.
func (p *preference) failed(minDelay time.Duration) {
	p.delay = min(2*p.delay, maxPreferenceBackoff*minDelay)
}

// steadySuccessor reports whether a peer is in contact, caught up and has space for entries, and
// its appends are acknowledged without a pause.
func (c *Core) steadySuccessor(p *peer) bool {
	return !p.noSpace && c.caughtUp(p) &&
		(len(p.inflight.appends) == 0 || c.now.Sub(p.progressAt) < c.cfg.ElectionTimeout/2+p.roundTrip)
}

// handOverToPreferred transfers leadership to the voter of highest priority that has been steady
// for a PreferenceDelay. The transfer waits until that voter has every entry, so it costs no write.
func (c *Core) handOverToPreferred() {
	var best *peer
	for _, p := range c.peers {
		if p.declines || !c.steadySuccessor(p) {
			p.steadySince = c.now
		}
		if c.volunteer.willing && !p.willing {
			continue // It would hand leadership back.
		}
		if p.Voter && p.Priority > c.self.Priority && c.now.Sub(p.steadySince) >= c.cfg.PreferenceDelay &&
			(best == nil || p.Priority > best.Priority) {
			best = p
		}
	}
	if best == nil || c.transfer.target != None || c.now.Sub(c.leadership.since) < c.preference.delay || !c.writable() {
		return
	}
	c.preference.handedOverAt, c.preference.handedOver = c.now, true
	c.leadership.since = c.now
	c.beginTransfer(best)
	c.transfer.forPriority = true
}

// transferFailed is called when the target of a transfer did not take over in time.
func (c *Core) transferFailed() {
	if c.transfer.forPriority {
		c.preference.failed(c.cfg.PreferenceDelay)
		c.preference.handedOver = false
	}
	c.transfer = transfer{}
}
