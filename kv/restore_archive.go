package kv

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/revisions"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/ledger"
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
	// MinRevision is a lower bound for the revisions of the new cluster. By default, the starting
	// revision is derived from the system clock, so that it exceeds the archived cluster's revisions.
	// RestoreArchive fails if that clock is more than a minute behind the latest time that the
	// archive covers. Setting MinRevision skips that check.
	MinRevision Revision
	// Step, if set, is called with the name of each step as that step begins. The steps are
	// "locating" (only if Revision is set), "verifying" and "restoring". For progress in bytes, use
	// archive.Options.Progress.
	Step func(name string)
	// FS is the file system that holds Dir. Default: the operating system's.
	FS vfs.FS
	// Rehearsal makes the new cluster an unrelated one, for a trial. It has no effect on the old cluster's
	// nodes and clients, and can't write to its archive. Otherwise the new cluster is the old one's successor,
	// which continues the archive after one backup with archive.BackupOptions.TakeOver.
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
	Stale []string `json:"stale,omitempty"`
	// Damaged names the damaged files that an older snapshot and the log have made up for.
	Damaged []string `json:"damaged,omitempty"`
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
// RestoreArchive verifies the data before it writes to Dir, and so reads the data at least twice.
// In place of a damaged snapshot it uses an older one and the log. After other damage, the error wraps an
// *archive.DamageError, and names the last time that can be restored. If opts requests a
// time or revision that no backup covers, the error wraps archive.ErrOutOfRange. If Dir already
// holds a node, the error wraps fs.ErrExist. You can retry a call that failed or was interrupted. A
// node cannot be started from a partly restored directory.
func RestoreArchive(ctx context.Context, from *archive.Archive, opts RestoreArchiveOptions) (RestoredNode, error) {
	if err := opts.Validate(); err != nil {
		return RestoredNode{}, err
	}
	if opts.Step == nil {
		opts.Step = func(string) {}
	}
	// node.Restore checks this too, but only after the archive has been read.
	if id, err := node.ReadIdentity(opts.FS, opts.Dir); err == nil && len(id.Groups) > 0 {
		return RestoredNode{}, fmt.Errorf("kv: %s already holds the node %s; restore into a new directory: %w",
			opts.Dir, id.Node, fs.ErrExist)
	}
	catalog, err := from.Open(ctx)
	if err != nil {
		return RestoredNode{}, err
	}
	plan, err := planRestore(ctx, catalog, opts)
	if err != nil {
		return RestoredNode{}, err
	}
	err = plan.write(ctx, func(backup node.RestoreOptions) error {
		_, err := node.Restore(ctx, backup)
		return err
	})
	if err != nil {
		return RestoredNode{}, err
	}
	return plan.result, nil
}

// restorePlan is a restore whose data has been verified.
type restorePlan struct {
	opts    RestoreArchiveOptions
	lineage []string
	groups  []archivedGroup
	// stores are the groups whose revision is raised.
	stores []node.GroupID
	result RestoredNode
}

func planRestore(ctx context.Context, catalog *archive.Catalog, opts RestoreArchiveOptions) (*restorePlan, error) {
	floor, err := floorAbove(catalog, opts.MinRevision)
	if err != nil {
		return nil, err
	}
	p := &restorePlan{opts: opts, lineage: catalog.Lineage, result: RestoredNode{
		Node: cmp.Or(opts.Node, defaultNode), Cluster: cmp.Or(opts.Cluster, catalog.Cluster), RevisionFloor: floor,
	}}
	if len(opts.Groups) > 0 {
		if err := checkChosenGroups(catalog, &opts); err != nil {
			return nil, err
		}
		catalog = catalog.Only(opts.Groups...)
	}
	p.groups, err = verifyGroups(ctx, catalog, &opts, &p.result)
	if isArchiveDamage(err) {
		return nil, explainDamage(ctx, catalog, opts, err)
	}
	for _, g := range p.groups {
		if g.Kind == archive.Store {
			p.stores = append(p.stores, g.ID)
		}
	}
	return p, err
}

// verifyGroups selects and reads what is to be restored, and describes it in result.
func verifyGroups(
	ctx context.Context, catalog *archive.Catalog, opts *RestoreArchiveOptions, result *RestoredNode,
) ([]archivedGroup, error) {
	series, groups, err := selectGroups(ctx, catalog, opts)
	if err != nil {
		return nil, err
	}
	for _, name := range opts.Groups {
		if !slices.ContainsFunc(groups, func(g archivedGroup) bool { return g.Name == name }) {
			return nil, fmt.Errorf("%w: group %q has no backup of that point", archive.ErrOutOfRange, name)
		}
	}
	result.Unconfirmed = series.Unconfirmed
	if opts.Time.IsZero() || opts.Time.After(series.Until) {
		result.Missing = series.Missing
	}
	opts.Step("verifying")
	for _, g := range groups {
		restored, err := g.verify(ctx)
		if err != nil {
			return nil, &groupError{g.Name, restored.Time, err}
		}
		result.Groups = append(result.Groups, restored)
		result.Damaged = append(result.Damaged, g.Damaged...)
		if g.Stale {
			result.Stale = append(result.Stale, g.Name)
		}
	}
	return groups, nil
}

// floorAbove returns a revision floor that takes the whole archive into account, including what is
// later than the restored point.
func floorAbove(catalog *archive.Catalog, minimum Revision) (Revision, error) {
	var known Revision
	var written time.Time
	for _, s := range catalog.Series {
		if s.Until.After(written) {
			written = s.Until
		}
		for _, g := range s.Groups {
			known = max(known, Revision(g.Ranges[len(g.Ranges)-1].LastRevision))
		}
	}
	return revisions.Floor(time.Now(), written, known, minimum)
}

// write passes the data to load.
func (p *restorePlan) write(ctx context.Context, load func(node.RestoreOptions) error) error {
	opts := &p.opts
	as := &p.result
	opts.Step("restoring")
	isStore := func(held node.HeldGroup) bool { return slices.Contains(p.stores, held.ID) }
	restore := node.RestoreOptions{
		Dir: opts.Dir, FS: opts.FS, ID: as.Node, Cluster: as.Cluster, Lineage: p.lineage, Rehearsal: opts.Rehearsal,
		Begin: beginStores(isStore, as.RevisionFloor), TrustClock: opts.MinRevision != 0,
	}
	for _, g := range p.groups {
		next, stop := iter.Pull2(g.records(ctx))
		defer stop()
		replica := node.ReplicaData{
			Group: node.HeldGroup{ID: g.ID, Name: g.Name, Machine: g.Kind != archive.Log, SegmentSize: g.SegmentSize},
			Base:  g.LogBase, Records: &recordChunks{next: next}, SnapshotAt: g.Base.ID,
		}
		if p := g.Placement; p != nil {
			replica.Placement = &node.Placement{Replicas: p.Replicas, Settings: string(p.Settings)}
		}
		if g.HasSnapshot {
			chunks := g.Chunks(ctx)
			defer chunks.Close()
			replica.Snapshot = chunks
		}
		restore.Replicas = append(restore.Replicas, replica)
	}
	return load(restore)
}

// archivedGroup is the part of a group's backups that is to be restored.
type archivedGroup struct {
	*archive.Reader
	// before is the first entry that is left out, or 0 if the Reader ends in the right place.
	before raft.Index
}

func (g archivedGroup) records(ctx context.Context) iter.Seq2[ledger.Record, error] {
	return func(yield func(ledger.Record, error) bool) {
		for record, err := range g.Records(ctx) {
			if err == nil && record.ID.Index == g.before || !yield(record, err) {
				return
			}
		}
	}
}

// verify reads everything that will be restored. It returns where that ends, or where the intact log ends.
func (g archivedGroup) verify(ctx context.Context) (RestoredGroup, error) {
	for err := g.verifySnapshot(ctx); err != nil; err = g.verifySnapshot(ctx) {
		if err := g.FallBack(ctx, err); err != nil {
			return RestoredGroup{}, err
		}
	}
	restored := RestoredGroup{
		Group: g.Group, Index: g.LogBase.ID.Index, Time: entryTime(g.LogBase.LogTime), Placement: g.Placement,
	}
	for record, err := range g.records(ctx) {
		if err != nil {
			return restored, err
		}
		restored.Index = record.ID.Index
		restored.Time = entryTime(record.Time)
	}
	return restored, nil
}

func (g archivedGroup) verifySnapshot(ctx context.Context) error {
	chunks := g.Chunks(ctx)
	defer chunks.Close()
	for {
		if _, err := chunks.Next(); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
	}
}

// entryTime converts an entry's time. The base of a new log has none.
func entryTime(nanoseconds int64) time.Time {
	if nanoseconds <= 0 {
		return time.Time{}
	}
	return time.Unix(0, nanoseconds).UTC()
}

// recordChunks packs records into the chunks of node.ReplicaData.Records.
type recordChunks struct {
	next  func() (ledger.Record, error, bool)
	chunk []byte
}

// Next implements statemachine.ChunkSource.
func (c *recordChunks) Next() ([]byte, error) {
	const chunkBytes = 256 << 10
	for c.chunk = c.chunk[:0]; len(c.chunk) < chunkBytes; {
		record, err, more := c.next()
		if err != nil {
			return nil, err
		}
		if !more {
			break
		}
		c.chunk = append(c.chunk, record.Raw...)
	}
	if len(c.chunk) == 0 {
		return nil, io.EOF
	}
	return c.chunk, nil
}
