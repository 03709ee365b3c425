package clusters

import (
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// role is what the operator wants a node to be.
type role string

const (
	outside role = ""
	learner role = "learner"
	voter   role = "voter"
)

func roleIn(c raft.Configuration, id node.NodeID) role {
	switch m, member := c.Member(id); {
	case m.Voter:
		return voter
	case member:
		return learner
	}
	return outside
}

// cluster is what the operator wants of a cluster, and what the checks have seen of it.
type cluster struct {
	id    string
	hosts []*host
	seeds []string
	// groups includes the dropped ones. The first has all nodes in their roles, and is never dropped.
	groups []*group
	// votes has the choice on each ballot. A ballot without a voter has the term's leader.
	votes map[ballot]node.NodeID
	// hadOlderFounder: a founder began with the previous release.
	hadOlderFounder bool
}

// group is the same for a group.
type group struct {
	node.HeldGroup
	// declared: the nodes' settings list it.
	declared bool
	// replicas is 0 for a group on all nodes. It may be exceeded once a learner of the group was promoted.
	replicas int
	// padding is the number of chunks that its new snapshots have besides their data.
	padding int
	// arranged are the voters after the last move by an operator of a service.
	arranged  []node.NodeID
	mayExceed bool
	// exceptions are the nodes whose role in this group differs from that in the cluster.
	exceptions map[*host]role
	// barred are the nodes that had no vote when the cluster last converged, and were offered none since.
	barred map[*host]bool
	// dropping is set when the operator begins to drop it, and dropped when that has completed.
	dropping, dropped bool

	// restoredFormat is the entry format of the backup from which it was last restored, or 0.
	restoredFormat uint32

	// committed are the latest members that a leader had committed.
	committed raft.ConfigurationEntry
	// history has all committed configurations up to the index followed.
	history  []raft.ConfigurationEntry
	followed node.Index
	// acknowledged are the successful writes, and last is their highest index.
	acknowledged []entry
	last         node.Index
	// strandedAt is the last time at which a service's catalog had most voters of this placed group as absent.
	strandedAt time.Duration
}

const segmentSize = 1 << 16

// newCluster sets up the founders of a cluster.
func (w *world) newCluster(founding Founding, names []node.NodeID) *cluster {
	c := &cluster{votes: map[ballot]node.NodeID{}}
	c.addGroup(1, "first", w.plan.Seed%4 == 0 || w.plan.Reads).declared = true
	var peers []node.Peer
	for _, name := range names {
		h := w.newHost(c, name, voter)
		h.founder = true
		h.established = true
		c.seeds = append(c.seeds, h.address())
		peers = append(peers, node.Peer{ID: name, Address: h.address()})
	}
	for _, h := range c.hosts {
		if founding == BySeeds {
			h.settings.Seeds = c.seeds
		} else {
			h.settings.Peers = peers
		}
	}
	return c
}

func (c *cluster) addGroup(id node.GroupID, name string, machine bool) *group {
	g := &group{
		HeldGroup:  node.HeldGroup{ID: id, Name: name, Machine: machine, SegmentSize: segmentSize},
		exceptions: map[*host]role{}, barred: map[*host]bool{},
	}
	c.groups = append(c.groups, g)
	return g
}

func (c *cluster) group(id node.GroupID) *group {
	if i := slices.IndexFunc(c.groups, func(g *group) bool { return g.ID == id }); i >= 0 {
		return c.groups[i]
	}
	return nil
}

func (c *cluster) liveGroups() []*group {
	return filter(c.groups, func(g *group) bool { return !g.dropping })
}

func (c *cluster) members() []*host {
	return filter(c.hosts, func(h *host) bool { return h.role != outside })
}

func (c *cluster) with(r role) []*host {
	return filter(c.hosts, func(h *host) bool { return h.role == r })
}

func (c *cluster) established() []*host {
	return filter(c.hosts, func(h *host) bool { return h.established })
}

// leader returns the ready leader of a group with the highest term, or nil.
func (c *cluster) leader(g *group) (found *host) {
	var term node.Term
	for _, h := range c.hosts {
		if r := h.replica(g); r != nil && r.Role().Ready && r.Role().Term > term {
			found = h
			term = r.Role().Term
		}
	}
	return found
}

// roleOf returns a node's intended role in a group that is on all nodes.
func (g *group) roleOf(h *host) role {
	if r, differs := g.exceptions[h]; differs && h.role != outside {
		return r
	}
	return h.role
}

func (g *group) directory() string { return fmt.Sprintf("data/groups/%016x", uint64(g.ID)) }
