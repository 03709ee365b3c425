package restorer

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/host/archiver"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/node"
)

// Automatic implements kv.ArchiveOptions.RestoreIfEmpty (docs/internals/adr/0012). All fields are required.
type Automatic struct {
	Inquiry *archiver.Inquiry
	// Settings are the node's options, with its ID.
	Settings *node.Options
	Groups   []DeclaredGroup
	Log      *slog.Logger
	// Progress receives how far a restore has come, and nil when it ends.
	Progress func(*fault.Progress)
	// Node returns the node that was opened with the options.
	Node func() *instance.Node
}

// DeclaredGroup is a group in the host's settings.
type DeclaredGroup struct {
	ID    node.GroupID
	Name  string
	Store bool
}

func (a *Automatic) declares(id node.GroupID) bool {
	return slices.ContainsFunc(a.Groups, func(g DeclaredGroup) bool { return g.ID == id })
}

func (a *Automatic) declaresName(name string) bool {
	return slices.ContainsFunc(a.Groups, func(g DeclaredGroup) bool { return g.Name == name })
}

// Prepare changes opts so that the node restores when it forms its cluster. A node without peers is restored
// right away, until ctx ends.
func (a *Automatic) Prepare(ctx context.Context, opts *node.Options) error {
	removeDownloads(opts.FS, opts.Dir)
	if opts.Join || opts.Replace != "" {
		return nil
	}
	if opts.RestoresAsFounder() {
		opts.Restore = func(ctx context.Context, load func(node.RestoreOptions) error) error {
			return a.restoreLatest(ctx, a.Node(), load)
		}
		return nil
	}
	switch id, err := node.ReadIdentity(opts.FS, opts.Dir); {
	case err == nil && len(id.Groups) > 0:
		return nil // The directory has data, which may be newer than the archive.
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return nil // It may have data. node.Open reports the error.
	}
	if err := a.Inquiry.Await(ctx, a.Log); err != nil {
		return err
	}
	return a.restoreLatest(ctx, nil, func(backup node.RestoreOptions) error {
		now := time.Now()
		if err := a.Inquiry.Claim(ctx, node.Term(now.UnixMicro())); err != nil {
			return err
		}
		backup.Clock = stoppedClock(now.UnixNano())
		if _, err := node.Restore(ctx, backup); err != nil {
			return err
		}
		a.Log.Warn("the node was empty, so the cluster was restored from its backup", "backup_time", backup.BackupTime)
		return nil
	})
}

// stoppedClock makes a restore begin the timeline that was claimed.
type stoppedClock int64

func (c stoppedClock) Wall() int64             { return int64(c) }
func (stoppedClock) Monotonic() node.Monotonic { return 0 }

// restoreLatest verifies the archive's latest state and passes it to load. It does nothing at a first start.
// founder is nil for a node without peers. Otherwise it is left to record the groups that other nodes will load.
func (a *Automatic) restoreLatest(
	ctx context.Context, founder *instance.Node, load func(node.RestoreOptions) error,
) error {
	var nodes int
	if founder != nil {
		nodes = a.Inquiry.SpreadOver()
	}
	postpones := func(g archivedGroup) bool {
		return archiver.IsSpread(g.Placement, nodes) && !g.Omitted && !a.declaresName(g.Name)
	}
	var step string
	defer a.Progress(nil)
	c, mayBeCopy, err := archiver.Latest(ctx, a.Inquiry.Archive, a.Inquiry.Owner, func(at archive.Progress) {
		a.Progress(&fault.Progress{Step: step + " group " + at.Group, Done: uint64(at.Done), Total: uint64(at.Total)})
	})
	if c == nil {
		return err
	}
	ctx, discard := keepDownloads(ctx, a.Settings.FS, a.Settings.Dir)
	defer discard()
	plan, err := planRestore(ctx, c, Options{
		Dir: a.Settings.Dir, FS: a.Settings.FS, Node: a.Settings.ID,
		Step: func(next string) {
			step = next
			a.Log.Info("restoring from the archive", "step", step)
		},
	}, postpones)
	if err != nil {
		return err
	}
	plan.replacesSource = !mayBeCopy
	plan.groups = slices.DeleteFunc(plan.groups, func(g archivedGroup) bool { return g.Omitted && !a.declares(g.ID) })
	for _, g := range a.Groups {
		if slices.Contains(plan.result.Missing, g.Name) {
			return fmt.Errorf("kv: the archive has no backup of group %q; to go on without it, restore by hand", g.Name)
		}
		if g.Store {
			plan.stores = append(plan.stores, g.ID)
		}
	}
	if r := &plan.result; r.Unconfirmed || len(r.Missing)+len(r.Stale)+len(r.Damaged) > 0 {
		a.Log.Warn("the archive is incomplete", "unconfirmed", r.Unconfirmed, "missing_groups", r.Missing,
			"stale_groups", r.Stale, "damaged_files", r.Damaged)
	}
	var readers []*archive.Reader
	for _, g := range plan.groups {
		readers = append(readers, g.Reader)
	}
	a.Inquiry.Reads(readers)
	series := c.Series[len(c.Series)-1]
	if founder != nil {
		var postponed []catalog.Restore
		for _, g := range plan.groups {
			if postpones(g) {
				postponed = append(postponed, resumed(series, g))
			}
		}
		setShare(postponed, shareOf(postponed, nodes))
		founder.Loader.Postpone(postponed)
		plan.groups = slices.DeleteFunc(plan.groups, postpones)
	}
	return plan.write(ctx, func(backup node.RestoreOptions) error {
		backup.BackupTime = lastBackup(series)
		return load(backup)
	})
}

// lastBackup returns the time of the newest backup of any group. Groups that lag behind it are reported as stale.
func lastBackup(s *archive.Series) time.Time {
	last := s.Until
	for _, g := range s.Groups {
		if until := g.Ranges[len(g.Ranges)-1].Until; until.After(last) {
			last = until
		}
	}
	return last.UTC()
}
