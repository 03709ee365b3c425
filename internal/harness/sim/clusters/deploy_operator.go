package clusters

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file has the rare membership commands in a service. They win over the cluster's own choice.

// chooseForOperator returns a replica with no fixed role, of which the service has one more than it needs.
// It is not the only voter.
func (d *deployment) chooseForOperator() *host {
	d.scaleTo(d.needed() + 1)
	d.settle()
	return pick(d.random, filter(d.replicas(), func(h *host) bool {
		return h.fixed == outside && (d.voters > 1 || !d.votesIn(catalog.GroupID, h))
	}))
}

func (d *deployment) fix(h *host, r role, change raft.MemberChange) bool {
	h.fixed = r
	h.fixing = true
	d.changeCluster(change)
	return d.settle()
}

func (d *deployment) fixVoter() bool {
	h := d.chooseForOperator()
	if h == nil || slices.ContainsFunc(d.replicas(), func(x *host) bool { return x.fixed == voter }) {
		return false
	}
	return d.fix(h, voter, raft.MemberChange{Kind: raft.PromoteMember, ID: h.id})
}

func (d *deployment) fixLearner() bool {
	h := d.chooseForOperator()
	if h == nil {
		return false
	}
	d.taken++
	return d.fix(h, learner, raft.MemberChange{Kind: raft.DemoteMember, ID: h.id})
}

// expel removes a node that runs or has stopped. It then restarts with its disk, and must stay outside.
func (d *deployment) expel() bool {
	h := d.chooseForOperator()
	if h == nil {
		return false
	}
	if d.oneIn(2) && d.voters > 1 {
		d.stop(h)
	}
	h.role = outside
	h.expelled = true
	h.fixing = true
	h.disturbed = true
	d.taken++
	d.changeCluster(raft.MemberChange{Kind: raft.RemoveMember, ID: h.id})
	d.settle()
	h.stop(false)
	d.moveTo(h, d.freeAddress())
	d.resume(h)
	d.sleep(6 * electionTimeout)
	h.switchOff()
	d.discard(h)
	return true
}
