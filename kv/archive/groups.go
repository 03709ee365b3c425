package archive

import (
	"cmp"
	"slices"
	"time"
)

// This file tracks which groups a cluster has at which time. A group is known by its ID, because the name
// of a dropped one can be used again.

func (g *groupHistory) until() int64 { return last(g.Chains).Until }

// existsAt reports whether a restore to a time, or to the latest state, includes the group.
func (g *groupHistory) existsAt(t time.Time) bool {
	if t.IsZero() {
		return g.DroppedAt == 0
	}
	return (g.AbsentAt == 0 || t.After(timeOf(g.AbsentAt))) && (g.DroppedAt == 0 || t.Before(timeOf(g.DroppedAt)))
}

// absentAt returns the AbsentAt of a new group.
func (s *series) absentAt(state GroupState, now time.Time) int64 {
	// The catalog takes a group's ID from the time of its creation.
	if state.Placement != nil && uint64(state.ID) <= uint64(now.UnixMilli()) {
		return time.UnixMilli(int64(state.ID)).UnixNano() - 1
	}
	return s.Until
}

// noteGroups records which groups a cluster has now.
func (s *series) noteGroups(c Cluster, now int64) {
	s.Missing = nil
	for _, state := range c.Groups {
		s.Missing = append(s.Missing, state.Group)
	}
	for _, g := range s.Groups {
		i := slices.IndexFunc(c.Groups, func(state GroupState) bool { return state.ID == g.ID })
		managed := g.Listed || g.Placement != nil
		switch {
		case slices.Contains(c.Existing, g.ID):
			g.Listed = true
			g.Omitted = i < 0
			if i >= 0 && c.Groups[i].Err == nil { // A new catalog learns of the groups one by one.
				g.DroppedAt = 0
			}
		case managed && c.Existing != nil:
			g.DroppedAt = cmp.Or(g.DroppedAt, now)
		case !managed || i >= 0:
			g.Omitted = i < 0
		}
	}
	s.settle(now)
}

// settle derives what follows from the groups' histories, after a run that began at the time now.
func (s *series) settle(now int64) {
	slices.SortFunc(s.Missing, func(a, b Group) int { return cmp.Compare(a.ID, b.ID) })
	s.Missing = slices.CompactFunc(s.Missing, func(a, b Group) bool { return a.ID == b.ID })
	s.Missing = slices.DeleteFunc(s.Missing, func(g Group) bool { return s.group(g.ID) != nil })
	next := map[string]*groupHistory{}
	complete := now
	for _, g := range slices.Backward(s.Groups) {
		if later := next[g.Name]; later != nil {
			g.DroppedAt = min(cmp.Or(g.DroppedAt, now), later.AbsentAt+1)
		}
		next[g.Name] = g
		if g.DroppedAt == 0 && !g.Omitted {
			complete = min(complete, g.until())
		}
	}
	if len(s.Missing) == 0 {
		s.Until = max(s.Until, complete)
	}
}

// named returns the group that a target names, or nil. Of several, it prefers the one at the target's time.
func (s *series) named(t Target) (found *groupHistory) {
	for _, g := range s.Groups {
		if g.Name == t.Group && (t.GroupID == 0 || t.GroupID == g.ID) && (found == nil || !found.existsAt(t.Time)) {
			found = g
		}
	}
	return found
}

// expireDropped forgets the groups that were dropped before a time. A series keeps at least one group.
func (s *series) expireDropped(cutoff int64) {
	kept := slices.DeleteFunc(slices.Clone(s.Groups), func(g *groupHistory) bool {
		return g.DroppedAt != 0 && g.DroppedAt <= cutoff
	})
	if len(kept) == 0 {
		return
	}
	for _, g := range s.Groups {
		if g.DroppedAt <= cutoff {
			s.From = max(s.From, g.DroppedAt)
		}
	}
	s.Groups = kept
}
