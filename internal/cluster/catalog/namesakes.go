package catalog

import (
	"cmp"
	"slices"
	"sort"

	"github.com/ledgerkv/ledgerkv/raft"
)

// This file finds the groups that may have had a name (docs/internals/adr/0023). A tombstone is only an ID, so its name
// comes from the memory of a replica that has seen the drop, or from the archive.

type buriedGroup struct {
	name    string
	started bool
	// swappedAt is Group.swappedAt.
	swappedAt uint64
}

// Namesake is a group that was created at run time, and has started or may yet start.
type Namesake struct {
	ID raft.GroupID
	// Name is empty if it is unknown.
	Name    string
	Started bool
}

// Namesakes is sorted by ID, and so by creation.
type Namesakes []Namesake

// Namesakes returns the groups that the cluster has had. archived has the names that the archive knows.
func (s *State) Namesakes(archived map[raft.GroupID]string) (all Namesakes) {
	forgotten := len(s.Dropped) - len(s.buried)
	for i, id := range s.Dropped {
		switch {
		case i < forgotten:
			all = append(all, Namesake{ID: id, Name: archived[id], Started: true})
		case s.buried[i-forgotten].started:
			all = append(all, Namesake{ID: id, Name: s.buried[i-forgotten].name, Started: true})
		}
	}
	for i := range s.Groups {
		if g := &s.Groups[i]; g.CreatedAtRunTime() && (g.Active || !g.Dropped) {
			all = append(all, Namesake{ID: g.ID, Name: g.Name, Started: g.Active})
		}
	}
	slices.SortFunc(all, func(a, b Namesake) int { return cmp.Compare(a.ID, b.ID) })
	return all
}

// DroppedDeclared returns the IDs of the declared groups that have started and were dropped, by name. The catalog
// keeps those for ever, but their IDs have no order.
func (s *State) DroppedDeclared() map[string][]raft.GroupID {
	ids := map[string][]raft.GroupID{}
	for i := range s.Groups {
		if g := &s.Groups[i]; !g.CreatedAtRunTime() && g.Active && g.Dropped {
			ids[g.Name] = append(ids[g.Name], g.ID)
		}
	}
	return ids
}

// After returns the groups with a higher ID.
func (all Namesakes) After(id raft.GroupID) Namesakes {
	return all[sort.Search(len(all), func(i int) bool { return all[i].ID > id }):]
}
