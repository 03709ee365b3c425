package clusters

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

const maxMembers = 5

// settleIfFragile keeps the operator from changing the members while a lost disk counts against a majority.
func (w *world) settleIfFragile() {
	if w.fragile {
		w.settle()
	}
}

// addHost sets up a new node, sometimes at the address of one that has left.
func (w *world) addHost(r role) *host {
	c := w.main
	h := w.newHost(c, node.NodeID(fmt.Sprintf("n%d", len(c.hosts)+1)), r)
	free := filter(c.hosts, func(old *host) bool {
		return !slices.ContainsFunc(w.hosts, func(x *host) bool { return !x.off && x.endpoint == old.endpoint })
	})
	if len(free) > 0 && w.oneIn(2) {
		h.endpoint = pick(w.random, free).endpoint
		w.reached[addressReused]++
	}
	return h
}

// setSeeds gives a host the cluster's first seeds. It adds the other members if those may not be enough.
func (h *host) setSeeds() {
	c := h.cluster
	h.settings.Seeds = slices.Clone(c.seeds)
	if len(filter(c.established(), func(x *host) bool { return x.founder })) < 3 {
		for _, x := range c.members() {
			h.settings.Seeds = append(h.settings.Seeds, x.address())
		}
	}
	if h.world.oneIn(3) {
		h.settings.ClusterID = c.id
	}
}

func (w *world) grow() bool {
	if len(w.main.members()) >= maxMembers {
		return false
	}
	w.settleIfFragile()
	w.addHost(voter).setSeeds()
	return true
}

// addLearner adds a learner, which may then restart with the same seeds as the voters.
func (w *world) addLearner() bool {
	if len(w.main.members()) >= maxMembers {
		return false
	}
	w.settleIfFragile()
	h := w.addHost(learner)
	h.settings.Join = true
	w.changeCluster(raft.MemberChange{Kind: raft.AddLearner, ID: h.id, Address: h.address()})
	if w.oneIn(2) {
		h.setSeeds()
		h.stop(false)
	}
	return true
}

func (w *world) promote() bool {
	h := pick(w.random, w.main.with(learner))
	if h == nil {
		return false
	}
	w.settleIfFragile()
	h.role = voter
	h.mayVote = true
	for _, g := range w.main.groups {
		if g.exceptions[h] == learner {
			delete(g.exceptions, h)
		}
		g.barred[h] = g.roleOf(h) != voter
		g.mayExceed = true
	}
	w.changeCluster(raft.MemberChange{Kind: raft.PromoteMember, ID: h.id})
	return true
}

// takeVote chooses a voter without which every group on all nodes keeps two, and gives it another role.
func (w *world) takeVote(next role) *host {
	c := w.main
	if w.fragile || len(c.established()) < 3 {
		w.settle()
	}
	h := pick(w.random, filter(c.established(), func(h *host) bool {
		return !slices.ContainsFunc(c.liveGroups(), func(g *group) bool { return c.otherVoters(g, h) < 2 })
	}))
	if h != nil {
		h.role = next
		h.established = false
	}
	return h
}

func (c *cluster) otherVoters(g *group, h *host) int {
	return len(filter(c.established(), func(x *host) bool { return x != h && g.roleOf(x) == voter }))
}

func (w *world) demote() bool {
	h := w.takeVote(learner)
	if h != nil {
		w.changeCluster(raft.MemberChange{Kind: raft.DemoteMember, ID: h.id})
	}
	return h != nil
}

// remove removes a voter, which may keep running.
func (w *world) remove() bool {
	h := w.takeVote(outside)
	if h == nil {
		return false
	}
	w.changeCluster(raft.MemberChange{Kind: raft.RemoveMember, ID: h.id})
	if w.oneIn(2) {
		w.settle()
		h.switchOff()
	}
	return true
}

// replace loses a voter for good. The new node asks for its place, or the operator does.
func (w *world) replace() bool {
	old := w.victim(func(h *host) bool { return h.role == voter })
	if old == nil {
		return false
	}
	old.switchOff()
	old.role = outside
	old.established = false
	w.fragile = true
	h := w.addHost(voter)
	if w.awaitsUpgrade || w.oneIn(2) {
		h.setSeeds()
		h.settings.Replace = old.settings.ID
		return true
	}
	h.settings.Join = true
	w.changeCluster(raft.MemberChange{
		Kind: raft.AddLearner, ID: h.id, Address: h.address(), Promote: true, Replaces: old.id,
	})
	return true
}

// upgrade stops all nodes, and leaves their disks and the copies as a release without a catalog would have.
func (w *world) upgrade() bool {
	w.settle()
	w.awaitsUpgrade = false
	w.main.id = ""
	maps.DeleteFunc(w.main.votes, func(b ballot, _ node.NodeID) bool { return b.group == catalog.GroupID })
	for _, h := range w.hosts {
		h.stop(false)
		h.boundTo = ""
		h.settings.ClusterID = ""
		removeCatalog(h.disk)
		if h.copied != nil {
			removeCatalog(h.copied.disk)
		}
	}
	return w.settle()
}
