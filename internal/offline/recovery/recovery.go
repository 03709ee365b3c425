package recovery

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

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/fs/journal"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/offline/rebuild"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// ErrDamageNotAccepted means that a recovery would lose data, and Options.AcceptDamage is not set.
var ErrDamageNotAccepted = errors.New(
	"node: the survivors are damaged or incomplete, and a recovery would give up data")

// Options are the settings of Run. Their public form, node.RecoverOptions, documents and validates them.
type Options struct {
	Dir          string
	Others       []string
	DryRun       bool
	AcceptDamage bool
	FS           fs.FS
	Rehearsal    bool
	Applied      func(ctx context.Context, dir string, places []statemachine.Place) ([]raft.Index, error)
	Checkpointer statemachine.Checkpointer
}

// Report describes the new cluster. Its public form is model.Recovery.
type Report struct {
	Node     raft.NodeID
	Timeline raft.Term
	Groups   []GroupReport
	Notes    []string
}

// GroupReport describes where a group continues. Its public form is node.RecoveredGroup.
type GroupReport struct {
	datadir.Group
	Last    raft.EntryID
	Time    time.Time
	From    raft.NodeID
	Missing []raft.NodeID
	Lost    []string
}

// Run recovers opts.Dir in place. With ErrDamageNotAccepted it also returns a report of what would be lost.
func Run(ctx context.Context, opts Options, start rebuild.Timeline) (report *Report, err error) {
	r := &recovery{opts: opts, start: start}
	defer func() { err = errors.Join(err, r.unlock()) }()
	if err := r.survey(ctx); err != nil {
		return nil, err
	}
	if err := r.decide(ctx); err != nil {
		return nil, err
	}
	if err := r.checkPresent(); err != nil {
		return nil, err
	}
	own := r.survivors[0]
	r.report.Node, r.report.Timeline = own.id.Node, r.start.Term
	if lost := r.losses(); len(lost) > 0 && !opts.AcceptDamage {
		return &r.report, fmt.Errorf("%w: %s; nothing was changed", ErrDamageNotAccepted, strings.Join(lost, "; "))
	}
	if opts.DryRun {
		return &r.report, nil
	}
	if err := r.apply(ctx, &rebuild.Dir{FS: cmp.Or(opts.FS, fs.OS), Path: own.dir, ID: own.id}); err != nil {
		return nil, fmt.Errorf("node: recovering %s: %w; fix the cause and run the recovery again", own.dir, err)
	}
	return &r.report, nil
}

// recovery is the state of Run.
type recovery struct {
	opts  Options
	start rebuild.Timeline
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
	catalogHolders []raft.NodeID
	// groups are those of all survivors, sorted by ID. choices omits those that stay without a replica.
	groups  []datadir.Group
	choices []*choice
	// unlisted are the directories in groups/ that belong to none of groups.
	unlisted []string
	report   Report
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
		r.start.Term = max(r.start.Term, s.highestTerm()+1)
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
			c.first, err = r.start.Follow(g, c.last().ID.Term, c.last().Time)
		}
		if err != nil {
			return err
		}
		r.choices = append(r.choices, c)
		r.report.Groups = append(r.report.Groups, r.describe(c, copies))
		if !c.inPlace && own.holds(g.ID) {
			r.notef("the old replica of group %q is kept in %s; remove it once you don't need it",
				g.Name, path.Join(own.dir, datadir.ReplacedDir))
		}
	}
	slices.SortStableFunc(r.report.Groups, func(a, b GroupReport) int { return cmp.Compare(a.ID, b.ID) })
	for _, name := range own.groupDirs {
		if !slices.ContainsFunc(r.groups, func(g datadir.Group) bool { return datadir.ReplicaName(g.ID) == name }) {
			r.unlisted = append(r.unlisted, name)
			r.notef("groups/%s belongs to no current group; it is kept in %s",
				name, path.Join(own.dir, datadir.ReplacedDir))
		}
	}
	return nil
}

// apply changes the directory.
func (r *recovery) apply(ctx context.Context, d *rebuild.Dir) error {
	// No engine has state under an epoch taken from the clock, even after an interrupted installation.
	epoch := min(max(r.survivors[0].highestEngineEpoch()+2, uint64(max(r.start.Now.Unix(), 0))), math.MaxUint32)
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
		at := rebuild.Cut{After: c.last().ID.Index, First: c.first}
		if c.inPlace && c.group.Machine && !c.keepsState {
			at.EngineEpoch = epoch
		}
		err := r.install(d, c)
		if err == nil {
			err = d.Begin(c.group, r.start, at)
		}
		if err != nil {
			return fmt.Errorf("group %q: %w", c.group.Name, err)
		}
	}
	for _, name := range []string{datadir.StagingDir, datadir.JoinedFile, datadir.RunsFile, datadir.SecondRunsFile} {
		if err := d.FS.RemoveAll(path.Join(d.Path, name)); err != nil {
			return err
		}
	}
	if err := d.FS.SyncDir(d.Path); err != nil {
		return err
	}
	return d.Publish(r.start.Term, r.groups, &r.parent, r.opts.Rehearsal)
}

// unusedName returns a name for a group's directory that no earlier run has used.
func (r *recovery) unusedName(d *rebuild.Dir, parent, name string) string {
	for n := r.start.Term; ; n++ {
		dir := path.Join(d.Path, parent, fmt.Sprintf("%s-%d", name, n))
		if _, err := d.FS.List(dir); err != nil {
			return dir
		}
	}
}

// stage builds a group's new replica. It gets its name once it is complete.
func (r *recovery) stage(ctx context.Context, d *rebuild.Dir, c *choice, engineEpoch uint64) error {
	temp := path.Join(d.Path, datadir.StagingDir, "replica.tmp")
	if err := d.FS.RemoveAll(temp); err != nil {
		return err
	}
	data, release, err := c.open(ctx)
	if err != nil {
		return err
	}
	defer release()
	tip, err := d.Build(ctx, temp, data, engineEpoch)
	if err == nil && tip.ID != c.last().ID {
		err = fmt.Errorf("the copy ends with entry %v, expected %v", tip.ID, c.last().ID)
	}
	if err != nil {
		return errors.Join(err, d.FS.RemoveAll(temp))
	}
	c.staged = r.unusedName(d, datadir.StagingDir, datadir.ReplicaName(c.group.ID))
	return rebuild.Move(d.FS, temp, c.staged)
}

// mark keeps the directory from being opened until the recovery is complete. It then empties the
// journal, whose writes must not reach files that are changed or replaced.
func (r *recovery) mark(d *rebuild.Dir) error {
	id := *d.ID
	id.RecoveringFrom, id.Groups = cmp.Or(id.RecoveringFrom, r.start.Term), r.groups
	id.Journaled = id.Journaled && r.survivors[0].journalFault == nil
	if err := id.Save(d.FS, d.Path); err != nil {
		return err
	}
	d.ID = &id
	if !id.Journaled {
		return d.FS.RemoveAll(path.Join(d.Path, journal.Name)) // the next start creates one
	}
	files, _, err := journal.Open(d.FS,
		journal.Options{Dir: d.Path, ID: id.Directory, Exists: true, Seed: uint64(r.start.Term), Sequential: true})
	if err != nil {
		return datadir.AsLedgerCorruption(err)
	}
	return files.Close()
}

// install moves a staged replica into place.
func (r *recovery) install(d *rebuild.Dir, c *choice) error {
	if c.inPlace {
		return nil
	}
	if r.survivors[0].holds(c.group.ID) {
		if err := r.setAside(d, datadir.ReplicaName(c.group.ID)); err != nil {
			return err
		}
	}
	return rebuild.Move(d.FS, c.staged, datadir.Replica(d.Path, c.group.ID))
}

func (r *recovery) setAside(d *rebuild.Dir, name string) error {
	return rebuild.Move(d.FS, path.Join(d.Path, datadir.GroupsDir, name), r.unusedName(d, datadir.ReplacedDir, name))
}
