package controller

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
)

// This file keeps the names of a restored cluster's groups for them (docs/internals/adr/0023). The catalog begins
// empty, and has all those groups only once every founder is listed. Until then no name counts as free.

// HoldsNames reports whether a name that a state of the catalog lacks may belong to a restored group. Once that is
// false it stays so, and a command that was made for the state is safe whenever it is applied. A founder that has left
// counts too, until another node has listed it; see Loop.recordArchived.
func (l *GroupLoader) HoldsNames(s *catalog.State) bool {
	return l.node.Timeline() != 0 && slices.ContainsFunc(s.Nodes, func(x catalog.Node) bool { return x.Unlisted })
}

// readGroups is readCatalog for a caller that depends on which groups exist. It judges the state that it has read,
// because an empty node learns only while it waits that its cluster was restored.
func (c *Loop) readGroups(ctx context.Context) (*catalog.State, error) {
	return c.readUntil(ctx, func(s *catalog.State) bool { return !c.node.GroupLoader.HoldsNames(s) })
}

// readForDrop is readGroups, but does not wait if the name belongs to a group that may be in a restored one's way.
func (c *Loop) readForDrop(ctx context.Context, name string) (*catalog.State, error) {
	return c.readUntil(ctx, func(s *catalog.State) bool {
		g := s.Named(name)
		return !c.node.GroupLoader.HoldsNames(s) || (g != nil && !g.Resumes())
	})
}

func (c *Loop) readUntil(ctx context.Context, suffices func(*catalog.State) bool) (*catalog.State, error) {
	for {
		s, err := c.readCatalog(ctx)
		if err != nil || suffices(s) {
			return s, err
		}
		if stopped := c.node.Pause(ctx); stopped != nil {
			return nil, fmt.Errorf(
				"%w: the cluster was restored, and %s has yet to record its groups (gave up waiting: %w)",
				ErrNoCatalog, cmp.Or(s.Unlisted(), "it"), stopped)
		}
	}
}

// rivalOf returns the group that has the name or the ID of a restored one which the catalog lacks, or nil. Only a
// node whose settings declare the name can have recorded it.
func rivalOf(s *catalog.State, restored catalog.Definition) *catalog.Group {
	switch {
	case s.Created(restored.ID) != nil, s.IsDropped(restored):
		return nil
	case s.IsTaken(restored.ID):
		for i := range s.Groups {
			if s.Groups[i].ID == restored.ID {
				return &s.Groups[i]
			}
		}
	}
	return s.Named(restored.Name)
}

// noteRival reports a group that keeps a restored one out of the catalog, or with nil that there is none. The founder
// stays unlisted meanwhile, or the archive would count the restored group as dropped. Catalog loop.
func (l *GroupLoader) noteRival(rival *catalog.Group) {
	if rival == nil {
		l.obstacle.Store(nil)
		return
	}
	advice := "drop that group through another node, and the restore continues"
	if !rival.CreatedAtRunTime() {
		advice = "remove it from the settings and drop it, and the restore continues"
	}
	why := fmt.Sprintf("an archived group can't be restored, because the new group %d %q has taken its place; %s",
		rival.ID, rival.Name, advice)
	if last := l.obstacle.Swap(&why); last == nil || *last != why {
		l.node.Opts.Logger.Error(why)
		l.node.Catalog.Announce()
	}
}
