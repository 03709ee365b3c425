package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/fs"
	"github.com/ledgerkv/ledgerkv/internal/fs/journal"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// Recover reads all survivors (recover_survey.go), decides where each group continues
// (recover_choice.go), and then changes the directory in these steps:
//
//  1. Replicas that need other survivors' data are built in recovering/.
//  2. The node file is marked, so that the directory no longer opens.
//  3. The journal is replayed, the new replicas are moved into place, and each log gets the first
//     entries of the timeline.
//  4. The node file of the new timeline is written.
//
// A run after a crash ignores the entries of step 3, and treats the replicas of step 1 as more
// survivors.

// ErrDamageNotAccepted means that a recovery would lose data that a surviving node once held.
// Nothing was changed. See RecoverOptions.AcceptDamage.
var ErrDamageNotAccepted = errors.New(
	"node: the survivors are damaged or incomplete, and a recovery would give up data")

const (
	// maxSurvivors bounds the directories of one recovery.
	maxSurvivors = 64
	// stagingDir holds replicas that Recover is building, and replacedDir those that it has replaced.
	stagingDir  = "recovering"
	replacedDir = "replaced"
)

// RecoverOptions are the settings of Recover. Zero values mean the defaults.
type RecoverOptions struct {
	// Dir is the data directory of the surviving node that becomes the new cluster's only member.
	// Required.
	Dir string
	// Others are the directories of up to 63 other surviving nodes, or copies of those directories.
	// Recover only reads them.
	Others []string
	// DryRun makes Recover change nothing, and only report what it would do.
	DryRun bool
	// AcceptDamage lets Recover proceed even if some entries are unreadable on all surviving nodes.
	// The affected group loses those entries. A group with no readable data starts empty.
	// So does a group that is placed only on nodes that are not among the survivors.
	AcceptDamage bool
	// FS, Clock, Begin, TrustClock and Rehearsal are as in [RestoreOptions].
	FS         vfs.FS
	Clock      Clock
	Begin      BeginFunc
	TrustClock bool
	Rehearsal  bool
	// Applied, if not nil, reports how far the on-disk state machines of a surviving node have
	// applied their logs. dir is that node's data directory. Each element of places locates one state
	// machine. For each place, Applied returns the index of the last applied entry, or 0 if the place
	// holds no state. Applied must not modify anything. Recover keeps a state machine's on-disk state
	// only if its applied index lies within the recovered log. A state that is not kept is rebuilt
	// from a snapshot and the log when the node starts.
	Applied func(ctx context.Context, dir string, places []statemachine.Place) ([]Index, error)
	// Checkpointer reads the survivors' checkpoints; for stores, it is a kv.Factory. If it is nil and a
	// checkpoint is needed, Recover fails and changes nothing.
	Checkpointer statemachine.Checkpointer
}

// Validate checks the options. It returns the problems that it finds as one error, or nil if it
// finds none.
func (o RecoverOptions) Validate() error {
	var faults []error
	fault := func(format string, args ...any) { faults = append(faults, fmt.Errorf("node: "+format, args...)) }
	dirs := append([]string{o.Dir}, o.Others...)
	if len(dirs) > maxSurvivors {
		fault("%d directories to recover from, expected at most %d", len(dirs), maxSurvivors)
	}
	for i, dir := range dirs {
		if dir == "" {
			fault("RecoverOptions.Dir or one of RecoverOptions.Others is empty")
		} else if slices.ContainsFunc(dirs[:i], func(d string) bool { return path.Clean(d) == path.Clean(dir) }) {
			fault("the directory %s is given twice", dir)
		}
	}
	return errors.Join(faults...)
}

// Recovery describes the cluster that [Recover] creates, and the data that may have been lost.
type Recovery struct {
	// Node is the only member of the new cluster. Timeline is the Raft term in which that cluster
	// begins; see [Node.Timeline].
	Node     NodeID
	Timeline Term
	// Groups describes each recovered group, sorted by group ID.
	Groups []RecoveredGroup
	// Notes describe damage that was found, and files that were set aside.
	Notes []string
}

// RecoveredGroup describes a group's last recovered entry, and the data that the group may have
// lost.
type RecoveredGroup struct {
	HeldGroup
	// Last is the last entry that survived. Time is when that entry was appended. Both are zero if
	// no entry survived. The entries up to Last count as committed, even those that were never
	// acknowledged to their writers.
	Last EntryID
	Time time.Time
	// From is the surviving node whose data supplied the last recovered entry.
	From NodeID
	// Missing are the voters whose replicas were not available, or were known to have lost data.
	// Any entries that they acknowledged after Last are lost.
	Missing []NodeID
	// Lost describes the data that survivors once held but that cannot be recovered.
	Lost []string
}

// Recover restarts a cluster that has permanently lost its quorum. It converts the directory of one
// stopped, surviving node, in place, into a single-node cluster with all groups. Each group
// continues from the most up-to-date usable log among the surviving nodes. Damaged entries in that
// log are replaced with intact copies from the other survivors.
//
// After Recover, you can start the node with its old options. Other nodes join the new cluster with
// empty directories, and can have any IDs. The recovered node refuses members that still use their
// old directories. Such a member stops permanently with [ErrSuperseded] once it has dialed the
// recovered node and recognized that node as a member of the old cluster.
//
// The new cluster is the old one's successor, and builds a new catalog. So Recover also helps if only
// the catalog has lost its quorum. A group stays dropped if a survivor knows that it was dropped.
//
// Writes that only the lost nodes held are gone. Make sure that those nodes stay down. Recover does
// not notify them. If a majority of the old members runs and cannot contact the recovered node,
// those members elect a leader, and you have two separate clusters.
//
// Recover reads all the survivors' logs in full. It changes nothing if a directory is in use or
// belongs to another cluster. Unless TrustClock is set, it also changes nothing if the clock is
// more than a minute behind the time of a group's last entry. If Recover fails with
// ErrDamageNotAccepted, it still returns a Recovery that describes what would be lost. If Recover
// is interrupted or fails for another reason, fix the cause and run Recover again.
func Recover(ctx context.Context, opts RecoverOptions) (report *Recovery, err error) {
	if err := opts.Validate(); err != nil {
		return nil, err
	}
	o := Options{FS: opts.FS, Clock: opts.Clock}
	o.setDefaults()
	r := &recovery{opts: opts, start: newTimelineStart(o.Clock, opts.TrustClock, opts.Begin)}
	defer func() { err = errors.Join(err, r.unlock()) }()
	if err := r.survey(ctx); err != nil {
		return nil, err
	}
	if err := r.decide(ctx); err != nil {
		return nil, err
	}
	own := r.survivors[0]
	r.report.Node, r.report.Timeline = own.id.Node, r.start.term
	if lost := r.losses(); len(lost) > 0 && !opts.AcceptDamage {
		return &r.report, fmt.Errorf("%w: %s; nothing was changed", ErrDamageNotAccepted, strings.Join(lost, "; "))
	}
	if opts.DryRun {
		return &r.report, nil
	}
	if err := r.apply(ctx, &offlineDir{fs: o.FS, dir: own.dir, id: own.id}); err != nil {
		return nil, fmt.Errorf("node: recovering %s: %w; fix the cause and run the recovery again", own.dir, err)
	}
	return &r.report, nil
}

// recovery is a run of Recover.
type recovery struct {
	opts  RecoverOptions
	start timelineStart
	// survivors begins with the one that is recovered.
	survivors []*survivor
	// parent has the lineage, placements and tombstones of the lost cluster. lostID says why it has no ID,
	// if damage is the reason.
	parent identity.File
	lostID string
	// catalog is empty if no survivor has a readable one.
	catalog       *catalog.State
	catalogIntact bool
	// catalogHolders are the survivors whose replica of the catalog is intact.
	catalogHolders []NodeID
	// groups are those of all survivors, sorted by ID. choices omits those that stay without a replica.
	groups  []HeldGroup
	choices []*choice
	// unlisted are the directories in groups/ that belong to none of groups.
	unlisted []string
	report   Recovery
}

func (r *recovery) notef(format string, args ...any) {
	r.report.Notes = append(r.report.Notes, fmt.Sprintf(format, args...))
}

func (r *recovery) losses() (lost []string) {
	if r.lostID != "" {
		lost = append(lost, r.lostID)
	}
	for _, g := range r.report.Groups {
		for _, text := range g.Lost {
			lost = append(lost, fmt.Sprintf("group %q: %s", g.Name, text))
		}
	}
	return lost
}

// decide chooses where each group continues, and completes the report.
func (r *recovery) decide(ctx context.Context) error {
	own := r.survivors[0]
	for _, s := range r.survivors {
		r.start.term = max(r.start.term, s.highestTerm()+1)
	}
	for _, g := range r.groups {
		var copies []*survivingReplica
		for _, s := range r.survivors {
			copies = append(copies, s.replicas[g.ID]...)
		}
		if len(copies) == 0 && r.parent.Group(g.ID).Placement == nil && !r.opts.AcceptDamage {
			r.notef("no survivor has the directory of group %q, so it is left out; accept the damage to start it empty",
				g.Name)
			continue
		}
		copies = slices.DeleteFunc(copies, func(x *survivingReplica) bool { return x.isDormant(g.ID) })
		c, err := r.choose(ctx, g, copies)
		if err == nil {
			c.first, err = r.start.follow(g, c.last().ID.Term, c.last().Time)
		}
		if err != nil {
			return err
		}
		r.choices = append(r.choices, c)
		r.report.Groups = append(r.report.Groups, r.describe(c, copies))
		if !c.inPlace && own.holds(g.ID) {
			r.notef("the old replica of group %q is kept in %s; remove it once you don't need it",
				g.Name, path.Join(own.dir, replacedDir))
		}
	}
	slices.SortStableFunc(r.report.Groups, func(a, b RecoveredGroup) int { return cmp.Compare(a.ID, b.ID) })
	for _, name := range own.groupDirs {
		if !slices.ContainsFunc(r.groups, func(g HeldGroup) bool { return groupDirName(g.ID) == name }) {
			r.unlisted = append(r.unlisted, name)
			r.notef("groups/%s belongs to no current group; it is kept in %s", name, path.Join(own.dir, replacedDir))
		}
	}
	return nil
}

// apply changes the directory.
func (r *recovery) apply(ctx context.Context, d *offlineDir) error {
	// No engine has state under an epoch taken from the clock, even after an interrupted installation.
	epoch := min(max(r.survivors[0].highestEngineEpoch()+2, uint64(max(r.start.now.Unix(), 0))), math.MaxUint32)
	for _, c := range r.choices {
		if !c.inPlace {
			if err := r.stage(ctx, d, c, epoch); err != nil {
				return fmt.Errorf("copying group %q: %w", c.group.Name, err)
			}
		}
	}
	if err := r.mark(d); err != nil {
		return err
	}
	if err := r.saveParent(d); err != nil {
		return err
	}
	for _, name := range r.unlisted {
		if err := r.setAside(d, name); err != nil {
			return err
		}
	}
	for _, c := range r.choices {
		at := timelineCut{after: c.last().ID.Index, first: c.first}
		if c.inPlace && c.group.Machine && !c.keepsState {
			at.engineEpoch = epoch
		}
		err := r.install(d, c)
		if err == nil {
			err = d.begin(c.group, r.start, at)
		}
		if err != nil {
			return fmt.Errorf("group %q: %w", c.group.Name, err)
		}
	}
	for _, name := range []string{stagingDir, "JOINED", "RUNS"} {
		if err := d.fs.RemoveAll(path.Join(d.dir, name)); err != nil {
			return err
		}
	}
	if err := d.fs.SyncDir(d.dir); err != nil {
		return err
	}
	return d.publish(r.start.term, r.groups, &r.parent, r.opts.Rehearsal)
}

// unusedName returns a name for a group's directory that no earlier run has used.
func (r *recovery) unusedName(d *offlineDir, parent, name string) string {
	for n := r.start.term; ; n++ {
		dir := path.Join(d.dir, parent, fmt.Sprintf("%s-%d", name, n))
		if _, err := d.fs.List(dir); err != nil {
			return dir
		}
	}
}

// stage builds a group's new replica. It gets its name once it is complete.
func (r *recovery) stage(ctx context.Context, d *offlineDir, c *choice, engineEpoch uint64) error {
	temp := path.Join(d.dir, stagingDir, "replica.tmp")
	if err := d.fs.RemoveAll(temp); err != nil {
		return err
	}
	data, release, err := c.open(ctx)
	if err != nil {
		return err
	}
	defer release()
	tip, err := d.build(ctx, temp, data, engineEpoch)
	if err == nil && tip.ID != c.last().ID {
		err = fmt.Errorf("the copy ends with entry %v, expected %v", tip.ID, c.last().ID)
	}
	if err != nil {
		return errors.Join(err, d.fs.RemoveAll(temp))
	}
	c.staged = r.unusedName(d, stagingDir, groupDirName(c.group.ID))
	return moveDir(d.fs, temp, c.staged)
}

// mark keeps the directory from being opened until the recovery is complete. It then empties the
// journal, whose writes must not reach files that are changed or replaced.
func (r *recovery) mark(d *offlineDir) error {
	id := *d.id
	id.recoveringFrom, id.Groups = cmp.Or(id.recoveringFrom, r.start.term), r.groups
	id.Journaled = id.Journaled && r.survivors[0].journalFault == nil
	if err := id.save(d.fs, d.dir); err != nil {
		return err
	}
	if d.id = &id; !id.Journaled {
		return d.fs.RemoveAll(path.Join(d.dir, journal.Name)) // the next start creates one
	}
	files, _, err := journal.Open(d.fs,
		journal.Options{Dir: d.dir, ID: id.Directory, Exists: true, Seed: uint64(r.start.term), Sequential: true})
	if err != nil {
		return asLedgerCorruption(err)
	}
	return files.Close()
}

// install moves a staged replica into place.
func (r *recovery) install(d *offlineDir, c *choice) error {
	if c.inPlace {
		return nil
	}
	if r.survivors[0].holds(c.group.ID) {
		if err := r.setAside(d, groupDirName(c.group.ID)); err != nil {
			return err
		}
	}
	return moveDir(d.fs, c.staged, groupDirIn(d.dir, c.group.ID))
}

func (r *recovery) setAside(d *offlineDir, name string) error {
	return moveDir(d.fs, path.Join(d.dir, "groups", name), r.unusedName(d, replacedDir, name))
}

// moveDir durably renames a directory, and creates the new parent if necessary.
func moveDir(fsys fs.FS, from, to string) error {
	if err := fsys.MkdirAll(path.Dir(to)); err != nil {
		return err
	}
	if err := fsys.Rename(from, to); err != nil {
		return err
	}
	return errors.Join(fsys.SyncDir(path.Dir(to)), fsys.SyncDir(path.Dir(from)))
}
