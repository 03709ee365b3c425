package node

import (
	"slices"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file hands the groups that this node leads to the leaders that the policy plans (docs/internals/adr/0018).

const (
	// spreadAfterTimeouts is for how many ElectionTimeouts a group's term and its planned leader must have lasted.
	spreadAfterTimeouts = 20
	// maxSpreadDoublings limits how often that wait doubles for a node that fails to take or keep the leadership.
	maxSpreadDoublings = 3
	// A round has one transfer, and one more for every groupsPerTransfer groups, up to maxRoundTransfers.
	groupsPerTransfer = 200
	maxRoundTransfers = 8
)

// leaderPlan is the policy's choice of leaders, and this node's progress toward it. Catalog loop.
type leaderPlan struct {
	// leaders were computed from state.
	state   *catalog.State
	leaders map[GroupID]NodeID
	// roundAt is the tick from which the next round of transfers may begin.
	roundAt uint64
}

// automaticTransfer is the Commit of a MsgTransfer that no operator has asked for.
const automaticTransfer = 1

// plannedLeader is a replica's part of the leaderPlan.
type plannedLeader struct {
	// appointed is the term for which an operator has chosen this replica, until the loop has seen it, or 0.
	// Any goroutine to the loop.
	appointed atomic.Uint64

	// Catalog loop only from here on. overruledIn is the term in which an operator's choice overrules the plan, or 0.
	overruledIn Term
	// id is the planned leader, or None. attempts counts the transfers since nodes or groups came or went, so that
	// a node which keeps losing its groups waits longer for them.
	id       NodeID
	attempts int
	// term is that of this replica's leadership, and dueAt the tick of the next attempt in it, or 0.
	term  Term
	dueAt uint64
	// target is the commit index of an earlier round, which the planned leader must have reached, or 0.
	target Index
}

// transferOnRequest starts a transfer that an operator or a program has asked for. Owner.
func (d *driver) transferOnRequest(to NodeID) error {
	if err := d.core.Transfer(to); err != nil {
		return err
	}
	// A node that is about to stop asks for transfers too, but takes any successor that it can get.
	if !d.r.node.catalog.policy.leaving.Load() {
		d.chosen = to
	}
	return nil
}

// markTransfers tells the target of a transfer if no operator has chosen it. The target can't find that out, because
// a leader also hands over after a stall that the catalog never records. Owner.
func (d *driver) markTransfers(messages []raft.Message) {
	if d.chosen != raft.None && d.core.Status().Transfer != d.chosen {
		d.chosen = raft.None // The operator's transfer has ended, so a later one to that node is not the operator's.
	}
	for i := range messages {
		if m := &messages[i]; m.Type == raft.MsgTransfer && !m.Reject && m.To != d.chosen {
			m.Commit = automaticTransfer
		}
	}
}

// noteTransfer records an operator's transfer to this replica, after the core has handled its message. Owner.
func (d *driver) noteTransfer(m *raft.Message) {
	if m.Reject || m.Commit == automaticTransfer {
		return
	}
	// A transfer that was declined or has arrived late starts no election, and so must not decide about any term.
	if status := d.core.Status(); status.Role == raft.Candidate && status.State.Term == m.Term+1 {
		d.r.noteAppointment(status.State.Term)
	}
}

// noteAppointment records that an operator has chosen this replica to lead in a term. Any goroutine.
func (r *replica) noteAppointment(term Term) {
	r.life.leader.appointed.Store(uint64(term))
	if c := r.node.catalog; c.policy.active.Load() {
		c.loop.notify()
	}
}

// spreadLeaders starts the transfers that are due. It asks for no turn while this node leads only what it should.
func (c *catalogLoop) spreadLeaders(s *catalog.State) {
	if !s.Automatic() {
		return
	}
	p := &c.policy.plan
	regrouped := false
	if p.state != s {
		regrouped = p.state != nil && !s.SameNodesAndGroups(p.state)
		p.state = s
		p.leaders = s.Leaders()
	}
	var due []*replica
	for _, r := range c.node.replicas() {
		c.followPlan(r, regrouped)
		if c.isTransferDue(r, s) {
			due = append(due, r)
		}
	}
	if len(due) > 0 && c.reached(p.roundAt) {
		c.runTransferRound(due)
	}
}

// followPlan notes the planned leader, and whether an operator overrules it. regrouped says that nodes or groups have
// come or gone.
func (c *catalogLoop) followPlan(r *replica, regrouped bool) {
	p := &c.policy.plan
	x := &r.life.leader
	if id := p.leaders[r.opts.ID]; id != x.id {
		x.id = id
		x.dueAt = 0
	}
	if regrouped && x.attempts > 0 {
		x.attempts = 0
		x.dueAt = 0
	}
	if regrouped {
		x.overruledIn = 0
	}
	if term := Term(x.appointed.Swap(0)); term != 0 {
		x.overruledIn = term
	}
}

// isTransferDue reports whether a replica has led for long enough in the place of the planned leader.
func (c *catalogLoop) isTransferDue(r *replica, s *catalog.State) bool {
	x := &r.life.leader
	role := r.roles.load()
	misplaced := role.Ready && x.id != raft.None && x.id != c.node.ID()
	if !misplaced || x.overruledIn == role.Term {
		x.dueAt = 0
		return false
	}
	if x.dueAt == 0 || x.term != role.Term {
		x.term = role.Term
		x.target = 0
		doublings := min(max(x.attempts-1, 0), maxSpreadDoublings) // One return, as after a drain, is normal.
		x.dueAt = c.after(spreadAfterTimeouts * c.node.opts.ElectionTimeout << doublings)
	}
	if g := s.Placed(r.opts.ID); g != nil && len(g.Goals) > 0 {
		return false // Another leader would begin the copy of a moving replica anew.
	}
	return c.reached(x.dueAt)
}

// runTransferRound starts the transfers that the last round has chosen, and chooses the next ones.
func (c *catalogLoop) runTransferRound(due []*replica) {
	n := c.node
	p := &c.policy.plan
	room := min(1+len(p.leaders)/groupsPerTransfer, maxRoundTransfers)
	for _, r := range due {
		switch x := &r.life.leader; {
		case x.target != 0:
			to, term, target := x.id, x.term, x.target
			r.runOnOwner(func(d *driver) { d.transferIfCaughtUp(to, term, target) })
			x.attempts++
			x.dueAt = 0
		case room > 0:
			x.target = Index(r.progress.commit.load())
			room--
		}
	}
	p.roundAt = c.after(n.opts.ElectionTimeout/2 + n.longestRoundTrip())
	c.wakeBy(p.roundAt)
}

// transferIfCaughtUp starts a transfer only if it will be quick, because writes wait until it ends. Owner.
func (d *driver) transferIfCaughtUp(to NodeID, term Term, target Index) {
	if d.r.failed() || !d.r.node.catalog.reaches(to) {
		return
	}
	status := d.core.Status()
	if _, settled := d.r.settledMembers(); !settled || status.State.Term != term || status.Transfer != raft.None {
		return
	}
	caughtUp := slices.ContainsFunc(status.Peers, func(p raft.PeerStatus) bool {
		return p.ID == to && !p.Full && p.Match >= target
	})
	if caughtUp && d.core.Transfer(to) == nil {
		d.r.log.Info("transferring leadership to spread the leaders", "to", to)
	}
}
