package restorer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file has the checks of the group that a restore is to replace (docs/internals/adr/0023).

// presentGroup is the group to replace.
type presentGroup struct {
	*catalog.Group
	// backup was taken during the call. It is nil if the group is stalled.
	backup *archive.Reader
	// stalled is set if the request is the way back from a replacement that does not serve.
	stalled bool
	// own is set if this call has made that replacement.
	own bool
}

// id returns the group's ID, or 0 if p is nil.
func (p *presentGroup) id() node.GroupID {
	if p == nil {
		return 0
	}
	return p.ID
}

// checkName returns the group that a request replaces, or nil if the name is free.
func (l *Loader) checkName(ctx context.Context, r request) (*presentGroup, error) {
	groups := l.Node.Loader
	if !r.Replace {
		return nil, groups.Check(ctx, r.Name)
	}
	g, err := groups.CheckReplace(ctx, r.Name)
	switch {
	case r.failed != 0 && err != nil:
		return nil, err
	case r.failed != 0 && g.ID != r.failed:
		return nil, catalog.ErrOvertaken
	case r.failed != 0:
		return &presentGroup{Group: g, stalled: true, own: true}, nil
	case errors.Is(err, node.ErrNoGroup):
		return nil, groups.Check(ctx, r.Name)
	case err != nil:
		return nil, err
	case r.Time.IsZero() && r.From == r.Name && (r.fromID == 0 || r.fromID == g.ID):
		// The group's own last backup would only take away its latest writes.
		return nil, refusal("time", nil, "expected a time or another group to replace %q with, found neither", r.Name)
	}
	// A group that does not serve takes no backup. Whatever it has acknowledged is in its replicas' files, which wait
	// for the archive without a limit once it is replaced.
	mayGoBack := g.Replaces() != 0 && r.From == r.Name && r.fromID != 0 && r.fromID != g.ID
	if mayGoBack && errors.As(l.awaitServing(ctx, g.ID, electionWait), new(stallError)) {
		return &presentGroup{Group: g, stalled: true}, nil
	}
	backup, err := l.awaitOwnBackup(ctx, g)
	if err != nil {
		return nil, explainArchive(err)
	}
	return &presentGroup{Group: g, backup: backup}, nil
}

// awaitOwnBackup returns a backup with all that a running group has acknowledged so far. Without one, the archive
// may be unable to keep the group once that is replaced, and there would be no way back.
func (l *Loader) awaitOwnBackup(ctx context.Context, g *catalog.Group) (*archive.Reader, error) {
	from, began := l.Archive.Reader(nil), time.Now()
	var asked time.Time
	for {
		lastLook := time.Since(began) > l.proofWait()
		c, err := from.Open(ctx)
		if err == nil {
			err = l.checkOwner(c)
		}
		if err != nil && !errors.Is(err, archive.ErrEmpty) { // A new cluster has yet to take its first backup.
			return nil, err
		}
		if series := l.seriesReaching(c, g.ID, began); series != nil {
			readers, err := series.Read(ctx, archive.Target{Group: g.Name, GroupID: g.ID})
			if err != nil {
				return nil, err
			}
			return readers[0], nil
		}
		if lastLook {
			return nil, refusal("archive", err, "expected a new backup of the present %q, so that it can be brought "+
				`back, found none within %v; "ledgerkv status" shows why backups fail`, g.Name, l.proofWait())
		}
		if err := l.awaitBackup(ctx, g.ID, &asked); err != nil {
			return nil, err
		}
	}
}

// seriesReaching returns this cluster's series if that has a group intact up to a time, or nil. c may be nil.
func (l *Loader) seriesReaching(c *archive.Catalog, id node.GroupID, at time.Time) *archive.Series {
	if c == nil {
		return nil
	}
	for _, series := range c.Series {
		if series.Timeline != uint64(l.Node.Timeline()) {
			continue
		}
		for _, g := range series.Groups {
			if g.ID == id && !g.Damaged && !g.Confirmed.Before(at) {
				return series
			}
		}
	}
	return nil
}

// prepare gives the new group the present one's placement and settings. It sets next.ID if there is nothing to do.
func (p *presentGroup) prepare(ctx context.Context, r request, next *Restored, source catalog.Source) error {
	if next.Definition.Machine != p.Machine {
		return refusal("group", nil, "a store can be replaced only by a store, and a log only by a log")
	}
	next.Definition.Placement = node.Placement{Replicas: int(p.Placement.Replicas), Settings: p.Placement.Settings}
	next.State.Replaced = nameWithID(p.Name, p.ID)
	switch {
	case p.stalled:
		return nil
	case r.Resume && r.From != r.Name:
		return nil // An earlier call may have left the copy paused.
	}
	done, err := p.isResultOf(ctx, source)
	if done {
		next.ID = p.ID
		next.State.Replaced = nameWithID(p.Name, p.Replaces())
	}
	return err
}

// isResultOf reports whether the group has replaced another one with the same data, and has had no write since.
// A call that is repeated after an uncertain outcome then has nothing to do. Its way back must not lead to this group,
// which lacks the writes that the first call has set aside.
func (p *presentGroup) isResultOf(ctx context.Context, source catalog.Source) (bool, error) {
	own := p.Source
	switch {
	case p.Replaces() == 0, own.Group != source.Group, own.Last != source.Last:
		return false, nil
	case p.backup.LogBase.ID.Term > own.Term:
		return false, nil // The snapshot may have writes.
	}
	for record, err := range p.backup.Records(ctx) {
		if err != nil {
			return false, err
		}
		if p.Machine && kvmachine.IsSettings(record.Body) {
			continue // Each replica writes one when it opens.
		}
		// Each leader has a later term than the restored entries and the first ones.
		if record.ID.Term > own.Term && record.Kind == raft.KindData {
			return false, nil
		}
	}
	return true, nil
}

// withWayBack adds the replaced group to an error after which the call may have taken effect.
func (p *presentGroup) withWayBack(err error) error {
	if p.own || !errors.Is(err, node.ErrUncertain) {
		return err
	}
	return fmt.Errorf("%w; if it was replaced, the archive has the former group as %s", err, nameWithID(p.Name, p.ID))
}
