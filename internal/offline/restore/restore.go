package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/fs/journal"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/offline/rebuild"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Backup is what Run restores.
type Backup struct {
	Replicas []*rebuild.Replica
	// Parent has the lineage and the placements of the cluster that was backed up.
	Parent *identity.File
	// Rehearsal makes the new cluster unrelated to Parent.
	Rehearsal bool
}

// Run creates, locks and fills a directory, and returns the first term of its timeline. If it fails, it
// removes what it has written.
func Run(ctx context.Context, d *rebuild.Dir, backup Backup, start rebuild.Timeline) (timeline raft.Term, err error) {
	if err := d.FS.MkdirAll(d.Path); err != nil {
		return 0, fmt.Errorf("node: creating %s: %w", d.Path, err)
	}
	lock, err := datadir.LockStopped(d.FS, d.Path)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	if err := checkVacant(d); err != nil {
		return 0, err
	}
	timeline, err = fill(ctx, d, backup, start)
	if err != nil {
		return 0, errors.Join(err, abandon(d))
	}
	return timeline, nil
}

// checkVacant refuses a directory with any data but that of an interrupted restore.
func checkVacant(d *rebuild.Dir) error {
	if id, err := datadir.ReadIdentity(d.FS, d.Path); err == nil && id.Restoring {
		return nil
	}
	names, err := d.FS.List(d.Path)
	if err != nil {
		return fmt.Errorf("node: listing %s: %w", d.Path, err)
	}
	for _, name := range []string{datadir.NodeFile, datadir.GroupsDir, datadir.EnginesDir, journal.Name} {
		if slices.Contains(names, name) {
			return fmt.Errorf("node: %s already holds a node's data (%s); restore into a new directory; "+
				"nothing was changed: %w", d.Path, name, fs.ErrExist)
		}
	}
	return nil
}

func fill(ctx context.Context, d *rebuild.Dir, backup Backup, start rebuild.Timeline) (raft.Term, error) {
	if err := markRestoring(d); err != nil {
		return 0, fmt.Errorf("node: preparing %s: %w", d.Path, err)
	}
	var groups []datadir.Group
	var beginnings []rebuild.Cut
	for _, data := range backup.Replicas {
		tip, err := d.Build(ctx, datadir.Replica(d.Path, data.Group.ID), data, rebuild.FirstEngineEpoch)
		if err != nil {
			return 0, fmt.Errorf("node: restoring group %q: %w", data.Group.Name, err)
		}
		first, err := start.Follow(data.Group, tip.ID.Term, tip.Time)
		if err != nil {
			return 0, err
		}
		groups, beginnings = append(groups, data.Group),
			append(beginnings, rebuild.Cut{After: tip.ID.Index, First: first})
	}
	for i, g := range groups {
		if err := d.Begin(g, start, beginnings[i]); err != nil {
			return 0, fmt.Errorf("node: restoring group %q: %w", g.Name, err)
		}
	}
	slices.SortFunc(groups, func(a, b datadir.Group) int { return cmp.Compare(a.ID, b.ID) })
	return start.Term, d.Publish(start.Term, groups, backup.Parent, backup.Rehearsal)
}

// markRestoring leaves the directory with a node file that does not open, and without groups.
func markRestoring(d *rebuild.Dir) error {
	d.ID.Restoring = true
	if err := d.ID.Save(d.FS, d.Path); err != nil {
		return err
	}
	return d.RemoveGroups()
}

// abandon removes what a failed restore has written. The node file is removed last, as it
// marks the rest as removable.
func abandon(d *rebuild.Dir) error {
	if id, err := datadir.ReadIdentity(d.FS, d.Path); err == nil && !id.Restoring { // only the last sync has failed
		if err := d.ID.Save(d.FS, d.Path); err != nil {
			return err
		}
	}
	err := d.RemoveGroups()
	cluster := path.Join(d.Path, identity.FileName)
	node := path.Join(d.Path, datadir.NodeFile)
	for _, name := range []string{cluster + ".tmp", cluster, node + ".tmp", node} {
		if err == nil {
			if err = d.FS.Remove(name); errors.Is(err, fs.ErrNotExist) {
				err = nil
			}
		}
	}
	return err
}
