package catalog

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/raft"
)

// FormerNodes returns the members that may still serve reads from a dropped group of a name, sorted. A node releases
// its claim only once it has durably retired its replica, and a dropped group stays in Groups while a member claims it.
func (s *State) FormerNodes(name string) (ids []raft.NodeID) {
	for i := range s.Groups {
		if g := &s.Groups[i]; g.Name == name && g.Dropped && g.Active { // One that never started has served no read.
			ids = append(ids, s.Claimants(g)...)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// Claimants returns the members that may have a replica of a group, even if it has moved on without them.
func (s *State) Claimants(g *Group) (ids []raft.NodeID) {
	for _, c := range g.Claims {
		// A removed node can no longer confirm anything. While its vote keeps the group running, it counts nevertheless.
		if s.role(c.Node) != Removed || (g.Dropped && !s.Stopped(g)) {
			ids = append(ids, c.Node)
		}
	}
	return ids
}
