package catalog

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/raft"
)

// This file remembers the nodes that copies have filled (docs/internals/adr/0018). Such a node has room again once it
// has deleted the copy, so the same move would otherwise begin again and again.

// Overflows is what the catalog's leader has seen of full targets in its term. The zero value is empty.
type Overflows struct {
	byNode map[raft.NodeID]overflow
}

type overflow struct {
	// groups are those whose copies the node could not take.
	groups []raft.GroupID
	// full is set once the node has said that it is out of space. It may say that it is unable a moment earlier.
	full bool
}

// has reports whether a group's copy has filled a node.
func (o *Overflows) has(n *Node, g *Group) bool {
	x := o.byNode[n.ID]
	return x.full && slices.Contains(x.groups, g.ID)
}

// noteOverflows updates the overflows, and lowers the condition of their nodes.
func (m *mover) noteOverflows(layouts []*layout) {
	before := m.overflows.byNode
	after := map[raft.NodeID]overflow{}
	for _, n := range m.nodes {
		if n.isAway() || !m.answers(n.ID) { // It may return with a larger disk.
			continue
		}
		x := before[n.ID]
		if m.conditions[n] < unable && !x.full {
			continue
		}
		for _, l := range layouts {
			isTarget := slices.Contains(l.planned, n) && !l.votes(n)
			if isTarget && m.conditions[n] >= unable && !slices.Contains(x.groups, l.ID) {
				x.groups = append(x.groups, l.ID)
			}
		}
		if x.groups == nil {
			continue
		}
		if m.conditions[n] == outOfSpace {
			x.full = true
		}
		after[n.ID] = x
		m.conditions[n] = max(m.conditions[n], overflowed)
	}
	m.overflows.byNode = after
}
