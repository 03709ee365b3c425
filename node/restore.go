package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/fs"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// RestoreOptions are the settings of Restore. Zero values mean the defaults.
type RestoreOptions struct {
	// Dir is the new node's directory. It is created if necessary, and must not already hold a
	// node's data. Required.
	Dir string
	// ID, Cluster, FS and Clock are as in Options. ID and Cluster need not be the same as in the
	// cluster that was backed up.
	ID      NodeID
	Cluster string
	FS      vfs.FS
	Clock   Clock
	// Replicas are the groups to restore. At least one is required. Restore reads them in order.
	Replicas []ReplicaData
	// Begin, if not nil, is called for each store and each of your own state machines. It returns a
	// command that Restore appends to the group's log, after the restored entries.
	Begin BeginFunc
	// TrustClock lets Restore proceed even if Clock is more than a minute behind the timestamp of a
	// group's last entry. Set it if the clock is right and the timestamp is wrong.
	TrustClock bool
	// Lineage is the [Node.Lineage] of the cluster that was backed up. The new cluster is its successor: clients
	// follow it, and old members that reach it elect no leader.
	Lineage []string
	// Rehearsal makes the new cluster an unrelated one, which has no effect on old members and their clients.
	Rehearsal bool
}

// Validate checks the options. It returns the problems that it finds as one error, or nil if it
// finds none.
func (o RestoreOptions) Validate() error {
	faults := []error{cmp.Or(o.ID, "n1").Validate()}
	fault := func(format string, args ...any) { faults = append(faults, fmt.Errorf("node: "+format, args...)) }
	if _, err := identity.ParseLineage(o.Lineage); err != nil {
		fault("RestoreOptions.Lineage: %w", err)
	}
	if o.Dir == "" {
		fault("RestoreOptions.Dir is required")
	}
	if len(o.Cluster) > maxNameBytes {
		fault("RestoreOptions.Cluster has %d bytes, expected at most %d", len(o.Cluster), maxNameBytes)
	}
	if len(o.Replicas) == 0 {
		fault("RestoreOptions.Replicas is empty, expected at least one group")
	}
	for i, r := range o.Replicas {
		g := r.Group
		faults = append(faults, GroupOptions{ID: g.ID, Name: g.Name, SegmentSize: max(g.SegmentSize, 1)}.Validate())
		same := func(x ReplicaData) bool { return x.Group.ID == g.ID || x.Group.Name == g.Name }
		switch {
		case slices.ContainsFunc(o.Replicas[:i], same):
			fault("RestoreOptions.Replicas has the ID or the name of %v twice", g)
		case r.Placement != nil && (r.Placement.Replicas < 0 || r.Placement.Replicas > catalog.MaxNodes ||
			len(r.Placement.Settings) > catalog.MaxSettingsBytes):
			fault("group %q has %d replicas and %d bytes of settings, expected 0 to %d and at most %d",
				g.Name, r.Placement.Replicas, len(r.Placement.Settings), catalog.MaxNodes, catalog.MaxSettingsBytes)
		case !g.Machine && r.Snapshot != nil:
			fault("group %q is log-only, but has a snapshot", g.Name)
		case g.Machine && r.Snapshot == nil && r.Base.ID.Index > 0:
			fault("group %q has no snapshot, and its log begins after entry %v", g.Name, r.Base.ID)
		}
	}
	return errors.Join(faults...)
}

// Restore builds a node's directory from backed-up replicas. It returns the restored cluster's
// timeline, which is the Raft term in which that cluster begins (see [Node.Timeline]). Entries keep
// their indexes and positions. The restored node is the only member of each group, so opening the
// node starts a working single-node cluster. Other nodes join the restored cluster with empty
// directories, and can have any IDs. Nodes that still hold the original cluster's data are refused.
//
// Restore streams its input and verifies the log's checksum chain. If Restore fails, it removes the
// data that it has written. If a crash leaves the restore incomplete, Open refuses the directory;
// run Restore again. Unless TrustClock is set, Restore fails if the clock is more than a minute
// behind the time of a group's last entry.
func Restore(ctx context.Context, opts RestoreOptions) (timeline Term, err error) {
	if err := opts.Validate(); err != nil {
		return 0, err
	}
	o := Options{Dir: opts.Dir, ID: opts.ID, Cluster: opts.Cluster, FS: opts.FS, Clock: opts.Clock}
	o.setDefaults()
	if err := o.FS.MkdirAll(o.Dir); err != nil {
		return 0, fmt.Errorf("node: creating %s: %w", o.Dir, err)
	}
	lock, err := lockStopped(o.FS, o.Dir)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	d := &offlineDir{fs: o.FS, dir: o.Dir,
		id: &Identity{Cluster: ClusterID(o.Cluster), Node: o.ID, Directory: randomUUID(), restoring: true}}
	if err := d.checkVacant(); err != nil {
		return 0, err
	}
	if timeline, err = d.restore(ctx, &opts, newTimelineStart(o.Clock, opts.TrustClock, opts.Begin)); err != nil {
		return 0, errors.Join(err, d.abandonRestore())
	}
	return timeline, nil
}

// Rehearsal reports whether the cluster was restored or recovered as a rehearsal; see RestoreOptions.Rehearsal.
func (n *Node) Rehearsal() bool { return n.clusterFile().Rehearsal }

// lockStopped locks the directory of a node that must not be running.
func lockStopped(fsys fs.FS, dir string) (io.Closer, error) {
	lock, err := fsys.Lock(path.Join(dir, "LOCK"))
	switch {
	case errors.Is(err, fs.ErrLocked):
		return nil, fmt.Errorf("node: %s is in use; stop its node first; nothing was changed: %w", dir, err)
	case err != nil:
		return nil, fmt.Errorf("node: locking %s: %w", dir, err)
	}
	return lock, nil
}

// checkVacant refuses a directory with any data but that of an interrupted restore.
func (d *offlineDir) checkVacant() error {
	if id, err := ReadIdentity(d.fs, d.dir); err == nil && id.restoring {
		return nil
	}
	names, err := d.fs.List(d.dir)
	if err != nil {
		return fmt.Errorf("node: listing %s: %w", d.dir, err)
	}
	for _, name := range []string{"NODE", "groups", "engines", "JOURNAL"} {
		if slices.Contains(names, name) {
			return fmt.Errorf("node: %s already holds a node's data (%s); restore into a new directory; "+
				"nothing was changed: %w", d.dir, name, fs.ErrExist)
		}
	}
	return nil
}

func (d *offlineDir) restore(ctx context.Context, opts *RestoreOptions, start timelineStart) (Term, error) {
	if err := d.markRestoring(); err != nil {
		return 0, fmt.Errorf("node: preparing %s: %w", d.dir, err)
	}
	var groups []HeldGroup
	var beginnings []timelineCut
	for i := range opts.Replicas {
		data := &opts.Replicas[i]
		tip, err := d.build(ctx, groupDirIn(d.dir, data.Group.ID), data, firstEngineEpoch)
		if err != nil {
			return 0, fmt.Errorf("node: restoring group %q: %w", data.Group.Name, err)
		}
		first, err := start.follow(data.Group, tip.ID.Term, tip.Time)
		if err != nil {
			return 0, err
		}
		groups, beginnings = append(groups, data.Group),
			append(beginnings, timelineCut{after: tip.ID.Index, first: first})
	}
	for i, g := range groups {
		if err := d.begin(g, start, beginnings[i]); err != nil {
			return 0, fmt.Errorf("node: restoring group %q: %w", g.Name, err)
		}
	}
	slices.SortFunc(groups, func(a, b HeldGroup) int { return cmp.Compare(a.ID, b.ID) })
	return start.term, d.publish(start.term, groups, opts.parent(), opts.Rehearsal)
}

// parent returns what the options say about the cluster that was backed up.
func (o *RestoreOptions) parent() *identity.File {
	f := new(identity.File)
	f.Lineage, _ = identity.ParseLineage(o.Lineage)
	for _, r := range o.Replicas {
		if p := r.Placement; p != nil {
			f.Edit(catalog.Definition(r.Group), func(g *identity.Group) {
				g.Placement = &catalog.Placement{Replicas: uint16(p.Replicas), Settings: p.Settings}
			})
		}
	}
	return f
}

// firstEngineEpoch is the engine epoch of a new ledger.
const firstEngineEpoch = 1

// markRestoring leaves the directory with a node file that does not open, and without groups.
func (d *offlineDir) markRestoring() error {
	if err := d.id.save(d.fs, d.dir); err != nil {
		return err
	}
	return d.removeGroups()
}

func (d *offlineDir) removeGroups() error {
	if err := d.fs.RemoveAll(path.Join(d.dir, "groups")); err != nil {
		return err
	}
	return d.fs.SyncDir(d.dir)
}

// abandonRestore removes what a failed restore has written. The node file is removed last, as it
// marks the rest as removable.
func (d *offlineDir) abandonRestore() error {
	if id, err := ReadIdentity(d.fs, d.dir); err == nil && !id.restoring { // only the last sync has failed
		if err := d.id.save(d.fs, d.dir); err != nil {
			return err
		}
	}
	err := d.removeGroups()
	cluster := path.Join(d.dir, identity.FileName)
	for _, name := range []string{cluster + ".tmp", cluster, nodeFile(d.dir) + ".tmp", nodeFile(d.dir)} {
		if err == nil {
			if err = d.fs.Remove(name); errors.Is(err, fs.ErrNotExist) {
				err = nil
			}
		}
	}
	return err
}
