package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/offline/rebuild"
	"github.com/ledgerkv/ledgerkv/internal/offline/restore"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file turns a backup into replicas, for a new directory or for a founder that restores its cluster.

// Restore builds a node's directory from backed-up replicas, and returns the timeline in which the restored cluster
// begins. node.Restore has the contract.
func Restore(ctx context.Context, opts model.RestoreOptions) (timeline raft.Term, err error) {
	if err := ValidateRestore(opts); err != nil {
		return 0, err
	}
	o := config.Options{Dir: opts.Dir, ID: opts.ID, Cluster: opts.Cluster, FS: opts.FS, Clock: opts.Clock}
	o.SetDefaults()
	id := &datadir.Identity{Cluster: config.ClusterID(o.Cluster), Node: o.ID, Directory: config.RandomUUID()}
	backup := restore.Backup{Parent: ParentOf(&opts), Rehearsal: opts.Rehearsal}
	for i := range opts.Replicas {
		backup.Replicas = append(backup.Replicas, ContentOf(&opts.Replicas[i], id.Directory))
	}
	dir := &rebuild.Dir{FS: o.FS, Path: o.Dir, ID: id}
	return restore.Run(ctx, dir, backup, NewTimeline(o.Clock, opts.TrustClock, opts.Begin))
}

// ContentOf converts a backed-up replica to what package rebuild writes into the directory with this UUID.
func ContentOf(r *model.ReplicaData, directory model.UUID) *rebuild.Replica {
	return &rebuild.Replica{
		Group: datadir.Group(r.Group), Base: r.Base, Records: r.Records, Snapshot: r.Snapshot, SnapshotAt: r.SnapshotAt,
		Files: replica.AgeFiles(directory, r.Group.ID, r.Ages),
	}
}

// NewTimeline returns a timeline that begins at the clock's time. trust is RestoreOptions.TrustClock, and begin may
// be nil.
func NewTimeline(clock model.Clock, trust bool, begin model.BeginFunc) rebuild.Timeline {
	var first rebuild.BeginFunc
	if begin != nil {
		first = func(g datadir.Group, now, written time.Time) (rebuild.FirstCommand, error) {
			command, err := begin(model.HeldGroup(g), now, written)
			return rebuild.FirstCommand(command), err
		}
	}
	return rebuild.NewTimeline(time.Unix(0, clock.Wall()), trust, first)
}

// ValidateRestore checks the options. It returns the problems that it finds as one error, or nil if it
// finds none.
func ValidateRestore(o model.RestoreOptions) error {
	faults := []error{cmp.Or(o.ID, "n1").Validate()}
	fault := func(format string, args ...any) { faults = append(faults, fmt.Errorf("node: "+format, args...)) }
	if _, err := identity.ParseLineage(o.Lineage); err != nil {
		fault("RestoreOptions.Lineage: %w", err)
	}
	if o.Dir == "" {
		fault("RestoreOptions.Dir is required")
	}
	if len(o.Cluster) > datadir.MaxNameBytes {
		fault("RestoreOptions.Cluster has %d bytes, expected at most %d", len(o.Cluster), datadir.MaxNameBytes)
	}
	if len(o.Replicas) == 0 {
		fault("RestoreOptions.Replicas is empty, expected at least one group")
	}
	for i, r := range o.Replicas {
		g := r.Group
		group := config.GroupOptions{ID: g.ID, Name: g.Name, SegmentSize: max(g.SegmentSize, 1)}
		faults = append(faults, group.Validate())
		same := func(x model.ReplicaData) bool { return x.Group.ID == g.ID || x.Group.Name == g.Name }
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

// ParentOf returns what the options say about the cluster that was backed up.
func ParentOf(o *model.RestoreOptions) *identity.File {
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
