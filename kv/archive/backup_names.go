package archive

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/raft"
)

// The cluster forgets the names of dropped groups, and the archive lacks those that were pruned or had no backup. So
// each backup records that they are no successors of the archived groups, while it still knows.

// catalogSource is a Source that has a copy of the cluster's catalog, which may be out of date.
type catalogSource interface {
	Catalog() *catalog.State
}

// catalog returns the source's copy of the catalog, or an empty one.
func (r *run) catalog() *catalog.State {
	if source, ok := r.source.(catalogSource); ok {
		return source.Catalog()
	}
	return new(catalog.State)
}

// keepReplaced leaves the drop of a replaced group undated until its replacement has a backup, which then dates it. A
// cluster that is restored meanwhile would otherwise lack the name.
func (r *run) keepReplaced(s *series) {
	if s.Unconfirmed { // A restore takes the groups that it lacks from another series.
		return
	}
	state := r.catalog()
	for i := range state.Groups {
		next := &state.Groups[i]
		if next.Replaces() == 0 || !next.Active || next.Dropped || s.group(next.ID) != nil {
			continue
		}
		if old := s.predecessorOf(next); old != nil {
			old.DroppedAt = 0
		}
	}
}

// predecessorOf returns the group that next has replaced, or nil. If that one never opened, and so has no backup, it
// returns the group to which next goes back, provided that was the last one with the name.
func (s *series) predecessorOf(next *catalog.Group) *groupHistory {
	if old := s.group(next.Replaces()); old != nil || next.Source.Name != next.Name {
		return old
	}
	for _, g := range s.Groups {
		if g.Name == next.Name && g.ID > next.Source.Group {
			return nil
		}
	}
	return s.group(next.Source.Group)
}

// noteNames raises the LatestThrough of a series' groups, and sets their Predecessors.
func (r *run) noteNames(s *series) {
	source, ok := r.source.(catalogSource)
	if !ok {
		return
	}
	state := source.Catalog()
	names := map[raft.GroupID]string{}
	for _, g := range s.Groups {
		names[g.ID] = g.Name
	}
	all := state.Namesakes(names)
	declared := state.DroppedDeclared()
	replacements := map[raft.GroupID]raft.GroupID{}
	for i := range state.Groups {
		if g := &state.Groups[i]; g.Hidden() {
			replacements[g.Replaces()] = g.ID
		}
	}
	for _, g := range s.Groups {
		through := state.LastID
		definition := catalog.Definition{ID: g.ID, Name: g.Name, Machine: g.Kind != Log, SegmentSize: g.SegmentSize}
		if current := state.Group(definition); current != nil && !current.Dropped { // It still has the name.
			g.Predecessors = declared[g.Name]
			if next, replaced := replacements[g.ID]; replaced { // It has its ID already, and may yet get the name.
				through = next - 1
			}
		} else {
			later := all.After(max(g.ID, g.LatestThrough))
			i := slices.IndexFunc(later, func(x catalog.Namesake) bool { return x.Name == g.Name || x.Name == "" })
			if i >= 0 {
				through = later[i].ID - 1
			}
		}
		g.LatestThrough = max(g.LatestThrough, through)
	}
}
