package overview

import (
	"cmp"
	"maps"
	"slices"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// minLate is the smallest lag, in entries, at which a replica counts as late. A lag of less than a
// second's worth of entries doesn't count either, because the nodes are not polled simultaneously.
const minLate = 1000

// up reports whether a node answers.
func (n *Node) up() bool { return n.State == StateReady || n.State == StateUnready }

// addGroups builds the groups from the nodes' status. A node that does not respond adds only their names.
func (c *Cluster) addGroups() {
	found, states := map[uint64]*Group{}, map[string]string{}
	for i := range c.Nodes {
		states[c.Nodes[i].ID] = c.Nodes[i].State
	}
	current := c.currentGroups()
	for i := range c.Nodes {
		n := &c.Nodes[i]
		for _, s := range n.Status.Groups {
			if !n.up() && current != nil && !current[s.ID] {
				continue // It was dropped after the node's last answer.
			}
			g := found[s.ID]
			if g == nil {
				g = &Group{ID: s.ID, Name: s.Name, Engine: s.Engine}
				found[s.ID] = g
			}
			if !n.up() {
				continue
			}
			switch {
			case s.Term < g.Term:
			case s.Role == roleLeader:
				g.Leader = n.ID
			case states[s.Leader] == StateUnknown:
				g.Leader = s.Leader // It can't say so itself.
			case s.Term > g.Term:
				g.Leader = "" // the leader of an older term has not noticed the new one yet
			}
			g.Term, g.Commit, g.LogBytes = max(g.Term, s.Term), max(g.Commit, s.Commit), max(g.LogBytes, s.LogBytes)
		}
	}
	c.Groups = []Group{}
	for _, id := range slices.Sorted(maps.Keys(found)) {
		c.Groups = append(c.Groups, *found[id])
	}
}

// currentGroups returns the IDs of the cluster's groups, or nil if no responding node lists them.
func (c *Cluster) currentGroups() (ids map[uint64]bool) {
	for i := range c.Nodes {
		n := &c.Nodes[i]
		if !n.up() || n.Status.Cluster == nil {
			continue
		}
		for _, g := range n.Status.Cluster.Groups {
			if ids == nil {
				ids = map[uint64]bool{}
			}
			ids[g.ID] = true
		}
	}
	return ids
}

const roleLeader = "leader"

// addReplicas adds the state of each group's replica on each node.
func (c *Cluster) addReplicas() {
	for i := range c.Groups {
		g := &c.Groups[i]
		members, last := c.membersOf(g)
		for j := range c.Nodes {
			n := &c.Nodes[j]
			s, m := n.groups[g.ID], members[n.ID]
			if s == nil && m == nil {
				continue
			}
			r := Replica{Node: n.ID, Up: n.up()}
			if s != nil {
				r.Role = s.Role
			}
			if has, known := n.flushed(s, m); known {
				r.Behind = last - min(last, has)
			}
			r.late = float64(r.Behind) > max(minLate, 2*g.EntriesPerSecond)
			if g.Leader == n.ID {
				r.Role = roleLeader
				n.Leads++
			}
			n.Behind, n.late = max(n.Behind, r.Behind), n.late || r.late
			g.Replicas = append(g.Replicas, r)
		}
	}
}

// flushed returns the last entry that a node's replica has flushed. s is the replica's last status, and m is what
// another node reports of it. Either may be nil.
func (n *Node) flushed(s *model.GroupStatus, m *model.Member) (index uint64, known bool) {
	switch {
	case n.up() && s != nil:
		return s.Synced, true
	case n.up():
		return 0, true // It has yet to open the group.
	case m != nil && m.Known && m.Match > 0: // A new leader assumes 0 until the replica answers.
		return uint64(m.Match), true
	case n.State == StateAway && s != nil && m != nil:
		return s.Synced, true // Unlike a running node, it gets no more entries.
	}
	return 0, false
}

// membersOf returns the members of a group by node, and the last entry of its log. It uses the
// leader's status, or else that of the most up-to-date node that responds.
func (c *Cluster) membersOf(g *Group) (members map[string]*model.Member, last uint64) {
	members = map[string]*model.Member{}
	var best *model.GroupStatus
	for i := range c.Nodes {
		n := &c.Nodes[i]
		s := n.groups[g.ID]
		if s == nil || !n.up() {
			continue
		}
		if n.ID == g.Leader {
			best = s
			break
		}
		if best == nil || cmp.Compare(s.Last, best.Last) > 0 {
			best = s
		}
	}
	if best == nil {
		return members, 0
	}
	for i := range best.Members {
		members[best.Members[i].ID] = &best.Members[i]
	}
	return members, best.Last
}
