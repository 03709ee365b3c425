package node

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/offline/rebuild"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A founder that restores a cluster may postpone its placed groups, which other nodes then load
// (docs/internals/adr/0023). The catalog begins only later, so the founder keeps their list in a file until the catalog
// has it. It records them as it does the groups that it holds: before it counts as listed.

// postponedFile is in the staging directory.
const postponedFile = "postponed"

// Postpone sets the groups that the next restore of the cluster records without loading them.
func (l *groupLoader) Postpone(groups []catalog.Restore) { l.postponed.Store(&groups) }

func (l *groupLoader) postponedGroups() []catalog.Restore {
	if groups := l.postponed.Load(); groups != nil {
		return *groups
	}
	return nil
}

// followPostponed makes a timeline begin after the postponed groups.
func (l *groupLoader) followPostponed(start *rebuild.Timeline) error {
	groups := l.postponedGroups()
	for i := range groups {
		if err := followSource(start, &groups[i].Source, datadir.Group(groups[i].Definition)); err != nil {
			return err
		}
	}
	return nil
}

// savePostponed writes the list. It comes before the restore's commit point, or a crash could lose those groups.
func (l *groupLoader) savePostponed(start rebuild.Timeline) error {
	n := l.node
	groups := l.postponedGroups()
	if len(groups) == 0 {
		return nil
	}
	for i := range groups {
		groups[i].Request = uint64(start.Term)
		beginSource(start, &groups[i].Source)
	}
	list := catalog.EncodeRestores(groups)
	list = binary.LittleEndian.AppendUint32(list, crc32.ChecksumIEEE(list))
	dir := n.catalog.stagingDir("")
	if err := errors.Join(n.opts.FS.MkdirAll(dir), n.opts.FS.SyncDir(n.opts.Dir)); err != nil {
		return err
	}
	return fs.WriteFileAtomic(n.opts.FS, dir, n.catalog.stagingDir(postponedFile), list)
}

func (l *groupLoader) readPostponed() error {
	n := l.node
	name := n.catalog.stagingDir(postponedFile)
	list, err := fs.ReadFile(n.opts.FS, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	end := max(len(list)-crc32.Size, 0)
	groups, err := catalog.DecodeRestores(list[:end])
	if err != nil || len(groups) == 0 || binary.LittleEndian.Uint32(list[end:]) != crc32.ChecksumIEEE(list[:end]) {
		return fmt.Errorf("%s is damaged; empty the directories of all nodes, so that they restore again", name)
	}
	if groups[0].Source.Term != n.Timeline() { // The restore was interrupted before its commit point.
		return n.opts.FS.Remove(name)
	}
	l.Postpone(groups)
	n.catalog.demand()
	return nil
}

// recordPostponed adds the commands for the postponed groups that the catalog lacks, and reports whether it has all.
// rival is set if another group is in the way of one.
func (c *catalogLoop) recordPostponed(s *catalog.State) (recorded bool, rival *catalog.Group) {
	n := c.node
	groups := n.groupLoader.postponedGroups()
	switch {
	case len(groups) == 0, groups[0].Source.Term != n.Timeline():
		return true, nil
	case !s.Node(n.ID()).Unlisted:
		c.withFiles(func() error {
			if err := n.opts.FS.Remove(c.stagingDir(postponedFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
			n.groupLoader.Postpone(nil)
			return nil
		})
		return true, nil
	}
	if err := c.checkProtocols(s, ProtocolVersion); err != nil {
		c.withFiles(func() error { return fmt.Errorf("the placed groups can't be restored yet: %w", err) })
		return false, nil
	}
	recorded = true
	for i := range groups {
		if other := rivalOf(s, groups[i].Definition); other != nil {
			rival = other
			recorded = false
		} else if !s.IsTaken(groups[i].ID) {
			c.commands = append(c.commands, catalog.Command{Restore: &groups[i]})
			recorded = false
		}
	}
	return recorded, rival
}

// MayLackGroups reports whether the cluster has restored itself, and its catalog may not have all groups yet.
func (l *groupLoader) MayLackGroups() bool {
	n := l.node
	switch s := n.catalog.state(); {
	case n.Timeline() == 0:
		return false
	case len(s.Nodes) > 0:
		return l.holdsNames(s)
	default: // The node has yet to read the catalog.
		return len(l.postponedGroups()) > 0 || (n.opts.Restore != nil && n.hasOtherMembers())
	}
}

// NoteSpread sets how the node learns whether the archived cluster had groups that a restore postpones.
func (l *groupLoader) NoteSpread(isSpread func() (spread, known bool)) { l.isSpread.Store(&isSpread) }

func (l *groupLoader) wasSpread() (spread, known bool) {
	if isSpread := l.isSpread.Load(); isSpread != nil {
		return (*isSpread)()
	}
	return false, true // Only package kv postpones groups.
}

// AwaitsPostponed reports whether the groups that the catalog may lack are known to include postponed ones.
func (l *groupLoader) AwaitsPostponed() bool {
	if !l.MayLackGroups() {
		return false
	}
	spread, _ := l.wasSpread()
	return spread
}

// checkRemovals refuses to give up on a founder that may have the only list of the postponed groups. The archive would
// count those as dropped. A node that can't read the archive must assume that there is such a list.
func (l *groupLoader) checkRemovals(changes []MemberChange) error {
	if !l.MayLackGroups() || slices.ContainsFunc(changes, func(c MemberChange) bool { return c.Force }) {
		return nil
	}
	if spread, known := l.wasSpread(); known && !spread {
		return nil
	}
	s := l.State()
	for i, change := range changes {
		removed := change.Replaces
		if change.Kind == RemoveMember {
			removed = change.ID
		}
		var reason string
		switch x := s.Node(s.Resolve(removed)); {
		case removed != raft.None && len(s.Nodes) == 0:
			reason = "the cluster was restored, and this node has yet to read its catalog; try again, or force the change"
		case x != nil && x.Unlisted:
			reason = fmt.Sprintf("%s has yet to record its groups in the restored cluster, which could lose them; "+
				"start it, or empty all nodes so that they restore again, or force the change", x.ID)
		default:
			continue
		}
		return &raft.ChangeError{Position: i, Change: change, Reason: reason}
	}
	return nil
}
