package kv

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/backup/revisions"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/host/restorer"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// RestoreArchiveOptions are the settings of RestoreArchive. Zero values mean the defaults.
type RestoreArchiveOptions struct {
	// Dir is the new node's directory. It is created if necessary, and must not already hold a
	// node's data. Required.
	Dir string
	// Node is the new node's name, which need not be the name of a node in the archived cluster.
	// Default "n1".
	Node NodeID
	// Cluster is the new cluster's name. Default: the name in the archive.
	Cluster string
	// Time is the point in time to restore. Entries that were appended later are left out. An
	// entry's time comes from the clock of the leader that appended it. Default: the latest state.
	Time time.Time
	// Revision is an alternative to Time. One store, selected by the Store field, is restored to
	// this revision. The other groups are restored to about the time of that revision. To find that
	// time, RestoreArchive replays the store's log in a temporary directory below os.TempDir.
	Revision Revision
	// Store names the store that Revision refers to. Default: the store with the lowest ID.
	Store string
	// Groups names the groups to restore. Default: all. A group that is left out starts empty if the node's
	// settings have it. Groups must include UsersStore, the store that holds the users (normally "kv"). If
	// UsersStore is empty, Groups must include all stores that were not created at run time.
	Groups     []string
	UsersStore string
	// DeclaredStores are the stores in the new node's settings, with all fields set. Those that are not restored start
	// empty, above the archived cluster's revisions. An empty store that is not listed starts at revision 1.
	DeclaredStores []node.HeldGroup
	// OldUsers restores the users, roles, tokens and passwords of Time or Revision, including those that were revoked
	// later. By default they come from the latest backup, with the users' quotas. To read them, RestoreArchive replays
	// UsersStore in a temporary directory below os.TempDir. If UsersStore is empty, it does so for all stores that were
	// not created at run time.
	OldUsers bool
	// MinRevision is a lower bound for the revisions of the new cluster. By default, the starting
	// revision is derived from the system clock, so that it exceeds the archived cluster's revisions.
	// RestoreArchive fails if that clock is more than a minute behind the latest time that the
	// archive covers. Setting MinRevision skips that check.
	MinRevision Revision
	// Step, if set, is called with the name of each step as that step begins. The steps are
	// "locating" (only if Revision is set), "verifying", "reading users" (only for an earlier point, without
	// OldUsers) and "restoring". For progress in bytes, use archive.Options.Progress.
	Step func(name string)
	// FS is the file system that holds Dir. Default: the operating system's.
	FS vfs.FS
	// Rehearsal makes the new cluster an unrelated one, for a trial. It has no effect on the old cluster's
	// nodes and clients, and can't write to its archive. Otherwise the new cluster is the old one's successor,
	// which continues the archive; see [ArchiveOptions].
	Rehearsal bool
}

// Validate checks the options, and returns an error that lists all problems found.
func (o RestoreArchiveOptions) Validate() error {
	p := problems{cmp.Or(o.Node, defaultNode).Validate()}
	if o.Dir == "" {
		p.addf("RestoreArchiveOptions.Dir is required")
	}
	if o.Revision != 0 && !o.Time.IsZero() {
		p.addf("expected a time or a revision to restore, found both")
	}
	if o.Store != "" && o.Revision == 0 {
		p.addf("RestoreArchiveOptions.Store is set without Revision; to choose groups, set Groups")
	}
	if o.OldUsers && o.Revision == 0 && o.Time.IsZero() {
		p.addf("RestoreArchiveOptions.OldUsers is set without Time or Revision")
	}
	for _, g := range o.DeclaredStores {
		if !g.Machine || g.SegmentSize == 0 {
			p.addf("RestoreArchiveOptions.DeclaredStores: store %q needs Machine and SegmentSize", g.Name)
		}
		p = append(p, node.GroupOptions{ID: g.ID, Name: g.Name, SegmentSize: g.SegmentSize}.Validate())
	}
	if o.MinRevision != 0 {
		p = append(p, revisions.ValidateFloor(o.MinRevision))
	}
	return errors.Join(p...)
}

// RestoredNode describes the directory that RestoreArchive has created.
type RestoredNode struct {
	Node    NodeID `json:"node"`
	Cluster string `json:"cluster"`
	// Unconfirmed means that the backup came from a replica that may have been out of date, because
	// no quorum confirmed the replica's state. Such a backup may lack acknowledged writes.
	Unconfirmed bool `json:"unconfirmed"`
	// RevisionFloor is a lower bound: every store continues at this revision or a higher one.
	RevisionFloor Revision `json:"revision_floor"`
	// Groups are the restored groups. Open the node with the same group IDs, names, kinds and
	// segment sizes, except for those with a Placement, which the host opens by itself.
	Groups []RestoredGroup `json:"groups"`
	// Missing names the archived cluster's groups that had no backup yet, and so were not restored.
	Missing []string `json:"missing,omitempty"`
	// Stale names the groups whose backups end before the restored point. They have their last archived state.
	// It also names those that may lack writes because a wrong clock has dated them after that point.
	Stale []string `json:"stale,omitempty"`
	// Damaged names the damaged files that an older snapshot and the log have made up for.
	Damaged []string `json:"damaged,omitempty"`
	// OldUsers is false if the users, roles and tokens are those of the latest backup. It is true if they are those of
	// the earlier point: on request, or because that point has no users and the latest backup can't be read.
	OldUsers bool `json:"old_users"`
	// UsersTime is the time of the backup from which a restore to an earlier point has taken the users, or else zero.
	UsersTime time.Time `json:"users_time,omitzero"`
}

// RestoredGroup describes one group of a RestoredNode.
type RestoredGroup struct {
	archive.Group
	// Index is the index of the last restored entry. Time is when that entry was appended.
	Index raft.Index `json:"index"`
	Time  time.Time  `json:"time,omitzero"`
	// Placement is nil unless the group was created at run time.
	Placement *archive.Placement `json:"placement,omitempty"`
}

// RestoreArchive restores all groups from a backup archive into the data directory of a new node.
// Once opened, that node is a single-node cluster. Further nodes can join the cluster with empty
// data directories, and need not reuse the old node names.
//
// Log indexes, positions and stream offsets are preserved. Each store continues at a revision that
// is higher than every revision of the archived cluster. A watch that resumes from an old revision
// fails with ErrCompacted. Each lease restarts with its full TTL.
//
// The stores begin paused: they run no job until the cluster has taken the archive over, or stream.ResumeAll is
// called. So a trial beside the archived cluster repeats none of its jobs.
//
// A restore to an earlier point takes the users, roles and tokens from the latest backup, unless opts.OldUsers is
// set. It fails if that point has users, and the latest backup can't be read, has none, or would let anyone in.
//
// RestoreArchive downloads the files into Dir, and verifies them all before it builds the node there.
// In place of a damaged snapshot it uses an older one and the log. After other damage, the error wraps an
// *archive.DamageError, and names the last time that can be restored. If opts requests a
// time or revision that no backup covers, the error wraps archive.ErrOutOfRange. If Dir already
// holds a node, the error wraps fs.ErrExist. You can retry a call that failed or was interrupted. A
// node cannot be started from a partly restored directory.
func RestoreArchive(ctx context.Context, from *archive.Archive, opts RestoreArchiveOptions) (RestoredNode, error) {
	if err := opts.Validate(); err != nil {
		return RestoredNode{}, err
	}
	opts.Node = cmp.Or(opts.Node, defaultNode)
	opts.Dir = fs.Resolve(opts.FS, opts.Dir)
	r, err := restorer.FromArchive(ctx, from, restorer.Options(opts))
	if err != nil {
		return RestoredNode{}, err
	}
	restored := RestoredNode{
		Node: r.Node, Cluster: r.Cluster, Unconfirmed: r.Unconfirmed, RevisionFloor: r.RevisionFloor,
		Missing: r.Missing, Stale: r.Stale, Damaged: r.Damaged, OldUsers: r.OldUsers, UsersTime: r.UsersTime,
	}
	for _, g := range r.Groups {
		restored.Groups = append(restored.Groups, RestoredGroup(g))
	}
	return restored, nil
}
