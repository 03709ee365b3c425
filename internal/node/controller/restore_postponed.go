package controller

import (
	"cmp"
	"errors"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/offline/rebuild"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A founder that restores a cluster may postpone its placed groups, which other nodes then load
// (docs/internals/adr/0023). Any node can derive their list from the archive, and the founders count as listed only
// once the catalog has those groups. So the list depends on no disk.

// postponedFile is in the staging directory of the founder that has postponed groups, until it is listed. It tells a
// founder that is alone, or has other settings after a restart, to ask the archive. Its content is not read.
const postponedFile = "postponed"

// archivedGroups are the groups of a restored cluster that were created at run time. They are immutable.
type archivedGroups struct {
	postponed []catalog.Restore
	// loaded are those that one founder has loaded, and records itself unless it is lost.
	loaded []catalog.Restore
}

// Postpone sets the groups that the next restore of the cluster does not load. Options.Restore calls it.
func (l *GroupLoader) Postpone(groups []catalog.Restore) { l.planned = groups }

// FollowPostponed makes a timeline begin after the postponed groups.
func (l *GroupLoader) FollowPostponed(start *rebuild.Timeline) error {
	for i := range l.planned {
		if err := followSource(start, &l.planned[i].Source, datadir.Group(l.planned[i].Definition)); err != nil {
			return err
		}
	}
	return nil
}

// MarkPostponed comes before the restore's commit point, or a crash could lose the postponed groups.
func (l *GroupLoader) MarkPostponed(start rebuild.Timeline) error {
	n := l.node
	for i := range l.planned {
		l.planned[i].Request = uint64(start.Term)
		beginSource(start, &l.planned[i].Source)
	}
	l.archived.Store(&archivedGroups{postponed: l.planned})
	if len(l.planned) == 0 {
		return nil
	}
	l.marked.Store(true)
	dir := n.Catalog.stagingDir("")
	if err := errors.Join(n.Opts.FS.MkdirAll(dir), n.Opts.FS.SyncDir(n.Opts.Dir)); err != nil {
		return err
	}
	return fs.WriteFileAtomic(n.Opts.FS, dir, n.Catalog.stagingDir(postponedFile), nil)
}

// NeedsArchived reports whether the host is to read the restore's groups from the archive, and call SetArchived.
func (l *GroupLoader) NeedsArchived() bool {
	// Otherwise every restart of a cluster that was once restored would read them.
	unread := l.node.identity.HasCatalog() && len(l.State().Nodes) == 0
	return l.archived.Load() == nil && !unread && l.MayLackGroups()
}

// HasPostponed reports whether this node knows that its restore has postponed groups, which the catalog may lack.
func (l *GroupLoader) HasPostponed() bool { return l.marked.Load() }

// SetArchived takes the restore's groups, and chooses their first entries.
func (l *GroupLoader) SetArchived(postponed, loaded []catalog.Restore, trustClock bool, begin model.BeginFunc) error {
	for _, groups := range [][]catalog.Restore{postponed, loaded} {
		for i := range groups {
			g := &groups[i]
			g.Request = uint64(l.node.Timeline())
			if err := l.chooseFirst(&g.Source, datadir.Group(g.Definition), trustClock, begin); err != nil {
				return err
			}
		}
	}
	l.archived.Store(&archivedGroups{postponed, loaded})
	l.node.Catalog.Announce()
	return nil
}

// mayHavePostponed reports whether only the archive can rule out that the cluster's restore has postponed groups. A
// program's own Options.Restore postpones none, and nothing would call SetArchived for it. A host calls ExpectArchive
// before it opens a group, so that flag is read last.
func (l *GroupLoader) mayHavePostponed() bool {
	return l.marked.Load() || (l.restoresWithOthers() && l.node.archiveExpected.Load())
}

// restoresWithOthers is false after a restore by hand. That begins its catalog with one node, which must not depend on
// the archive.
func (l *GroupLoader) restoresWithOthers() bool {
	return l.node.Opts.Restore != nil && l.node.identity.HasOtherMembers()
}

// MayLackGroups reports whether the cluster has restored itself, and its catalog may not have all groups yet.
func (l *GroupLoader) MayLackGroups() bool {
	if s := l.State(); len(s.Nodes) > 0 {
		return l.HoldsNames(s)
	}
	// The node has yet to read the catalog.
	return l.node.Timeline() != 0 && (l.marked.Load() || l.restoresWithOthers())
}

// AwaitsPostponed reports whether the catalog may lack groups that the node must open before it is ready.
func (l *GroupLoader) AwaitsPostponed() bool {
	switch archived := l.archived.Load(); {
	case !l.MayLackGroups():
		return false
	case archived != nil:
		return len(archived.postponed) > 0
	default: // An outage of the archive must not stop a restart.
		return l.marked.Load() || (l.node.identity.StartedEmpty && l.mayHavePostponed())
	}
}

// recordArchived adds the commands for the restore's groups that the catalog lacks, and lists the founders that have
// left. It reports whether this node may count as listed. rival is set if another group is in the way of one.
func (c *Loop) recordArchived(s *catalog.State) (recorded bool, rival *catalog.Group) {
	n := c.node
	l := n.GroupLoader
	if l.marked.Load() && !s.Node(n.ID()).Unlisted {
		c.withFiles(l.removeMark)
	}
	if !l.HoldsNames(s) {
		return true, nil
	}
	archived := l.archived.Load()
	if archived == nil {
		if !l.mayHavePostponed() && !n.archiveExpected.Load() {
			c.listDeparted(s)
		}
		return !l.mayHavePostponed(), nil
	}
	recorded, rival = c.recordMissing(s, archived.postponed)
	// A founder that stays may still record the loaded groups. The last unlisted one waits for the others to do so.
	switch others := unlistedBeside(s, n.ID()); {
	case len(others) == 0:
		loaded, other := c.recordMissing(s, archived.loaded)
		if recorded && loaded {
			c.listDeparted(s)
		}
		return recorded && loaded, cmp.Or(rival, other)
	case slices.Max(others) < n.ID():
		lacks := func(g catalog.Restore) bool { return !s.IsTaken(g.ID) }
		return recorded && !slices.ContainsFunc(archived.loaded, lacks), rival
	}
	return recorded, rival
}

// recordMissing adds the commands for the groups that the catalog lacks, and reports whether it has all.
func (c *Loop) recordMissing(s *catalog.State, groups []catalog.Restore) (recorded bool, rival *catalog.Group) {
	held := c.node.identity.HeldGroups()
	recorded = true
	for i := range groups {
		switch g := &groups[i]; {
		case rivalOf(s, g.Definition) != nil:
			rival = rivalOf(s, g.Definition)
			recorded = false
		case s.IsTaken(g.ID):
		case slices.Contains(held, model.HeldGroup(g.Definition)):
			// This node has loaded it, and registers its replica.
			recorded = false
		default:
			c.commands = append(c.commands, catalog.Command{Restore: g})
			recorded = false
		}
	}
	return recorded, rival
}

// unlistedBeside returns the other founders that stay, and have yet to record their groups.
func unlistedBeside(s *catalog.State, self raft.NodeID) (ids []raft.NodeID) {
	for _, x := range s.Nodes {
		if x.Unlisted && x.Stays() && x.ID != self {
			ids = append(ids, x.ID)
		}
	}
	return ids
}

// listDeparted ends the wait for the founders that have left before they were listed.
func (c *Loop) listDeparted(s *catalog.State) {
	for _, x := range s.Nodes {
		if x.Unlisted && !x.Stays() {
			c.commands = append(c.commands, catalog.Command{Listed: x.ID})
		}
	}
}

func (l *GroupLoader) removeMark() error {
	err := l.node.Opts.FS.Remove(l.node.Catalog.stagingDir(postponedFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	l.marked.Store(false)
	return nil
}

// WasInterrupted reports whether the node's directory must be kept when the node abandons its restore.
func (l *GroupLoader) WasInterrupted() bool { return l.interrupted.Load() }

// NoteInterrupted records that this node's restore of the cluster has failed after it changed the logs.
func (l *GroupLoader) NoteInterrupted() { l.interrupted.Store(true) }
