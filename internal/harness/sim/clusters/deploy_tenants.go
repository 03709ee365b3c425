package clusters

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ledgerkv/ledgerkv/node"
)

// This file has the steps and checks of a service with a group for each tenant.

const (
	tenantCount = 6
	// Leaders must stop moving within spreadWithin, which is two minutes with the default timers. They have stopped
	// if none has moved for restFor, which is longer than a leader waits before its first two transfers.
	spreadWithin = 240 * electionTimeout
	restFor      = 45 * electionTimeout
)

// addTenants creates groups, most of them placed.
func (d *deployment) addTenants() bool {
	d.scaleTo(placedReplicas + 1 + d.random.IntN(3))
	d.settle()
	for range tenantCount {
		d.createWithOneOf([]int{0, placedReplicas, placedReplicas, placedReplicas})
	}
	return d.settle()
}

// scaleDownInTurn stops each surplus replica as soon as the last one has exited.
func (d *deployment) scaleDownInTurn() bool {
	d.scaleTo(d.needed() + 2)
	for len(d.eligible()) > d.needed() {
		d.retire(pick(d.random, d.eligible()))
	}
	return true
}

// checkPlacedMajorities requires that a clean stop leaves each placed group a majority.
func (d *deployment) checkPlacedMajorities(h *host) {
	stopped := filter(d.hosts, func(x *host) bool { return x == h || !x.up() || x.closeBy != 0 })
	for _, g := range d.main.liveGroups() {
		if g.replicas == 0 || !d.votesIn(g.ID, h) {
			continue
		}
		d.reached[replicaWaits]++
		if c := d.committed[g.ID].Configuration; d.tolerance(c, stopped...) < 0 {
			violate("the clean stop of %v costs group %q its majority: %v", h, g.Name, c)
		}
	}
}

// mayAwaitRestart reports whether placed replicas may stay on a node that has left.
func (d *deployment) mayAwaitRestart() bool {
	remembered := filter(d.departed, func(h *host) bool { return d.state.Node(h.id).Stays() })
	return d.plan.Service.InPlace && len(remembered) == 1
}

// spreadLeaders requires that the leaders become about even, and stop moving.
func (d *deployment) spreadLeaders() bool {
	d.settle()
	due := d.now + spreadWithin
	terms := d.terms()
	for movedAt := d.now; d.now < movedAt+restFor || d.unevenLeaders() != nil; d.sleep(electionTimeout) {
		if next := d.terms(); !maps.Equal(terms, next) {
			d.reached[leaderMoved]++
			terms = next
			movedAt = d.now
		}
		if movedAt > due {
			violate("the leaders keep moving: the terms are %v", terms)
		}
		if err := d.unevenLeaders(); err != nil && d.now > due {
			violate("the leaders do not spread: %w", err)
		}
	}
	return true
}

// chooseLeader requires that an operator's transfer against the plan stands.
func (d *deployment) chooseLeader() bool {
	id, planned := d.pickPlanned()
	others := filter(d.replicas(), func(h *host) bool { return h.id != planned && d.votesIn(id, h) })
	if len(others) == 0 || d.leaderOf(id) != planned {
		return false
	}
	to := pick(d.random, others)
	if err := d.leading(id).StartTransfer(to.id); err != nil {
		violate("the transfer of group %d to %v is refused: %w", id, to, err)
	}
	d.sleep(2 * electionTimeout)
	if d.leaderOf(id) != to.id {
		return false
	}
	d.sleep(2 * restFor)
	if leader := d.leaderOf(id); leader != to.id {
		violate("an operator has given group %d to %v, but %q leads it", id, to, leader)
	}
	return true
}

// stallLeader requires that a planned leader gets its group back after it has handed it over by itself.
func (d *deployment) stallLeader() bool {
	id, planned := d.pickPlanned()
	stalled := filter(d.replicas(), func(h *host) bool { return h.id == planned })
	if len(stalled) == 0 || d.leaderOf(id) != planned {
		return false
	}
	stalled[0].node.DeclineLeadership(true)
	d.sleep(d.upTo(electionTimeout))
	stalled[0].node.DeclineLeadership(false)
	d.sleep(2 * electionTimeout)
	if d.leaderOf(id) == planned {
		return false
	}
	for due := d.now + spreadWithin; d.leaderOf(id) != planned; d.sleep(electionTimeout) {
		if d.now > due {
			violate("%v does not get group %d back after a stall; %q leads it", stalled[0], id, d.leaderOf(id))
		}
	}
	return true
}

// pickPlanned returns a random group with its planned leader, or zeros if no leader is planned.
func (d *deployment) pickPlanned() (node.GroupID, node.NodeID) {
	plan := d.state.Leaders()
	if len(plan) == 0 {
		return 0, ""
	}
	id := pick(d.random, slices.Sorted(maps.Keys(plan)))
	return id, plan[id]
}

// leaderOf returns the leader of a group, or "".
func (d *deployment) leaderOf(id node.GroupID) node.NodeID {
	if r := d.leading(id); r != nil {
		return r.Role().Leader
	}
	return ""
}

// terms returns the term of each group that has a leader.
func (d *deployment) terms() map[node.GroupID]node.Term {
	terms := map[node.GroupID]node.Term{}
	for _, id := range d.groupIDs() {
		if r := d.leading(id); r != nil {
			terms[id] = r.Role().Term
		}
	}
	return terms
}

// unevenLeaders returns an error if the leader of a created group leads over two more than one of its voters.
func (d *deployment) unevenLeaders() error {
	led := map[node.NodeID][]node.GroupID{}
	for _, g := range d.main.liveGroups() {
		if r := d.leading(g.ID); r != nil && !g.declared {
			led[r.Role().Leader] = append(led[r.Role().Leader], g.ID)
		}
	}
	for _, from := range d.replicas() {
		for _, to := range d.replicas() {
			votes := func(id node.GroupID) bool { return d.votesIn(id, to) }
			if len(led[from.id]) > len(led[to.id])+2 && slices.ContainsFunc(led[from.id], votes) {
				return fmt.Errorf("%v could relieve %v: %v", to, from, led)
			}
		}
	}
	return nil
}
