package clusters

import (
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/replica"
)

// availableWithin bounds a write on a ready replica while nothing fails. An election would take longer.
const availableWithin = electionTimeout + 2*tick

// clientRequest is a client's write on a replica, which is repeated until it succeeds.
type clientRequest struct {
	group *group
	began time.Duration
	// bounded: nothing has failed since before it began.
	bounded bool
	// pending is set while an attempt is under way. err is the outcome of the last one.
	pending bool
	err     error
}

// serve sometimes begins a request on a ready replica, and follows it.
func (d *deployment) serve(h *host) {
	x := h.request
	if (x != nil && !x.pending && x.err == nil) || !h.serves() {
		x = nil
	}
	if x == nil && h.serves() && !d.writesPaused && d.oneIn(2*len(d.hosts)) {
		x = &clientRequest{group: pick(d.random, d.main.groups), began: d.now, bounded: true}
	}
	if x != nil && !h.takesWrites(x.group) {
		x = nil
	}
	h.request = x
	if x == nil {
		return
	}
	x.bounded = x.bounded && d.clean && !d.incident
	if x.bounded && d.now > x.began+availableWithin {
		violate("unavailable: a write to group %q on the ready %v takes over %v without a fault: %v",
			x.group.Name, h, availableWithin, x.err)
	}
	if !x.pending {
		x.err = h.write(h.replica(x.group), replica.AppendOptions{Async: true, Forward: true}, x)
		x.pending = x.err == nil
	}
}

// takesWrites reports whether a group has started, and clients send its writes to this host.
func (h *host) takesWrites(g *group) bool {
	r := h.replica(g)
	switch {
	case r == nil, g.dropping, g.last == 0:
		return false
	case g.replicas > 0:
		return r.Members().Configuration.IsVoter(h.id) && h.world.deployment.votesIn(g.ID, h)
	}
	return g == h.cluster.groups[0] || r.Starting() == nil
}
