package restorer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/spool"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
)

// This file is the caller's side of kv.Host.RestoreGroup: it chooses and verifies the data, records the group, and
// waits while the group's nodes load it.

const (
	// backupWait, plus three intervals, is how long the archive may take to show a group's creation or drop.
	backupWait = 10 * time.Second
	// archivePoll and catalogPoll pace the waits for the archive and for the group's nodes.
	archivePoll = 500 * time.Millisecond
	catalogPoll = 20 * time.Millisecond
)

// RestoreGroup creates a group from the archive, and returns its ID once it has started.
func (l *Loader) RestoreGroup(ctx context.Context, r model.GroupRestore) (node.GroupID, error) {
	r.From = cmp.Or(r.From, r.Name)
	if l.Archive.Storage == nil {
		return 0, refusal("archive", nil, "expected a node with an archive, found none on %s", l.Node.ID())
	}
	groups := catalog.LoaderOf(l.Node)
	if err := groups.Check(ctx, r.Name); err != nil {
		return 0, err
	}
	c, err := l.awaitBackup(ctx, r)
	if err != nil {
		return 0, explainArchive(err)
	}
	g, source, err := chooseSource(ctx, c, r)
	if err != nil {
		return 0, explainArchive(err)
	}
	floor, err := floorAbove(c, 0)
	if err != nil {
		return 0, err
	}
	definition := node.NewGroup{Name: r.Name, Machine: g.Kind == archive.Store, SegmentSize: g.SegmentSize}
	if p := g.Placement; p != nil {
		definition.Placement = node.Placement{Replicas: p.Replicas, Settings: string(p.Settings)}
	}
	begin := beginStores(func(node.HeldGroup) bool { return true }, floor)
	id, err := groups.Create(ctx, definition, source, confirmsClock(c, time.Now()), begin)
	if err != nil {
		return 0, err
	}
	return id, l.awaitStart(ctx, id)
}

func refusal(field string, cause error, format string, args ...any) error {
	return &model.InvalidError{Field: field, Err: cause, Problem: fmt.Sprintf(format, args...)}
}

// ReadError is a failure to read the archive that says nothing about the request. Nothing was done.
type ReadError struct{ error }

// Unwrap returns the failure.
func (e ReadError) Unwrap() error { return e.error }

// explainArchive tells the errors that the caller can correct from those of the storage.
func explainArchive(err error) error {
	switch {
	case errors.As(err, new(*model.InvalidError)):
		return err
	case isLasting(err):
		return refusal("archive", err, "%s", strings.TrimPrefix(err.Error(), "archive: "))
	}
	return ReadError{err}
}

// isLasting reports whether another attempt to read the archive would fail in the same way.
func isLasting(err error) bool {
	lasting := []error{archive.ErrEmpty, archive.ErrEncrypted, archive.ErrOutOfRange, archive.ErrOtherCluster}
	return isArchiveDamage(err) || slices.ContainsFunc(lasting, func(target error) bool { return errors.Is(err, target) })
}

// awaitBackup returns the archive's catalog, once that shows the latest creation or drop of the group.
func (l *Loader) awaitBackup(ctx context.Context, r model.GroupRestore) (*archive.Catalog, error) {
	patience := backupWait + 3*l.Archive.BackupInterval()
	from := l.Archive.Reader(func(at archive.Progress) {
		step := &fault.Progress{Step: "verifying the backup", Done: uint64(at.Done), Total: uint64(at.Total)}
		fault.ReportProgress(ctx, step)
	})
	for deadline := time.Now().Add(patience); ; {
		c, err := from.Open(ctx)
		if err != nil {
			return nil, err
		}
		if err := l.checkOwner(c); err != nil {
			return nil, err
		}
		behind := l.findLag(c, r, patience)
		switch {
		case behind == "" && mayGrow(c, r, patience) && time.Now().Before(deadline):
		case behind == "":
			return c, nil
		case time.Now().After(deadline):
			return nil, fmt.Errorf("%w: %s; see this node's problems, or give a time: %s",
				archive.ErrOutOfRange, behind, describeTimes(c, r.From))
		}
		fault.ReportProgress(ctx, &fault.Progress{Step: "waiting for the next backup"})
		if err := clock.Sleep(ctx, archivePoll); err != nil {
			return nil, err
		}
	}
}

// mayGrow reports whether the nodes of a group that was just dropped have yet to add its last writes. The archive dates
// a drop before that. They may never do so, for example if they are lost, so this is no reason to refuse a restore.
func mayGrow(c *archive.Catalog, r model.GroupRestore, patience time.Duration) bool {
	return slices.ContainsFunc(c.Series[len(c.Series)-1].Groups, func(g archive.GroupRanges) bool {
		concerned := g.Name == r.From && (r.Time.IsZero() || r.Time.After(g.Ranges[len(g.Ranges)-1].Until))
		return concerned && g.Writer != "" && time.Since(g.Dropped) < patience
	})
}

// checkOwner refuses the archive of an unrelated cluster. A rehearsal has forgotten where it came from.
func (l *Loader) checkOwner(c *archive.Catalog) error {
	own := l.Node.Lineage()
	related := slices.ContainsFunc(c.Lineage, func(id string) bool { return slices.Contains(own, id) })
	if related || l.Node.Rehearsal() || (len(c.Lineage) == 0 && c.Cluster == l.Cluster) {
		return nil
	}
	return archive.ErrOtherCluster
}

// findLag returns what the cluster knows about a name and its archive does not show yet, or "". Without that, a restore
// could lack the last writes of a dropped group, or select an earlier group of the name.
func (l *Loader) findLag(c *archive.Catalog, r model.GroupRestore, patience time.Duration) string {
	series := c.Series[len(c.Series)-1]
	if series.Timeline != uint64(l.Node.Timeline()) || series.Unconfirmed { // This cluster does not write there.
		return ""
	}
	s := catalog.LoaderOf(l.Node).State()
	mayConcern := func(since time.Time) bool { return r.Time.IsZero() || r.Time.After(since) }
	archived := map[node.GroupID]bool{}
	for _, g := range series.Groups {
		archived[g.ID] = true
		definition := catalog.Definition{ID: g.ID, Name: g.Name, Machine: g.Kind != archive.Log, SegmentSize: g.SegmentSize}
		if g.Name == r.From && g.Dropped.IsZero() && s.IsDropped(definition) && mayConcern(g.Ranges[len(g.Ranges)-1].Until) {
			return "the archive lacks the last writes of the dropped group"
		}
	}
	if g := s.Named(r.From); g != nil && g.Active && !archived[g.ID] && mayConcern(catalog.CreatedAt(g.ID)) {
		return "the group has no backup yet"
	}
	// The catalog forgets the name of a dropped group, so any that was created a moment ago may be the one.
	recent := func(id node.GroupID) bool {
		return !archived[id] && time.Since(catalog.CreatedAt(id)) < patience-archivePoll
	}
	dropsRecent := func(g catalog.Group) bool { return g.Dropped && g.Active && recent(g.ID) }
	if slices.ContainsFunc(s.Dropped, recent) || slices.ContainsFunc(s.Groups, dropsRecent) {
		return "a group was dropped before its first backup"
	}
	return ""
}

// chooseSource selects the data of a request, and reads all of it.
func chooseSource(
	ctx context.Context, c *archive.Catalog, r model.GroupRestore,
) (g archivedGroup, source catalog.Source, _ error) {
	outOfRange := func() error {
		return fmt.Errorf("%w, %v: %s", archive.ErrOutOfRange, archive.Target{Time: r.Time}, describeTimes(c, r.From))
	}
	target := archive.Target{Group: r.From, Time: r.Time}
	series, err := c.Find(target)
	if err != nil {
		return g, source, outOfRange()
	}
	readers, err := series.Read(ctx, target)
	if err != nil {
		return g, source, err
	}
	g.Reader = readers[0]
	if g.Kind == archive.Machine {
		return g, source, refusal("group", nil, "expected a store or a log, found the state machine %q", r.From)
	}
	restored, err := g.verify(ctx)
	if err != nil {
		return g, source, err
	}
	// A copy or a recovered group has entries from before its creation, but did not have the name then.
	notYetCreated := g.Placement != nil && r.Time.Before(catalog.CreatedAt(g.ID))
	if !r.Time.IsZero() && (notYetCreated || restored.Index == 0) {
		return g, source, outOfRange()
	}
	source = g.source(series, g.end)
	// With a time, the loaders pass over a snapshot that is archived meanwhile.
	source.Time = source.Written + 1
	if !r.Time.IsZero() {
		source.Time = uint64(r.Time.UnixNano())
	}
	return g, source, nil
}

// source describes a group's data up to an entry.
func (g *archivedGroup) source(series *archive.Series, end ledger.Tip) catalog.Source {
	return catalog.Source{
		Group: g.ID, Name: g.Name, Timeline: series.Timeline,
		Last: end.ID, Written: uint64(max(end.Time, 0)), Whole: g.LogBase.ID.Index == 0,
		Bytes: uint64(spool.SnapshotBytes(g.Reader)) + uint64(end.End-g.LogBase.Position),
	}
}

// maxDescribedRanges limits the times that an error names.
const maxDescribedRanges = 5

// describeTimes names the latest times to which the groups of a name can be restored.
func describeTimes(c *archive.Catalog, name string) string {
	var ranges []string
	for _, series := range c.Series {
		for _, g := range series.Groups {
			if g.Name != name {
				continue
			}
			for _, r := range g.Ranges {
				from := "its start"
				if g.Placement != nil && catalog.CreatedAt(g.ID).After(r.From) {
					r.From = catalog.CreatedAt(g.ID).UTC()
				}
				if !r.From.IsZero() {
					from = r.From.Format(time.RFC3339Nano)
				}
				ranges = append(ranges, from+" to "+r.Until.Format(time.RFC3339Nano))
			}
		}
	}
	if len(ranges) == 0 {
		return fmt.Sprintf("the archive has no group %.80q", name)
	}
	ranges = slices.Compact(ranges)
	return fmt.Sprintf("the archive has %q from %s", name,
		strings.Join(ranges[max(0, len(ranges)-maxDescribedRanges):], ", and from "))
}

// awaitStart waits until a majority of a group's nodes has loaded it. It drops a group that they can't load.
func (l *Loader) awaitStart(ctx context.Context, id node.GroupID) error {
	groups := catalog.LoaderOf(l.Node)
	for {
		g := groups.State().Created(id)
		switch {
		case g == nil || g.Dropped:
			return unfinished("the group was dropped while it was being restored", node.ErrGroupDropped)
		case g.Active:
			return nil
		}
		if why := g.Blocked(); why != nil {
			if err := groups.Abandon(ctx, id); err != nil {
				return unfinished(fmt.Sprintf("%s can't load the group, so drop it: %s", why.Node, why.Reason), err)
			}
			if now := groups.State().Created(id); now == nil || now.Dropped {
				return refusal("group", nil, "%s can't load it: %s", why.Node, why.Reason)
			}
			continue
		}
		step := "loading the group on its nodes"
		for _, m := range g.Members.Members {
			if why := g.Refusal(m.ID); why != nil {
				step = fmt.Sprintf("loading the group, which has failed on %s: %s", why.Node, why.Reason)
			}
		}
		needed := uint64(len(g.Members.Voters())/2 + 1)
		fault.ReportProgress(ctx, &fault.Progress{
			Step: step, Done: min(uint64(len(g.Claims)), needed) * g.Source.Bytes, Total: needed * g.Source.Bytes,
		})
		if err := clock.Sleep(ctx, catalogPoll); err != nil {
			return unfinished("the group is recorded, and the cluster goes on "+step, err)
		}
	}
}

func unfinished(state string, cause error) error {
	return fmt.Errorf("%w: %w", fault.New(fault.Uncertain, "kv: "+state), fault.Reason(cause))
}
