package clusters

import (
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/node"
)

// This file has the failures that last long enough for the cluster to react.

const (
	absentAfter    = 10 * electionTimeout
	forgottenAfter = 600 * electionTimeout
	// replacedWithin bounds the time for which a silent voter keeps its vote while there is a spare.
	replacedWithin = 30 * time.Second
)

// isolation separates hosts from all others, including those that start later.
type isolation struct {
	d     *deployment
	hosts []*host
	// pauses: the hosts' processes stand still, and their frames wait. Otherwise the frames are lost.
	pauses bool
	pairs  [][2]node.NodeID
}

// isolate pauses the hosts or cuts them off, and returns the function that ends that.
func (d *deployment) isolate(hosts []*host, pauses bool) (end func()) {
	x := &isolation{d: d, hosts: hosts, pauses: pauses}
	d.isolations = append(d.isolations, x)
	for _, h := range d.hosts {
		x.extend(h)
	}
	for _, h := range hosts {
		h.paused = pauses && h.up()
	}
	return x.end
}

// extend separates another host from the isolated ones.
func (x *isolation) extend(other *host) {
	begin := x.d.network.Cut
	if x.pauses {
		begin = x.d.network.Hold
	} else if slices.Contains(x.hosts, other) {
		return
	}
	for _, h := range x.hosts {
		if h.endpoint != other.endpoint {
			x.pairs = append(x.pairs, [2]node.NodeID{h.endpoint, other.endpoint})
			begin(h.endpoint, other.endpoint)
			begin(other.endpoint, h.endpoint)
		}
	}
}

func (x *isolation) end() {
	network := x.d.network
	x.d.isolations = filter(x.d.isolations, func(other *isolation) bool { return other != x })
	for _, h := range x.hosts {
		h.paused = false
	}
	release := func() {
		for _, p := range x.pairs {
			network.Release(p[0], p[1])
			network.Release(p[1], p[0])
		}
	}
	if x.pauses {
		// A process that continues may run its timers before it reads what has arrived.
		x.d.resumed = append(x.d.resumed, release)
		return
	}
	for _, p := range x.pairs {
		network.Heal(p[0], p[1])
		network.Heal(p[1], p[0])
		network.Break(p[0], p[1]) // A connection that has lost data does not continue.
	}
}

// beginLongFault begins a random fault that may make a node absent.
func (d *deployment) beginLongFault(h *host) {
	f := fault{until: d.now + d.upTo(2*absentAfter), end: func() {}}
	situation := pick(d.random, []string{longOutage, longPause, longPartition})
	if situation == longOutage {
		h.stop(true)
		h.startAt = f.until
	} else {
		f.end = d.isolate([]*host{h}, situation == longPause)
	}
	d.tracef("%v: %s until %v", h, situation, f.until.Round(moment))
	d.reached[situation]++
	d.faults = append(d.faults, f)
}

// mayLose reports whether every group has a majority without the hosts.
func (d *deployment) mayLose(hosts ...*host) bool {
	return !slices.ContainsFunc(d.groupIDs(), func(id node.GroupID) bool {
		return d.tolerance(d.committed[id].Configuration, hosts...) < 0
	})
}

// silence makes the hosts fail, and requires that spares take their votes in time.
func (d *deployment) silence(hosts []*host) bool {
	if len(hosts) == 0 || !d.mayLose(hosts...) {
		return false
	}
	d.incident = true
	for _, h := range hosts {
		h.disturbed = true
	}
	var end func()
	if d.oneIn(2) {
		d.kill(hosts...)
	} else {
		end = d.isolate(hosts, d.oneIn(2))
	}
	d.tracef("%v are silent", hosts)
	due := d.now + replacedWithin
	for err := d.votesHaveLeft(hosts); err != nil; err = d.votesHaveLeft(hosts) {
		if d.now > due {
			violate("a silent voter is not replaced within %v: %w", replacedWithin, err)
		}
		d.advance()
	}
	switch {
	case end != nil:
		end()
	case d.oneIn(3):
		for _, h := range hosts {
			d.resume(h)
		}
	default:
		d.discard(hosts...)
		d.scaleTo(d.needed())
	}
	return d.settle()
}

func (d *deployment) silenceVoter() bool {
	d.scaleTo(d.needed() + 1)
	d.settle()
	h := pick(d.random, filter(d.replicas(), func(h *host) bool { return d.votesIn(catalog.GroupID, h) }))
	return d.silence([]*host{h})
}

func (d *deployment) loseZone() bool {
	if d.plan.Service.Zones == 0 {
		return false
	}
	zone := pick(d.random, d.replicas()).settings.Zone
	inZone := func(h *host) bool { return h.settings.Zone == zone }
	for len(d.eligible())-len(filter(d.eligible(), inZone)) < d.needed() {
		d.add(1)
	}
	d.settle()
	return d.silence(filter(d.replicas(), inZone))
}

// freezeLeader pauses the catalog's leader or cuts it off, or pauses all nodes. The leader then finds the
// others silent, which must not make them absent.
func (d *deployment) freezeLeader() bool {
	d.scaleTo(d.needed() + 1)
	d.settle()
	leader := d.catalogLeader()
	frozen := []*host{leader}
	pauses := d.oneIn(2) || d.voters == 1 // A sole voter can't tell whether it is cut off, or the spares are.
	switch {
	case pauses && d.oneIn(2):
		frozen = d.replicas()
	case d.voters > 1:
		leader.disturbed = true
	}
	d.incident = true
	d.tracef("%v are frozen; paused: %t", frozen, pauses)
	end := d.isolate(frozen, pauses)
	d.sleep(absentAfter + d.upTo(absentAfter/2))
	end()
	d.sleep(2 * electionTimeout)
	return d.settle()
}

// forget waits until the cluster has forgotten the departed nodes.
func (d *deployment) forget() bool {
	d.settle()
	if d.departedAreForgotten() == nil {
		return false
	}
	d.writesPaused = true
	d.calm = true
	for due := d.now + forgottenAfter; d.now < due && d.departedAreForgotten() != nil; {
		d.sleep(absentAfter)
	}
	d.writesPaused = false
	d.await("a departed node is not forgotten", d.departedAreForgotten)
	return d.settle()
}

func (d *deployment) departedAreForgotten() error {
	for _, h := range d.departed {
		if x := d.state.Node(h.id); x != nil && x.Role != catalog.Removed {
			return fmt.Errorf("the catalog has %+v", *x)
		}
	}
	return nil
}

// returnDeparted starts a departed node with its disk, a forgotten one if there is any.
func (d *deployment) returnDeparted() bool {
	candidates := filter(d.departed, func(h *host) bool { return !h.expelled })
	forgotten := filter(candidates, func(h *host) bool { return !d.state.Node(h.id).Stays() })
	if len(forgotten) > 0 {
		candidates = forgotten
		d.reached[forgottenReturns]++
	}
	h := pick(d.random, candidates)
	if h != nil {
		d.bringBack(h)
		d.awaitReady(h)
	}
	return h != nil
}
