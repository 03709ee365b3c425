package clusters

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// declare adds a group to the settings. Each node opens it a little later.
func (w *world) declare() bool {
	c := w.main
	machine := w.oneIn(4) || w.plan.Reads
	c.addGroup(node.GroupID(len(c.groups)+1), fmt.Sprintf("declared%d", len(c.groups)), machine).declared = true
	if len(c.hosts) == 1 {
		w.settle()
	}
	return true
}

// create creates a group, with the name of a dropped one if there is any.
func (w *world) create() bool { return w.createWithOneOf([]int{0, 0, 1, 2, 3, 3}) }

// createWithOneOf is create with a choice of numbers of replicas.
func (w *world) createWithOneOf(replicas []int) bool {
	c := w.main
	spec := node.NewGroup{Name: fmt.Sprintf("created%d", len(c.groups)), SegmentSize: segmentSize}
	spec.Machine = w.oneIn(4) || w.plan.Reads
	spec.Settings = strconv.Itoa(len(c.groups))
	spec.Replicas = min(pick(w.random, replicas), len(c.with(voter)))
	for _, old := range c.groups {
		if !slices.ContainsFunc(c.liveGroups(), func(g *group) bool { return g.Name == old.Name }) {
			spec.Name = old.Name
			old.declared = false
			w.reached[nameReused]++
			break
		}
	}
	c.addGroup(0, spec.Name, spec.Machine).replicas = spec.Replicas
	w.tracef("the operator creates %+v", spec)
	_, refusal := w.writeCatalog(func(n *instance.Node) (*request.Pending, error) {
		return n.Harness().CreateGroup(spec)
	})
	if refusal != nil && !errors.Is(refusal, node.ErrGroupExists) { // An earlier attempt may have succeeded.
		violate("the catalog refuses group %q: %w", spec.Name, refusal)
	}
	return true
}

// drop drops a group, and waits until its name is free, which is when Node.DropGroup returns.
func (w *world) drop() bool {
	g := pick(w.random, w.main.liveGroups()[1:])
	if g == nil {
		return false
	}
	if g.declared || w.oneIn(2) {
		w.await("a group does not start", func() error { return need(g.last > 0, "%q takes no write", g.Name) })
	}
	w.tracef("the operator drops %q", g.Name)
	g.dropping = true
	recorded := !g.declared
	w.await("a drop does not complete", func() error {
		// An empty change brings the node's catalog up to date.
		n, _ := w.writeCatalog(func(n *instance.Node) (*request.Pending, error) {
			return n.Harness().ChangeMembers(nil)
		})
		_, err := n.Harness().DropGroup(g.Name)
		recorded = recorded || err == nil
		return need(recorded && errors.Is(err, node.ErrNoGroup), "%q has not stopped", g.Name)
	})
	g.dropped = true
	return true
}

// changeGroup takes a voter's place or vote in one group that is on all nodes, or returns it.
func (w *world) changeGroup() bool {
	c := w.main
	g := pick(w.random, filter(c.liveGroups()[1:], func(g *group) bool { return g.replicas == 0 }))
	if g == nil {
		return false
	}
	w.settle()
	h := pick(w.random, filter(c.with(voter), func(h *host) bool { return c.otherVoters(g, h) >= 2 }))
	if h == nil {
		return false
	}
	change := raft.MemberChange{ID: h.id}
	switch {
	case g.roleOf(h) != voter:
		change = raft.MemberChange{Kind: raft.AddLearner, ID: h.id, Address: h.address(), Promote: true}
		delete(g.exceptions, h)
		delete(g.barred, h)
	case w.oneIn(2):
		change.Kind = raft.DemoteMember
		g.exceptions[h] = learner
	default:
		change.Kind = raft.RemoveMember
		g.exceptions[h] = outside
	}
	w.changeOneGroup(g, change, g.roleOf(h))
	return true
}

// move moves one replica of a placed group to another node.
func (w *world) move() bool {
	c := w.main
	g := pick(w.random, filter(c.liveGroups(), func(g *group) bool { return g.replicas > 0 }))
	if g == nil {
		return false
	}
	w.settle()
	voters := g.committed.Configuration.Voters()
	to := pick(w.random, filter(c.with(voter), func(h *host) bool { return !slices.Contains(voters, h.id) }))
	if to == nil {
		return false
	}
	g.replicas = len(voters)
	w.changeOneGroup(g, raft.MemberChange{
		Kind: raft.AddLearner, ID: to.id, Address: to.address(), Promote: true, Replaces: pick(w.random, voters),
	}, voter)
	return true
}
