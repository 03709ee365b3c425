package clusters

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// settle waits until the cluster has the voters that its options and its operator ask for, and checks its data.
func (d *deployment) settle() bool {
	if d.voters == 0 {
		d.await("no convergence", d.main.divergence)
		return true
	}
	d.catchUpTo = map[node.GroupID]node.Index{}
	for _, g := range d.main.groups {
		d.catchUpTo[g.ID] = g.last
	}
	d.await("no convergence", d.divergence)
	for _, g := range d.main.liveGroups() {
		for _, h := range d.replicas() {
			if roleIn(d.committed[g.ID].Configuration, h.id) != outside {
				h.checkWrites(g)
			}
		}
	}
	for _, h := range d.hosts {
		h.fixing = false
		h.disturbed = h.role == outside
	}
	d.fewest = d.voters
	d.most = d.voters
	d.taken = 0
	d.incident = false
	d.tracef("converged")
	return true
}

// divergence returns a difference between the cluster and what it should be, or nil.
func (d *deployment) divergence() error {
	for _, h := range d.replicas() {
		if err := cmp.Or(h.probe(), need(h.ready, "it has not been probed")); err != nil {
			return fmt.Errorf("%v: %w", h, err)
		}
	}
	voters, err := d.recordedVoters()
	if err != nil {
		return fmt.Errorf("the catalog: %w", err)
	}
	if err := d.sharedDivergence(catalog.GroupID, voters); err != nil {
		return fmt.Errorf("the catalog's own group: %w", err)
	}
	for _, g := range d.main.groups {
		switch {
		case g.dropping:
			err = d.main.groupDivergence(g, d.replicas())
		case g.last == 0:
			err = errors.New("it takes no writes")
		case g.replicas > 0:
			err = d.placedDivergence(g)
		default:
			err = d.sharedDivergence(g.ID, voters)
		}
		if err != nil {
			return fmt.Errorf("group %q: %w", g.Name, err)
		}
	}
	return nil
}

// recordedVoters returns the catalog's voters, or what is wrong with its records.
func (d *deployment) recordedVoters() (voters []*host, err error) {
	if int(d.state.Target) != d.voters {
		return nil, fmt.Errorf("expected the target %d, found %d", d.voters, d.state.Target)
	}
	for _, h := range d.replicas() {
		x := d.state.Node(h.id)
		switch {
		case x == nil:
			return nil, fmt.Errorf("it lacks %v", h)
		case !x.Stays(), !x.Able, x.Leaving, x.Absent, !d.leadsTo(x.Address, h), x.Zone != h.settings.Zone,
			h.fixed != outside && (h.fixed == voter) != (x.Role == catalog.Voter):
			return nil, fmt.Errorf("%v is recorded as %s", h, describe(*x))
		case x.Role == catalog.Voter:
			voters = append(voters, h)
		}
	}
	waiting := 0
	for _, x := range d.state.Nodes {
		h := d.byDirectory[x.Directory]
		switch {
		case x.Role == catalog.Removed, slices.Contains(d.replicas(), h) && x.ID == h.id:
		case x.Role == catalog.Voter, h.expelled, !x.Absent && !x.Leaving:
			return nil, fmt.Errorf("the departed %v is recorded as %s", h, describe(x))
		default:
			waiting++
		}
	}
	if waiting > maxWaiting {
		return nil, fmt.Errorf("%d departed nodes wait to be forgotten", waiting)
	}
	if len(voters) != d.voters {
		return nil, fmt.Errorf("expected %d voters, found %v", d.voters, voters)
	}
	movable := filter(voters, func(h *host) bool { return h.fixed != voter })
	return voters, checkSpread(voters, movable, d.eligible())
}

// leadsTo reports whether a host's recorded address is right. Another node has to check a new address, so that of
// the only replica stays until a second one starts.
func (d *deployment) leadsTo(address string, h *host) bool {
	return address == h.address() || len(d.replicas()) == 1
}

// checkSpread returns an error if a candidate in the place of a movable holder would spread the holders
// more evenly over the zones.
func checkSpread(holders, movable, candidates []*host) error {
	count := countZones(holders)
	for _, from := range movable {
		for _, to := range candidates {
			if !slices.Contains(holders, to) && count[to.settings.Zone]+1 < count[from.settings.Zone] {
				return fmt.Errorf("the zones are uneven: %v, and %v is in %s", count, to, to.settings.Zone)
			}
		}
	}
	return nil
}

// settledMembers returns a group's members, or an error unless they are committed and final, the catalog has
// them all, and the running ones have caught up.
func (d *deployment) settledMembers(id node.GroupID) (raft.Configuration, error) {
	leader := d.leading(id)
	if leader == nil {
		return raft.Configuration{}, errors.New("it has no leader")
	}
	active := leader.Members()
	c := active.Configuration
	if c.Joint || active.ID.Index > leader.Committed() {
		return c, fmt.Errorf("it is changing to %v", c)
	}
	for _, m := range c.Members {
		if m.Promote || !d.state.Node(m.ID).Stays() {
			return c, fmt.Errorf("%s has yet to be promoted or removed: %v", m.ID, c)
		}
	}
	applied := max(active.ID.Index, d.catchUpTo[id])
	for _, h := range d.replicas() {
		m, member := c.Member(h.id)
		caughtUp := slices.ContainsFunc(h.allReplicas(), func(r *replica.Group) bool {
			return r.ID() == id && r.Applied() >= applied && r.Recovering() == nil
		})
		switch {
		case member && !caughtUp:
			return c, fmt.Errorf("%v has not caught up", h)
		case member && !d.leadsTo(m.Address, h):
			return c, fmt.Errorf("%v has the address %s", h, m.Address)
		}
	}
	return c, nil
}

// sharedDivergence checks a group that is on all nodes.
func (d *deployment) sharedDivergence(id node.GroupID, voters []*host) error {
	c, err := d.settledMembers(id)
	if err != nil {
		return err
	}
	for _, h := range d.replicas() {
		if roleIn(c, h.id) == outside || c.IsVoter(h.id) != slices.Contains(voters, h) {
			return fmt.Errorf("expected the voters %v and all of %v, found %v", voters, d.replicas(), c)
		}
	}
	return need(len(c.Voters()) == len(voters), "expected the voters %v, found %v", voters, c)
}

// placedDivergence checks a placed group. A node that has vanished keeps its replica until it is forgotten.
func (d *deployment) placedDivergence(g *group) error {
	c, err := d.settledMembers(g.ID)
	if err != nil {
		return err
	}
	if len(c.Voters()) != g.replicas {
		return fmt.Errorf("expected %d voters, found %v", g.replicas, c)
	}
	holders := filter(d.replicas(), func(h *host) bool { return c.IsVoter(h.id) })
	for _, m := range c.Members {
		switch x := d.state.Node(m.ID); {
		case m.Voter == (x.Fixed == catalog.Learner): // A node that an operator has demoted keeps its replica.
			return fmt.Errorf("%s has the wrong role: %v", m.ID, c)
		case m.Voter && x.Leaving && len(holders) < len(d.eligible()) && !d.mayAwaitRestart():
			return fmt.Errorf("%s has left, and keeps its replica", m.ID)
		}
	}
	for _, h := range d.replicas() {
		if h.replica(g) != nil && roleIn(c, h.id) == outside {
			return fmt.Errorf("%v keeps a replica, and is no member", h)
		}
	}
	if len(holders) < g.replicas || d.isArranged(g) { // An operator may choose uneven zones.
		return nil
	}
	return checkSpread(holders, holders, filter(d.eligible(), func(h *host) bool { return !h.wasFull }))
}
