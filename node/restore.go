package node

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
	"github.com/ledgerkv/ledgerkv/internal/offline/rebuild"
	"github.com/ledgerkv/ledgerkv/internal/offline/restore"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// ReplicaData is the content of a replica that [Restore] builds: a log and, optionally, a snapshot
// of the group's state machine.
type ReplicaData struct {
	Group HeldGroup
	// Placement is set for a group that was created with [Node.CreateGroup].
	Placement *Placement
	// Base is where the log begins. Base.Configuration is not used.
	Base raft.Base
	// Records yields the records (encoded log entries) after Base. Each chunk holds whole records,
	// without the fillers that pad the end of a segment. Records is nil if the log has no records.
	Records statemachine.ChunkSource
	// Snapshot yields the chunks of a snapshot of the state as of the entry SnapshotAt. SnapshotAt
	// must be Base.ID or the ID of one of the records. Restore reads all of Records before it reads
	// Snapshot. Stores and your own state machines need a snapshot, unless the log begins at entry 1.
	Snapshot   statemachine.ChunkSource
	SnapshotAt EntryID
	// Ages is a backup's opaque record of the entries' ages.
	// Without it, GroupOptions.KeepFor counts from the restore.
	Ages string
}

func (r *ReplicaData) content(directory UUID) *rebuild.Replica {
	return &rebuild.Replica{
		Group: datadir.Group(r.Group), Base: r.Base, Records: r.Records, Snapshot: r.Snapshot, SnapshotAt: r.SnapshotAt,
		Files: ageFiles(directory, r.Group.ID, r.Ages),
	}
}

// FirstCommand is a command for a group's state machine. [Restore] or [Recover] appends it to the
// group's log, after the existing entries and ahead of all new writes.
type FirstCommand struct {
	// Format is the entry format (see Options.Format) that Body needs. A group that uses a lower
	// format is upgraded to Format.
	Format uint32
	// Body is the command, which becomes the body of a log entry. If Body is nil, no first command
	// is appended.
	Body []byte
	// Before are further commands, which are appended in order ahead of Body. Format covers them too.
	Before [][]byte
}

// BeginFunc is a callback of [Restore] and [Recover]. It returns a command to append to the log of
// group g, ahead of all new writes. The argument "now" is the time of the restore or recovery. The
// argument "written" is the timestamp of the group's last entry, or zero if the group has no
// entries.
type BeginFunc func(g HeldGroup, now, written time.Time) (FirstCommand, error)

func newTimeline(clock Clock, trust bool, begin BeginFunc) rebuild.Timeline {
	var first rebuild.BeginFunc
	if begin != nil {
		first = func(g datadir.Group, now, written time.Time) (rebuild.FirstCommand, error) {
			command, err := begin(HeldGroup(g), now, written)
			return rebuild.FirstCommand(command), err
		}
	}
	return rebuild.NewTimeline(time.Unix(0, clock.Wall()), trust, first)
}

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
	// BackupTime is when the backup was taken. It only appears in the warning that follows [Options.Restore].
	BackupTime time.Time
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
	if len(o.Cluster) > datadir.MaxNameBytes {
		fault("RestoreOptions.Cluster has %d bytes, expected at most %d", len(o.Cluster), datadir.MaxNameBytes)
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
	id := &datadir.Identity{Cluster: ClusterID(o.Cluster), Node: o.ID, Directory: randomUUID()}
	backup := restore.Backup{Parent: opts.parent(), Rehearsal: opts.Rehearsal}
	for i := range opts.Replicas {
		backup.Replicas = append(backup.Replicas, opts.Replicas[i].content(id.Directory))
	}
	dir := &rebuild.Dir{FS: o.FS, Path: o.Dir, ID: id}
	return restore.Run(ctx, dir, backup, newTimeline(o.Clock, opts.TrustClock, opts.Begin))
}

// Rehearsal reports whether the cluster was restored or recovered as a rehearsal; see RestoreOptions.Rehearsal.
func (n *Node) Rehearsal() bool { return n.identity.clusterFile().Rehearsal }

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
