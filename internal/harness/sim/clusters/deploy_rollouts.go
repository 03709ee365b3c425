package clusters

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node"
)

// This file has the steps of the deployer and the autoscaler. They wait for nothing but readiness and exits.

const (
	maxReplicas = 8
	// churnCount is more than the absent nodes that may wait to be forgotten.
	churnCount = maxWaiting + 3
	// placedReplicas is the number of replicas of a placed group.
	placedReplicas = 3
)

func (d *deployment) hasPlaced() bool {
	return slices.ContainsFunc(d.main.liveGroups(), func(g *group) bool { return g.replicas > 0 })
}

// needed is the number of eligible replicas that the autoscaler keeps.
func (d *deployment) needed() int {
	if d.hasPlaced() {
		return max(d.most, placedReplicas)
	}
	return d.most
}

// scaleTo adds replicas until so many are eligible, and waits until they are ready.
func (d *deployment) scaleTo(count int) {
	d.awaitReady(d.add(max(0, count-len(d.eligible())))...)
}

// inTurn returns the replicas in the order of a rollout.
func (d *deployment) inTurn() []*host {
	hosts := d.replicas()
	if d.oneIn(2) {
		d.random.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
	}
	return hosts
}

// retire stops hosts for good.
func (d *deployment) retire(hosts ...*host) {
	d.stop(hosts...)
	d.discard(hosts...)
	// A fault can prevent a handover. Readiness covers only the loss of one voter out of three or more.
	switch {
	case !d.clean && len(hosts) > 1:
		d.rescueUnless(d.votesHaveMoved)
	case !d.clean && d.fewest < 3:
		d.rescueUnless(d.groupsHaveLeaders)
	}
}

// rescueUnless waits until pending returns nil. If a group has lost its majority instead, the operator starts
// the departed voters again.
func (d *deployment) rescueUnless(pending func() error) {
	giveUpAt := d.now + 3*absentAfter
	d.await("the cluster does not recover from a stop", func() error {
		if d.now > giveUpAt && d.calm {
			for _, h := range d.missedVoters() {
				d.reached[votersBroughtBack]++
				d.bringBack(h)
			}
		}
		return pending()
	})
	d.awaitReady(d.replicas()...)
}

// missedVoters returns the departed voters of the groups that have no majority without them.
func (d *deployment) missedVoters() []*host {
	return filter(d.departed, func(x *host) bool {
		// If all voters of a placed group have departed, no running replica knows them.
		lacksMajority := func(id node.GroupID) bool {
			return d.votesIn(id, x) && d.leading(id) == nil && d.tolerance(d.committed[id].Configuration) < 0
		}
		return slices.ContainsFunc(d.groupIDs(), lacksMajority) || slices.ContainsFunc(filter(d.replicas(), (*host).up), func(h *host) bool {
			return slices.ContainsFunc(h.allReplicas(), func(r *replica.Group) bool {
				c := r.Members().Configuration
				return r.Role().Leader == "" && c.IsVoter(x.id) && d.tolerance(c) < 0
			})
		})
	})
}

// replaceInTurn replaces the hosts. It starts each new one before or after it ends an old one.
func (d *deployment) replaceInTurn(hosts []*host, startsFirst bool, end func(...*host)) {
	for _, old := range hosts {
		if !startsFirst {
			end(old)
		}
		began := d.now
		added := d.add(1)
		d.awaitReady(added...)
		d.checkNextMayStop(added[0], began)
		if startsFirst {
			end(old)
		}
	}
}

func (d *deployment) startFirst() bool {
	d.replaceInTurn(d.inTurn(), true, d.retire)
	return true
}

func (d *deployment) stopFirst() bool {
	d.scaleTo(2)
	d.replaceInTurn(d.inTurn(), false, d.retire)
	return true
}

// killFirst is a rollout of a program that does not handle the signal to stop.
func (d *deployment) killFirst() bool {
	if d.fewest < 3 {
		return false
	}
	d.replaceInTurn(d.inTurn()[:3], false, func(hosts ...*host) {
		d.kill(hosts...)
		d.discard(hosts...)
	})
	return true
}

func (d *deployment) churn() bool {
	for range churnCount {
		d.replaceInTurn(d.eligible()[:1], true, d.retire)
	}
	return true
}

// restartInTurn restarts each replica with its disk: at its address, at a new one, or at that of its predecessor.
func (d *deployment) restartInTurn() bool {
	d.scaleTo(2)
	moves := d.voters > 0 && !d.oneIn(3)
	swaps := d.oneIn(2)
	var vacated node.NodeID
	for _, h := range d.inTurn() {
		d.stop(h)
		if moves {
			next := vacated
			if !swaps || next == "" {
				next = d.freeAddress()
			}
			vacated = h.endpoint
			d.moveTo(h, next)
			d.reached[addressChanged]++
		}
		d.resume(h)
		d.awaitReady(h)
	}
	return true
}

// restartAll stops all replicas at once. They restart at their addresses, at new ones, or at each other's.
func (d *deployment) restartAll() bool {
	hosts := d.inTurn()
	d.stop(hosts...)
	switch d.random.IntN(3) {
	case 0:
		for _, h := range hosts {
			d.moveTo(h, d.freeAddress())
		}
	case 1:
		first := hosts[0].endpoint
		for i, h := range hosts[1:] {
			d.moveTo(hosts[i], h.endpoint)
		}
		d.moveTo(hosts[len(hosts)-1], first)
		d.reached[addressesSwapped]++
	}
	for _, h := range hosts {
		d.resume(h)
	}
	d.awaitReady(hosts...)
	return true
}

func (d *deployment) scaleUp() bool {
	count := min(1+d.random.IntN(4), maxReplicas-len(d.replicas()))
	d.awaitReady(d.add(max(0, count))...)
	return count > 0
}

func (d *deployment) scaleDown() bool {
	surplus := len(d.eligible()) - d.needed()
	if surplus <= 0 {
		return false
	}
	if d.oneIn(3) {
		surplus = 1 + d.random.IntN(surplus)
	}
	d.retire(filter(d.inTurn(), func(h *host) bool { return h.fixed != learner })[:surplus]...)
	return true
}

// stopVoters is the worst case of scaling down.
func (d *deployment) stopVoters() bool {
	d.scaleTo(d.most + d.needed())
	voters := filter(d.eligible(), func(h *host) bool { return d.votesIn(d.main.groups[0].ID, h) })
	d.retire(voters[:min(len(voters), d.most)]...)
	return true
}

func (d *deployment) blueGreen() bool {
	blue := d.replicas()
	d.awaitReady(d.add(d.needed())...)
	d.retire(blue...)
	return true
}

// changeVoters rolls out another value. The autoscaler may then still start a replica with the old one.
func (d *deployment) changeVoters() bool {
	old := d.voters
	next := 3
	if old == 3 {
		next = pick(d.random, []int{1, 5})
	}
	d.scaleTo(next)
	d.voters = next
	d.fewest = min(d.fewest, next)
	d.most = max(d.most, next)
	if d.oneIn(2) {
		d.restartInTurn()
	} else {
		d.startFirst()
	}
	d.updateStragglers()
	d.settle()
	if d.oneIn(2) {
		late := d.add(1)
		late[0].settings.Voters = old
		d.awaitReady(late...)
		d.sleep(2 * electionTimeout)
		d.retire(late...)
		d.updateStragglers()
	}
	return true
}

// updateStragglers restarts the replicas that have outdated options.
func (d *deployment) updateStragglers() {
	for _, h := range filter(d.replicas(), func(h *host) bool { return h.settings.Voters != d.voters }) {
		d.stop(h)
		d.resume(h)
		d.awaitReady(h)
	}
}

// adopt gives a manual cluster the service's options by a rolling restart.
func (d *deployment) adopt() bool {
	d.voters = d.plan.Service.Voters
	d.updateStragglers()
	return true
}

// place creates a group with a fixed number of replicas.
func (d *deployment) place() bool {
	d.scaleTo(placedReplicas + d.random.IntN(2))
	d.settle()
	d.createWithOneOf([]int{placedReplicas})
	return d.settle()
}
