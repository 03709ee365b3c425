package clusters

import (
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node"
)

// This file starts and stops the replicas of a service, as a container platform and package kv do.

const (
	// leaveBound is how long package kv waits for a node to hand over its votes, unless a group depends on the node:
	// 5 s with the default timers.
	leaveBound = 10 * electionTimeout
	// handOverBound is how long it then waits for other nodes to lead.
	handOverBound = 3 * tick
)

// deployed is what a deployment knows about a host.
type deployed struct {
	// fixed is the role that an operator has asked for, and fixing is set until the cluster has converged to it.
	fixed  role
	fixing bool
	// expelled: an operator has asked for its removal.
	expelled bool
	// disturbed: it has stopped or failed since the cluster last converged.
	disturbed bool
}

// lifecycle is the progress of a process of a service.
type lifecycle struct {
	// ready is set once its readiness probe has succeeded.
	ready bool
	// stopAt is when it gets the signal to stop, or 0. leaveBy and closeBy end the two waits that follow.
	stopAt, leaveBy, closeBy time.Duration
	request                  *clientRequest
}

func (d *deployment) replicas() []*host { return d.main.members() }

// eligible returns the replicas that may vote.
func (d *deployment) eligible() []*host {
	return filter(d.replicas(), func(h *host) bool { return h.fixed != learner })
}

// serves reports whether the load balancer sends requests to a host.
func (h *host) serves() bool { return h.ready && h.leaveBy == 0 && h.role != outside }

// add starts new replicas with empty disks.
func (d *deployment) add(count int) (added []*host) {
	for range count {
		h := d.newHost(d.main, d.newName(), voter)
		d.moveTo(h, d.freeAddress())
		if d.plan.Service.Unnamed {
			h.settings.ID = ""
		}
		if d.plan.Service.Witness {
			h.settings.ClusterID = d.main.id
		}
		d.configure(h)
		added = append(added, h)
	}
	return added
}

// configure gives a host the service's current options.
func (d *deployment) configure(h *host) {
	h.settings.Voters = d.voters
	h.settings.RestartsInPlace = d.plan.Service.InPlace
	h.settings.Seeds = []string{serviceName}
	h.settings.BootstrapWait = time.Millisecond
	if h.settings.Zone == "" && d.plan.Service.Zones > 0 {
		h.settings.Zone = d.chooseZone()
	}
}

// chooseZone mostly returns the zone with the fewest replicas.
func (d *deployment) chooseZone() string {
	var zones []string
	for _, i := range d.random.Perm(d.plan.Service.Zones) {
		zones = append(zones, fmt.Sprintf("zone%d", i))
	}
	if d.oneIn(3) {
		return zones[0]
	}
	count := countZones(d.replicas())
	return slices.MinFunc(zones, func(a, b string) int { return count[a] - count[b] })
}

func countZones(hosts []*host) map[string]int {
	count := map[string]int{}
	for _, h := range hosts {
		count[h.settings.Zone]++
	}
	return count
}

// freeAddress returns a new endpoint, or sometimes one that another node has had.
func (d *deployment) freeAddress() node.NodeID {
	if d.addresses > 0 && d.oneIn(3) {
		old := node.NodeID(fmt.Sprintf("a%d", 1+d.random.IntN(d.addresses)))
		if !slices.ContainsFunc(d.hosts, func(h *host) bool { return h.endpoint == old }) {
			d.reached[addressReused]++
			return old
		}
	}
	d.addresses++
	return node.NodeID(fmt.Sprintf("a%d", d.addresses))
}

// moveTo gives a stopped host an address.
func (d *deployment) moveTo(h *host, endpoint node.NodeID) {
	h.endpoint = endpoint
	// A node that has Peers announces the address that it finds there.
	h.settings.Peers = slices.Clone(h.settings.Peers)
	for i, p := range h.settings.Peers {
		if p.ID == h.settings.ID {
			h.settings.Peers[i].Address = h.address()
		}
	}
	h.settings.Logger = d.logger.With("node", h.id, "at", endpoint)
	for _, x := range d.isolations {
		x.extend(h)
	}
}

// resume starts a stopped host again, with the service's current options.
func (d *deployment) resume(h *host) {
	d.configure(h)
	h.off = false
}

// awaitReady waits until the readiness probes of the hosts succeed.
func (d *deployment) awaitReady(hosts ...*host) {
	d.await("a replica does not become ready", func() error {
		for _, h := range hosts {
			if !h.ready {
				return fmt.Errorf("%v: %w", h, h.probe())
			}
		}
		return nil
	})
}

// probe returns why a host is not ready.
func (h *host) probe() error {
	if !h.up() || h.paused {
		return errNoAnswer
	}
	if err := h.node.Joining(); err != nil {
		return err
	}
	r := h.replica(h.cluster.groups[0])
	return need(r != nil && r.Role().Leader != "", "it knows no leader")
}

// stop sends the hosts the signal to stop, and waits until they have exited.
func (d *deployment) stop(hosts ...*host) {
	d.signal(hosts...)
	d.await("a replica does not exit", func() error {
		return need(!slices.ContainsFunc(hosts, (*host).up), "one of %v runs", hosts)
	})
}

// signal tells the hosts to stop, at about the same time.
func (d *deployment) signal(hosts ...*host) {
	d.tracef("the deployer stops %v", hosts)
	spread := pick(d.random, []time.Duration{1, 1, 3 * tick})
	for _, h := range hosts {
		h.off = true
		h.disturbed = true
		if h.up() {
			h.stopAt = d.now + d.upTo(spread)
		}
	}
}

// kill ends the hosts without a warning.
func (d *deployment) kill(hosts ...*host) {
	d.incident = true
	for _, h := range hosts {
		h.disturbed = true
		h.switchOff()
	}
}

// supervise probes a running host, and takes it through the steps of a clean stop.
func (d *deployment) supervise(h *host) {
	if !h.ready && h.leaveBy == 0 && h.probe() == nil {
		d.tracef("%v is ready", h)
		h.ready = true
	}
	if h.stopAt == 0 || d.now < h.stopAt {
		return
	}
	if h.leaveBy == 0 {
		h.leaveBy = d.now + leaveBound
		h.node.Harness().StartLeave()
	}
	if h.closeBy == 0 {
		waiting := h.node.Harness().Leaving()
		if d.now >= h.leaveBy && awaitsCopies(waiting) && (d.copiesAreSlow || !d.clean || d.incident) {
			h.leaveBy += leaveBound // In any other case, checkHandOver reports the wait.
		}
		if waiting != nil && d.now < h.leaveBy {
			return
		}
		d.checkHandOver(h, waiting)
		h.closeBy = d.now + handOverBound
		h.node.DeclineLeadership(true)
	}
	leads := slices.ContainsFunc(h.allReplicas(), func(r *replica.Group) bool { return r.Role().Leader == h.id })
	if !leads || d.now >= h.closeBy {
		h.close()
	}
}

// allReplicas returns a running host's replicas, including that of the catalog.
func (h *host) allReplicas() []*replica.Group {
	all := h.node.Groups()
	if r := h.node.Harness().CatalogReplica(); r != nil {
		all = append(all, r)
	}
	return all
}

// discard takes stopped hosts out of the service.
func (d *deployment) discard(hosts ...*host) {
	others := func(h *host) bool { return !slices.Contains(hosts, h) }
	d.departed = append(d.departed, hosts...)
	d.hosts = filter(d.hosts, others)
	d.main.hosts = filter(d.main.hosts, others)
}

// bringBack starts a departed host with its disk.
func (d *deployment) bringBack(h *host) {
	d.tracef("%v returns", h)
	d.departed = filter(d.departed, func(x *host) bool { return x != h })
	if d.oneIn(2) || slices.ContainsFunc(d.hosts, func(x *host) bool { return x.endpoint == h.endpoint }) {
		h.endpoint = d.freeAddress()
	}
	d.hosts = append(d.hosts, h)
	d.main.hosts = append(d.main.hosts, h)
	d.moveTo(h, h.endpoint)
	h.disturbed = true
	d.resume(h)
}
