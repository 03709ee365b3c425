package clusters

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file has the steps and checks of where placed replicas go.

// The moves have ended if no group has changed its members for movesRestFor.
const movesRestFor = 15 * electionTimeout

// gaugedDisk is a host's disk. It reports a large disk of which 5% are free while the host is low on space, and
// nothing while a copy fills it.
type gaugedDisk struct {
	*disk.Disk
	host *host
}

// Space implements fs.FS.
func (d gaugedDisk) Space(dir string) (free, total uint64, err error) {
	free, total, err = d.Disk.Space(dir)
	if d.host.copying {
		return 0, 100 << 30, err
	}
	if d.host.low {
		return 5 << 30, 100 << 30, err
	}
	return free, total, err
}

// createTogether requires that groups start spread if all replicas create one at the same moment.
func (d *deployment) createTogether() bool {
	d.scaleTo(placedReplicas + 2)
	d.settle()
	d.createOnAll()
	return d.awaitEvenReplicas()
}

func (d *deployment) runLow() bool { return d.runShort(func(h *host) { h.low = true }) }

func (d *deployment) fillDisk() bool {
	return d.runShort(func(h *host) {
		d.incident = true
		h.disturbed = true
		h.full = true
		h.disk.SetCapacity(h.disk.Used() + 1)
	})
}

// runShort requires that a node gets no replica while it is short of space, and its share afterwards.
func (d *deployment) runShort(begin func(*host)) bool {
	d.scaleTo(placedReplicas + 3)
	d.settle()
	// A sole voter could record no group with a full disk.
	short := pick(d.random, filter(d.replicas(), func(h *host) bool { return d.mayLose(h) }))
	d.tracef("%v runs short of space", short)
	begin(short)
	d.sleep(4 * electionTimeout)
	d.short = short
	d.createOnAll()
	d.awaitEndOfMoves()
	if !short.full { // A handover must not wait for the node that is full.
		d.retire(pick(d.random, filter(d.replicas(), func(h *host) bool { return h != short })))
		d.awaitEndOfMoves()
	}
	d.short = nil
	short.low = false
	short.full = false
	short.disk.SetCapacity(0)
	return d.awaitEvenReplicas()
}

// overflow requires that balancing stops filling a node that has room only without a copy, until that node restarts.
func (d *deployment) overflow() bool {
	d.createTogether()
	h := d.add(1)[0]
	h.cramped = true
	d.await("no replica moves to a new node", func() error { return need(h.copies > 0, "%v has no copy", h) })
	d.sleep(2 * movesRestFor) // The new node may take the vote of the catalog's leader, whose successor tries again.
	before := h.copies
	d.sleep(2 * movesRestFor)
	if h.copying || h.copies > before {
		violate("copies keep filling the disk of %v: %d so far", h, h.copies)
	}
	d.tracef("%v gets a larger disk", h)
	d.incident = true
	h.disturbed = true
	h.stop(false)
	h.cramped = false
	h.startAt = d.now + 3*electionTimeout
	return d.awaitEvenReplicas()
}

// withholdCopies returns the groups that a cramped host can open, and notes whether it is to hold another.
func (h *host) withholdCopies(groups []node.ClusterGroup) []node.ClusterGroup {
	fitting := filter(groups, func(g node.ClusterGroup) bool {
		return !g.Local || g.Placement == nil || g.Placement.Replicas == 0
	})
	copying := len(fitting) < len(groups)
	if copying && !h.copying {
		h.copies++
	}
	h.copying = copying
	return fitting
}

// checkRoom requires that no placed group has a member that is short of space. The step has left enough other nodes.
func (d *deployment) checkRoom(s *catalog.State) {
	for _, g := range s.Groups {
		if d.short != nil && !g.Everywhere() && roleIn(g.Members, d.short.id) != outside {
			violate("group %q gets a replica on %v, which is short of space: %v", g.Name, d.short, g.Members)
		}
	}
}

// createOnAll lets each replica with room create a placed group, and requires that each starts with a replica.
func (d *deployment) createOnAll() {
	hosts := filter(d.replicas(), func(h *host) bool { return h != d.short })
	var names []string
	for _, h := range hosts {
		name := fmt.Sprintf("created%d", len(d.main.groups))
		spec := node.NewGroup{Name: name, SegmentSize: segmentSize}
		spec.Replicas = placedReplicas
		spec.Settings = fmt.Sprint(len(d.main.groups))
		d.main.addGroup(0, name, false).replicas = placedReplicas
		if _, err := h.node.Harness().CreateGroup(spec); err != nil {
			violate("%v can't create group %q: %w", h, name, err)
		}
		names = append(names, name)
	}
	first := map[string][]node.NodeID{}
	d.await("a group is not recorded", func() error {
		for _, name := range names {
			if g := d.state.Named(name); g != nil && first[name] == nil {
				first[name] = g.Members.Voters()
			}
		}
		return need(len(first) == len(names), "the catalog has only %v", first)
	})
	used := slices.Concat(slices.Collect(maps.Values(first))...)
	for _, h := range hosts {
		if !slices.Contains(used, h.id) {
			violate("the groups that are created together leave out %v: %v", h, first)
		}
	}
}

// moveByHand requires that an operator's move stands, although it makes the nodes uneven.
func (d *deployment) moveByHand() bool {
	g := filter(d.main.liveGroups(), func(g *group) bool { return g.replicas > 0 })[0]
	held := d.replicaCounts()
	byCount := func(a, b *host) int { return cmp.Compare(held[a], held[b]) }
	from := slices.MinFunc(filter(d.replicas(), func(h *host) bool { return d.votesIn(g.ID, h) }), byCount)
	to := slices.MaxFunc(filter(d.replicas(), func(h *host) bool { return !d.votesIn(g.ID, h) }), byCount)
	d.tracef("the operator moves group %q from %v to %v", g.Name, from, to)
	change := raft.MemberChange{Kind: raft.AddLearner, ID: to.id, Address: to.address(), Promote: true,
		Replaces: from.id}
	seen := d.committed[g.ID].ID
	d.await("an operator's move does not end", func() error {
		if r := d.leading(g.ID); r != nil && r.Members().ID == seen {
			_, _ = r.SubmitChangeAnywhere([]raft.MemberChange{change}, &seen) // The members show the outcome.
		}
		c := d.committed[g.ID].Configuration
		return need(!c.Joint && c.IsVoter(to.id) && !c.IsVoter(from.id), "%q has %v", g.Name, c)
	})
	g.arranged = d.committed[g.ID].Configuration.Voters()
	if d.oneIn(2) {
		d.incident = true
		leader := d.catalogLeader()
		leader.disturbed = true
		leader.stop(false)
	}
	d.awaitEvenReplicas()
	if !d.isArranged(g) {
		violate("an operator has put group %q on %v, but it has %v", g.Name, g.arranged, d.committed[g.ID].Configuration)
	}
	return true
}

// isArranged reports whether a group has the voters that an operator has chosen.
func (d *deployment) isArranged(g *group) bool {
	return slices.Equal(g.arranged, d.committed[g.ID].Configuration.Voters())
}

// replicaCounts returns the number of placed groups in which each replica votes.
func (d *deployment) replicaCounts() map[*host]int {
	held := map[*host]int{}
	for _, g := range d.main.liveGroups() {
		for _, h := range d.replicas() {
			if g.replicas > 0 && d.votesIn(g.ID, h) {
				held[h]++
			}
		}
	}
	return held
}

// awaitEndOfMoves requires that the groups stop changing their members.
func (d *deployment) awaitEndOfMoves() {
	due := d.now + spreadWithin
	same := func(a, b raft.ConfigurationEntry) bool { return a.ID == b.ID }
	for {
		before := maps.Clone(d.committed)
		d.sleep(movesRestFor)
		if maps.EqualFunc(before, d.committed, same) {
			return
		}
		if d.now > due {
			violate("the replicas keep moving: %v", d.replicaCounts())
		}
	}
}

// awaitEvenReplicas requires that the moves end, and that no move within a zone would even out the nodes further.
func (d *deployment) awaitEvenReplicas() bool {
	d.settle()
	d.awaitEndOfMoves()
	held := d.replicaCounts()
	for _, from := range d.replicas() {
		for _, to := range filter(d.replicas(), func(h *host) bool { return !h.wasFull }) {
			mayMove := func(g *group) bool { return !d.isArranged(g) && d.votesIn(g.ID, from) && !d.votesIn(g.ID, to) }
			placed := filter(d.main.liveGroups(), func(g *group) bool { return g.replicas > 0 })
			if from.settings.Zone == to.settings.Zone && held[from] >= held[to]+2 && slices.ContainsFunc(placed, mayMove) {
				violate("%v could relieve %v of a replica: %v", to, from, held)
			}
		}
	}
	return d.settle()
}
