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

// addGroups builds the groups from the nodes' status. Nodes that respond take precedence.
func (c *Cluster) addGroups() {
	found := map[uint64]*Group{}
	for _, answers := range []bool{true, false} {
		for i := range c.Nodes {
			n := &c.Nodes[i]
			if n.up() != answers {
				continue
			}
			for _, s := range n.Status.Groups {
				g := found[s.ID]
				if g == nil {
					g = &Group{ID: s.ID, Name: s.Name, Engine: s.Engine}
					found[s.ID] = g
				}
				if answers && s.Role == roleLeader && s.Term >= g.Term {
					g.Leader = n.ID
				} else if answers && s.Term > g.Term {
					g.Leader = "" // the leader of an older term has not noticed the new one yet
				}
				g.Term, g.Commit, g.LogBytes = max(g.Term, s.Term), max(g.Commit, s.Commit), max(g.LogBytes, s.LogBytes)
			}
		}
	}
	c.Groups = []Group{}
	for _, id := range slices.Sorted(maps.Keys(found)) {
		c.Groups = append(c.Groups, *found[id])
	}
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
			has := uint64(0)
			if s != nil {
				r.Role, has = s.Role, s.Synced
			}
			if !r.Up && m != nil && m.Known {
				has = max(has, uint64(m.Match))
			}
			r.Behind = last - min(last, has)
			r.late = float64(r.Behind) > max(minLate, 2*g.EntriesPerSecond)
			if r.Role == roleLeader && g.Leader == n.ID {
				n.Leads++
			}
			n.Behind, n.late = max(n.Behind, r.Behind), n.late || r.late
			g.Replicas = append(g.Replicas, r)
		}
	}
}

// membersOf returns the members of a group by node, and the last entry of its log. It uses the
// leader's status, or else that of the most up-to-date node.
func (c *Cluster) membersOf(g *Group) (members map[string]*model.Member, last uint64) {
	members = map[string]*model.Member{}
	var best *model.GroupStatus
	for i := range c.Nodes {
		n := &c.Nodes[i]
		s := n.groups[g.ID]
		if s == nil || (!n.up() && g.Leader != "") {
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
