package controller

import (
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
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
	leaders map[raft.GroupID]raft.NodeID
	// roundAt is the tick from which the next round of transfers may begin.
	roundAt uint64
}

// plannedLeader is a replica's part of the leaderPlan.
type plannedLeader struct {
	// overruledIn is the term in which an operator's choice overrules the plan, or 0.
	overruledIn raft.Term
	// id is the planned leader, or None. attempts counts the transfers since nodes or groups came or went, so that
	// a node which keeps losing its groups waits longer for them.
	id       raft.NodeID
	attempts int
	// term is that of this replica's leadership, and dueAt the tick of the next attempt in it, or 0.
	term  raft.Term
	dueAt uint64
	// target is the commit index of an earlier round, which the planned leader must have reached, or 0.
	target raft.Index
}

// spreadLeaders starts the transfers that are due. It asks for no turn while this node leads only what it should.
func (c *Loop) spreadLeaders(s *catalog.State) {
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
	var due []*replica.Replica
	for _, r := range c.node.Replicas() {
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
func (c *Loop) followPlan(r *replica.Replica, regrouped bool) {
	p := &c.policy.plan
	x := &c.of(r).leader
	if id := p.leaders[r.ID()]; id != x.id {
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
	if term := r.TakeAppointment(); term != 0 {
		x.overruledIn = term
	}
}

// isTransferDue reports whether a replica has led for long enough in the place of the planned leader.
func (c *Loop) isTransferDue(r *replica.Replica, s *catalog.State) bool {
	x := &c.of(r).leader
	role := r.Role()
	misplaced := role.Ready && x.id != raft.None && x.id != c.node.ID()
	if !misplaced || x.overruledIn == role.Term {
		x.dueAt = 0
		return false
	}
	if r.IsVolunteer() { // Balance is not worth restarting the function of WhileLeading.
		x.dueAt = 0
		return false
	}
	if x.dueAt == 0 || x.term != role.Term {
		x.term = role.Term
		x.target = 0
		doublings := min(max(x.attempts-1, 0), maxSpreadDoublings) // One return, as after a drain, is normal.
		x.dueAt = c.after(spreadAfterTimeouts * c.node.Opts.ElectionTimeout << doublings)
	}
	if g := s.Placed(r.ID()); g != nil && len(g.Goals) > 0 {
		return false // Another leader would begin the copy of a moving replica anew.
	}
	return c.reached(x.dueAt)
}

// runTransferRound starts the transfers that the last round has chosen, and chooses the next ones.
func (c *Loop) runTransferRound(due []*replica.Replica) {
	n := c.node
	p := &c.policy.plan
	room := min(1+len(p.leaders)/groupsPerTransfer, maxRoundTransfers)
	for _, r := range due {
		switch x := &c.of(r).leader; {
		case x.target != 0:
			r.TransferIfCaughtUp(x.id, x.term, x.target)
			x.attempts++
			x.dueAt = 0
		case room > 0:
			x.target = r.Committed()
			room--
		}
	}
	p.roundAt = c.after(n.Opts.ElectionTimeout/2 + n.Links.LongestRoundTrip())
	c.wakeBy(p.roundAt)
}
