package restorer

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"iter"
	"path"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/backup/revisions"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/spool"
	"github.com/ledgerkv/ledgerkv/internal/offline/rebuild"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	nodemodel "github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// Options are kv.RestoreArchiveOptions, which documents and validates them. The two types convert to each other.
type Options struct {
	Dir            string
	Node           node.NodeID // required
	Cluster        string
	Time           time.Time
	Revision       model.Revision
	Store          string
	Groups         []string
	UsersStore     string
	DeclaredStores []node.HeldGroup
	OldUsers       bool
	MinRevision    model.Revision
	Step           func(name string)
	FS             vfs.FS
	Rehearsal      bool
}

// Result describes a restored directory; see kv.RestoredNode.
type Result struct {
	Node                    node.NodeID
	Cluster                 string
	Unconfirmed             bool
	RevisionFloor           model.Revision
	Groups                  []Group
	Missing, Stale, Damaged []string
	OldUsers                bool
	UsersTime               time.Time
}

// Group is kv.RestoredGroup, which documents it. The two types convert to each other.
type Group struct {
	archive.Group
	Index     raft.Index
	Time      time.Time
	Placement *archive.Placement
}

// FromArchive verifies an archive's groups and writes them to a new data directory; see kv.RestoreArchive.
func FromArchive(ctx context.Context, from *archive.Archive, opts Options) (Result, error) {
	if opts.Step == nil {
		opts.Step = func(string) {}
	}
	// node.Restore checks this too, but only after the archive has been read.
	if id, err := node.ReadIdentity(opts.FS, opts.Dir); err == nil && len(id.Groups) > 0 {
		return Result{}, fmt.Errorf("kv: %s already holds the node %s; restore into a new directory: %w",
			opts.Dir, id.Node, fs.ErrExist)
	}
	catalog, err := from.Open(ctx)
	if err != nil {
		return Result{}, err
	}
	ctx, discard := keepDownloads(ctx, opts.FS, opts.Dir)
	defer discard()
	plan, err := planRestore(ctx, catalog, opts, nil)
	if err != nil {
		return Result{}, err
	}
	plan.result.OldUsers = opts.OldUsers
	isEarlier := !opts.Time.IsZero() || opts.Revision != 0
	if isEarlier && !opts.OldUsers {
		if err := plan.takeLatestUsers(ctx, catalog); err != nil {
			return Result{}, err
		}
	}
	if isEarlier {
		if err := plan.takeLaterIDs(ctx, catalog); err != nil {
			return Result{}, err
		}
	}
	err = plan.write(ctx, func(backup node.RestoreOptions) error {
		_, err := node.Restore(ctx, backup)
		return err
	})
	if err != nil {
		return Result{}, err
	}
	return plan.result, nil
}

// downloadsDir has the archive's files from their verification until they are restored. It is in the node's directory,
// because that disk has to hold as much anyway.
const downloadsDir = "downloads.tmp"

// keepDownloads returns a context in which each of the archive's files is read once.
func keepDownloads(ctx context.Context, fsys vfs.FS, dir string) (_ context.Context, discard func()) {
	return spool.Begin(ctx, cmp.Or(fsys, fs.OS), path.Join(dir, downloadsDir))
}

// removeDownloads cleans up after a crash, since the node may go on to join a cluster instead of restoring again.
func removeDownloads(fsys vfs.FS, dir string) {
	_ = cmp.Or(fsys, fs.OS).RemoveAll(path.Join(dir, downloadsDir)) // node.Open reports an unusable directory.
}

// restorePlan is a restore whose data has been verified.
type restorePlan struct {
	opts    Options
	lineage []string
	groups  []archivedGroup
	// stores are the groups whose revision is raised.
	stores []node.GroupID
	// userCommands replace the users of a store.
	userCommands map[node.GroupID][][]byte
	// ids has the counters of each store's tables.
	ids    map[node.GroupID]map[string]int64
	result Result
	// trustClock lets entries be dated in the future.
	trustClock bool
	// replacesSource is set if the archive has shown that its cluster is gone. Otherwise the stores begin paused.
	replacesSource bool
}

// planRestore verifies the groups that a restore loads. If postpones is not nil, it selects groups to leave unread.
func planRestore(
	ctx context.Context, catalog *archive.Catalog, opts Options, postpones func(archivedGroup) bool,
) (*restorePlan, error) {
	floor, err := floorAbove(catalog, opts.MinRevision)
	if err != nil {
		return nil, err
	}
	p := &restorePlan{opts: opts, lineage: catalog.Lineage, result: Result{
		Node: opts.Node, Cluster: cmp.Or(opts.Cluster, catalog.Cluster), RevisionFloor: floor,
	}}
	p.trustClock = opts.MinRevision != 0 || confirmsClock(catalog, time.Now())
	if len(opts.Groups) > 0 {
		if err := checkChosenGroups(catalog, &opts); err != nil {
			return nil, err
		}
		catalog = catalog.Only(opts.Groups...)
	}
	p.groups, err = verifyGroups(ctx, catalog, &opts, &p.result, postpones)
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
	ctx context.Context, catalog *archive.Catalog, opts *Options, result *Result, postpones func(archivedGroup) bool,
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
		if g.Stale {
			result.Stale = append(result.Stale, g.Name)
		}
		if postpones != nil && postpones(g) {
			continue
		}
		wasStale := g.Stale
		restored, err := g.verify(ctx)
		if err != nil {
			return nil, &groupError{g.Name, restored.Time, err}
		}
		result.Groups = append(result.Groups, restored)
		result.Damaged = append(result.Damaged, g.Damaged...)
		if g.Stale && !wasStale { // Reading the log has found misdated entries.
			result.Stale = append(result.Stale, g.Name)
		}
	}
	return groups, nil
}

// floorAbove returns a revision floor that takes the whole archive into account, including what is
// later than the restored point.
func floorAbove(catalog *archive.Catalog, minimum model.Revision) (model.Revision, error) {
	var known model.Revision
	var written time.Time
	for _, s := range catalog.Series {
		if s.Until.After(written) {
			written = s.Until
		}
		for _, g := range s.Groups {
			known = max(known, model.Revision(g.Ranges[len(g.Ranges)-1].LastRevision))
		}
	}
	return revisions.Floor(time.Now(), written, known, minimum)
}

// confirmsClock reports whether an archive shows that an entry from the future is wrong, rather than the clock. The new
// terms and revisions come from the clock, so it must be past all archived ones. It must also agree with a complete
// backup's time, which floorAbove has checked if there is one.
func confirmsClock(catalog *archive.Catalog, now time.Time) (confirmed bool) {
	for _, s := range catalog.Series {
		highest := int64(s.Timeline)
		for _, g := range s.Groups {
			highest = max(highest, g.Ranges[len(g.Ranges)-1].LastRevision)
		}
		if highest >= now.UnixMicro() {
			return false
		}
		confirmed = confirmed || s.Until.Unix() > 0
	}
	return confirmed
}

// write passes the data to load.
func (p *restorePlan) write(ctx context.Context, load func(node.RestoreOptions) error) error {
	opts := &p.opts
	as := &p.result
	opts.Step("restoring")
	spool.From(ctx).BeginLastPass()
	restore := node.RestoreOptions{
		Dir: opts.Dir, FS: opts.FS, ID: as.Node, Cluster: as.Cluster, Lineage: p.lineage, Rehearsal: opts.Rehearsal,
		Begin: p.begin, TrustClock: p.trustClock,
	}
	for _, g := range p.groups {
		next, stop := iter.Pull2(g.records(ctx))
		defer stop()
		replica := node.ReplicaData{
			Group: node.HeldGroup{ID: g.ID, Name: g.Name, Machine: g.Kind != archive.Log, SegmentSize: g.SegmentSize},
			Base:  g.LogBase, Records: &recordChunks{next: next}, SnapshotAt: g.Base.ID,
		}
		// At an earlier point, the latest ages would at once expire what the restore is meant to bring back.
		if slices.ContainsFunc(as.Groups, func(r Group) bool { return r.ID == g.ID && r.Index == g.Last.ID.Index }) {
			replica.Ages = g.Ages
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
	// The node would create a missing store at revision 1, and so repeat the fencing tokens that clients have seen.
	for _, store := range opts.DeclaredStores {
		isRestored := func(r node.ReplicaData) bool { return r.Group.ID == store.ID || r.Group.Name == store.Name }
		if !slices.ContainsFunc(restore.Replicas, isRestored) {
			restore.Replicas = append(restore.Replicas, node.ReplicaData{Group: store})
			p.stores = append(p.stores, store.ID)
		}
	}
	return load(restore)
}

// begin is the plan's model.BeginFunc. The users are replaced in the log, before the directory can be opened, so that
// every replica and every later backup has the change.
func (p *restorePlan) begin(g node.HeldGroup, now, written time.Time) (nodemodel.FirstCommand, error) {
	if !slices.Contains(p.stores, g.ID) {
		return nodemodel.FirstCommand{}, nil
	}
	first, err := RaiseRevision(now, written, 0, p.result.RevisionFloor)
	first.Before = p.userCommands[g.ID]
	if s := p.store(g.Name); s != nil {
		// The puts come first, so that they get their revisions again, under the users and quotas that they had.
		first.Before = slices.Concat(s.part, first.Before)
	}
	switch {
	case p.opts.Rehearsal:
		first = then(first, pauseStore())
	case !p.replacesSource:
		first = then(first, pauseUntilTakeover(cmp.Or(p.lineage...), p.result.RevisionFloor)...)
	}
	return then(first, counterCommands(p.ids[g.ID])...), err
}

// archivedGroup is the part of a group's backups that is to be restored.
type archivedGroup struct {
	*archive.Reader
	// before is the first entry that is left out, or 0 if the Reader ends in the right place.
	before raft.Index
	// part has the puts of that entry that are restored all the same.
	part [][]byte
	// end is the last entry that verify has read.
	end ledger.Tip
}

func (g archivedGroup) records(ctx context.Context) iter.Seq2[ledger.Record, error] {
	return func(yield func(ledger.Record, error) bool) {
		for record, err := range g.Records(ctx) {
			if err == nil && record.ID.Index == g.before {
				return
			}
			if !yield(record, err) {
				return
			}
		}
	}
}

// verify reads everything that will be restored. It returns where that ends, or where the intact log ends.
func (g *archivedGroup) verify(ctx context.Context) (Group, error) {
	for err := g.verifySnapshot(ctx); err != nil; err = g.verifySnapshot(ctx) {
		if err := g.FallBack(ctx, err); err != nil {
			return Group{}, err
		}
	}
	restored := Group{
		Group: g.Group, Index: g.LogBase.ID.Index, Time: entryTime(g.LogBase.LogTime), Placement: g.Placement,
	}
	g.end = rebuild.TipOf(g.LogBase)
	for record, err := range g.records(ctx) {
		if err != nil {
			return restored, err
		}
		g.end = ledger.Tip{ID: record.ID, End: record.End(), Checksum: record.Checksum, Time: record.Time}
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
