package clusters

import (
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file has the checks of a service that hold at all times. See also deploy_clients.go.

const (
	// maxWaiting bounds the absent nodes that wait to be forgotten, and maxForgotten the records of forgotten ones.
	maxWaiting   = 16
	maxForgotten = 128
)

// followMembers checks the configurations and the catalog that a host is the first to show.
func (d *deployment) followMembers(h *host) {
	for _, r := range h.allReplicas() {
		if r.Members().ID.Index > d.committed[r.ID()].ID.Index {
			for _, next := range r.Ledger().Configurations() {
				if next.ID.Index > d.committed[r.ID()].ID.Index && next.ID.Index <= r.Committed() {
					d.checkMembers(r, next)
					d.committed[r.ID()] = next
				}
			}
		} else if _, known := d.committed[r.ID()]; !known && r.Committed() > 0 {
			d.committed[r.ID()] = r.Members()
		}
		if m, ok := r.Machine().(*catalog.Machine); ok && m.State().Version > d.state.Version {
			d.checkCatalog(m.State())
			d.state = m.State()
		}
	}
}

func (d *deployment) checkMembers(r *replica.Group, next raft.ConfigurationEntry) {
	before, after := d.committed[r.ID()].Configuration, next.Configuration
	d.tracef("    %s commits %v", r.Name(), after)
	floor := d.fewest
	if g := d.main.group(r.ID()); g != nil && g.replicas > 0 {
		floor = g.replicas
	} else {
		d.checkFixedRoles(r, after)
	}
	if len(after.Voters()) < min(len(before.Voters()), floor-d.taken) {
		violate("the number of voters falls by itself in group %q, from %v to %v", r.Name(), before, after)
	}
}

func (d *deployment) checkFixedRoles(r *replica.Group, c raft.Configuration) {
	for _, h := range d.hosts {
		switch {
		case h.fixing:
		case h.fixed == learner && c.IsVoter(h.id), h.expelled && roleIn(c, h.id) != outside:
			violate("group %q overrides the operator's choice for %v: %v", r.Name(), h, c)
		case h.fixed == voter && d.clean && !h.disturbed && !c.IsVoter(h.id):
			violate("group %q takes the vote that the operator has given to %v: %v", r.Name(), h, c)
		}
	}
}

func (d *deployment) checkCatalog(s *catalog.State) {
	d.checkRoom(s)
	forgotten := 0
	for _, x := range s.Nodes {
		if x.Forgotten {
			forgotten++
		}
		if before := d.state.Node(x.ID); before == nil || *before != x {
			d.tracef("    catalog %d: %s", s.Version, describe(x))
			d.checkRecord(d.byDirectory[x.Directory], x, before)
		}
	}
	if forgotten > maxForgotten+maxWaiting { // A record stays until the groups have removed its node.
		violate("the catalog keeps %d forgotten nodes", forgotten)
	}
	if d.state.Target == 0 || s.Target == d.state.Target || !d.clean {
		return
	}
	for _, h := range d.replicas() {
		if h.serves() && h.stopAt == 0 && h.settings.Voters != int(s.Target) {
			violate("the target changes to %d while %v has Voters %d", s.Target, h, h.settings.Voters)
		}
	}
}

func describe(x catalog.Node) string {
	text := fmt.Sprintf("%s at %s %s", x.ID, x.Address, []string{"removed", "learner", "voter"}[x.Role])
	for i, set := range []bool{x.Able, x.Leaving, x.Absent, x.Fixed != catalog.Removed, x.Forgotten} {
		if set {
			text += []string{", able", ", leaving", ", absent", ", fixed", ", forgotten"}[i]
		}
	}
	return text + " " + x.Zone
}

// checkRecord checks a changed record of a host. before may be nil.
func (d *deployment) checkRecord(h *host, x catalog.Node, before *catalog.Node) {
	removed := x.Role == catalog.Removed
	switch {
	case x.Fixed != catalog.Removed && h.fixed == outside,
		removed && !x.Forgotten && !h.expelled && x.ReplacedBy == "":
		violate("no operator has asked for this record of %v: %s", h, describe(x))
	case h.expelled && !h.fixing && (!removed || x.Forgotten):
		violate("the removal of %v is not final: %s", h, describe(x))
	case h.fixed == learner && !h.fixing && x.Role == catalog.Voter:
		violate("the catalog promotes %v, which the operator has demoted", h)
	case (x.Absent || x.Forgotten) && d.clean && !h.disturbed && !h.off:
		violate("the healthy %v is taken for silent: %s", h, describe(x))
	case x.Absent && (before == nil || !before.Absent):
		d.reached[nodeAbsent]++
	case x.Forgotten && before != nil && !before.Forgotten:
		d.reached[nodeForgotten]++
	}
}

// checkHandOver is called when a node ends its wait to leave. waiting is what it still waits for.
func (d *deployment) checkHandOver(h *host, waiting error) {
	d.tracef("%v has left after %v; waiting for: %v", h, d.now-h.stopAt, waiting)
	if waiting != nil {
		d.reached[leaveTimedOut]++
	}
	if !d.clean || d.incident {
		return
	}
	if waiting != nil && !d.copiesAreSlow {
		violate("%v waits its full bound to leave, without a fault: %w", h, waiting)
	}
	manual := slices.ContainsFunc(d.hosts, func(x *host) bool { return x.settings.Voters == 0 })
	staying := filter(d.eligible(), func(x *host) bool { return x.ready && !x.off })
	if !manual && len(staying) >= max(placedReplicas, d.most)-1 {
		d.checkPlacedMajorities(h)
	}
	if manual || len(staying) < d.most {
		return
	}
	d.reached[voteHandedOver]++
	for _, id := range d.sharedGroupIDs() {
		if d.votesIn(id, h) {
			violate("%v stops with its vote in group %d, although %v stay: %v", h, id, staying, d.committed[id].Configuration)
		}
	}
}

// checkNextMayStop requires that the groups can do without any one node, now that a new one is ready. It
// was added at the time began.
func (d *deployment) checkNextMayStop(h *host, began time.Duration) {
	for _, id := range d.groupIDs() {
		g := d.main.group(id)
		placed := g != nil && g.replicas > 0
		fragile := func() error {
			c := d.committed[id].Configuration
			return need(d.tolerance(c) > 0, "group %d can't do without one more node: %v", id, c)
		}
		switch {
		case !placed && d.fewest < 3:
		case placed && g.strandedAt >= began: // Readiness does not wait for it, so the operator does.
			d.await("a placed group is not repaired", fragile)
		case fragile() != nil:
			violate("%v is ready, but %w", h, fragile())
		}
	}
}

// noteStranded notes the placed groups of which the catalog has most voters as absent.
func (d *deployment) noteStranded() {
	present := func(id node.NodeID) bool { return d.state.Node(id).Stays() && !d.state.Node(id).Absent }
	for _, g := range d.main.groups {
		if x := d.state.Placed(g.ID); x != nil && !x.HasMajority(present) {
			g.strandedAt = d.now
		}
	}
}

// tolerance returns how many more voters a configuration can lose, if it has only the replicas other than lost.
func (d *deployment) tolerance(c raft.Configuration, lost ...*host) int {
	of := func(voters []node.NodeID) int {
		left := filter(d.hosts, func(h *host) bool { return slices.Contains(voters, h.id) && !slices.Contains(lost, h) })
		return len(left) - len(voters)/2 - 1
	}
	if c.Joint {
		return min(of(c.Voters()), of(c.Outgoing()))
	}
	return of(c.Voters())
}

func (d *deployment) votesIn(id node.GroupID, h *host) bool {
	return d.committed[id].Configuration.IsVoter(h.id)
}

// groupIDs returns the catalog and the groups that have started.
func (d *deployment) groupIDs() []node.GroupID {
	ids := []node.GroupID{catalog.GroupID}
	for _, g := range d.main.liveGroups() {
		if g.last > 0 {
			ids = append(ids, g.ID)
		}
	}
	return ids
}

// sharedGroupIDs leaves out the placed groups.
func (d *deployment) sharedGroupIDs() []node.GroupID {
	return filter(d.groupIDs(), func(id node.GroupID) bool {
		return id == catalog.GroupID || d.main.group(id).replicas == 0
	})
}

// votesHaveLeft returns an error while one of the hosts votes in a group that is on all nodes.
func (d *deployment) votesHaveLeft(hosts []*host) error {
	for _, id := range d.sharedGroupIDs() {
		for _, h := range hosts {
			if d.votesIn(id, h) {
				return fmt.Errorf("%v votes in group %d: %v", h, id, d.committed[id].Configuration)
			}
		}
	}
	return nil
}

// votesHaveMoved returns an error while a departed node has, or is meant to have, such a vote, or a group has
// no leader.
func (d *deployment) votesHaveMoved() error {
	for _, h := range d.departed {
		if x := d.state.Node(h.id); x != nil && x.Role == catalog.Voter {
			return fmt.Errorf("the catalog has %s", describe(*x))
		}
	}
	if err := d.votesHaveLeft(d.departed); err != nil {
		return err
	}
	return d.groupsHaveLeaders()
}

// movesHaveEnded returns an error while a placed replica is on its way from a departed node to another one.
func (d *deployment) movesHaveEnded() error {
	for _, g := range d.main.liveGroups() {
		x := d.state.Placed(g.ID)
		for _, h := range d.departed {
			removes := func(goal catalog.Goal) bool { return goal.ID == h.id && goal.Kind == raft.RemoveMember }
			if x != nil && d.votesIn(g.ID, h) && slices.ContainsFunc(x.Goals, removes) {
				return fmt.Errorf("%v votes in group %q: %v", h, g.Name, d.committed[g.ID].Configuration)
			}
		}
	}
	return nil
}

// groupsHaveLeaders returns an error unless each group has a leader, and a majority among the replicas.
func (d *deployment) groupsHaveLeaders() error {
	for _, id := range d.groupIDs() {
		if r := d.leading(id); r == nil || d.tolerance(r.Members().Configuration) < 0 {
			return fmt.Errorf("group %d has no leader with a majority", id)
		}
	}
	return nil
}

// leading returns the ready leader of a group with the highest term, or nil.
func (d *deployment) leading(id node.GroupID) (found *replica.Group) {
	for _, h := range filter(d.hosts, (*host).up) {
		for _, r := range h.allReplicas() {
			if r.ID() == id && r.Role().Ready && (found == nil || r.Role().Term > found.Role().Term) {
				found = r
			}
		}
	}
	return found
}

// catalogLeader returns the host that leads the catalog of a cluster that has converged.
func (d *deployment) catalogLeader() *host {
	id := d.leading(catalog.GroupID).Role().Leader
	return filter(d.hosts, func(h *host) bool { return h.id == id })[0]
}
