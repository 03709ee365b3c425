package restorer

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/host/archiver"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// This file lists the groups that an automatic restore leaves to the catalog (docs/internals/adr/0023).

// findPostponed gives the node the groups of its cluster's restore, once it needs them.
func (l *Loader) findPostponed(ctx context.Context) {
	for failed := false; ctx.Err() == nil; {
		changed := l.Node.ClusterChanged()
		if !l.Node.Loader.NeedsArchived() {
			select {
			case <-changed:
			case <-ctx.Done():
			}
			continue
		}
		err := l.readPostponed(ctx)
		if err == nil || ctx.Err() != nil {
			return
		}
		if !failed {
			l.Log.Warn("the restored cluster's groups can't be read from the archive; trying again", "err", err)
		}
		failed = true
		_ = clock.Sleep(ctx, l.Archive.BackupInterval()) // The loop ends with ctx.
	}
}

func (l *Loader) readPostponed(ctx context.Context) error {
	groups := l.Node.Loader
	restore, err := archiver.ReadSpread(ctx, l.Archive, uint64(l.Node.Timeline()))
	if err != nil {
		return err
	}
	if restore == nil && groups.HasPostponed() {
		// Once this founder is listed, a backup would count the postponed groups as dropped.
		return errors.New("the archive lacks the claim of this cluster's restore; use the one that it was restored from")
	}
	if restore == nil {
		return groups.SetArchived(nil, nil, false, nil)
	}
	floor, err := floorAbove(restore.Catalog, 0)
	if err != nil {
		return err
	}
	var postponed, loaded []catalog.Restore
	var share uint64
	for _, g := range restore.Groups {
		// Each group costs a request, and the founder that has the list in memory is usually faster.
		if s := groups.State(); s.IsTaken(g.ID) {
			if known := s.Created(g.ID); known != nil && known.Resumes() {
				share = max(share, known.Source.Share)
			}
			continue
		}
		readers, err := restore.Series.Read(ctx, archive.Target{Group: g.Name, GroupID: g.ID, AllowStale: true})
		if err != nil {
			return err
		}
		r := resumed(restore.Series, archivedGroup{Reader: readers[0]})
		if archiver.IsSpread(g.Placement, restore.Nodes) {
			postponed = append(postponed, r)
		} else {
			loaded = append(loaded, r)
		}
	}
	share = cmp.Or(share, shareOf(postponed, restore.Nodes))
	setShare(postponed, share)
	setShare(loaded, share)
	return groups.SetArchived(postponed, loaded, confirmsClock(restore.Catalog, time.Now()), beginStores(floor))
}

// resumed returns the record of a group that keeps its ID, without its share and its first entries.
func resumed(series *archive.Series, g archivedGroup) catalog.Restore {
	r := catalog.Restore{Source: g.source(series, g.Last)}
	r.Definition = catalog.Definition{ID: g.ID, Name: g.Name, Machine: g.Kind != archive.Log, SegmentSize: g.SegmentSize}
	r.Placement = catalog.Placement{Replicas: uint16(g.Placement.Replicas), Settings: string(g.Placement.Settings)}
	r.Source.Resumes = true
	return r
}

// shareOf returns the average size of the groups' replicas on each of a number of nodes.
func shareOf(groups []catalog.Restore, nodes int) uint64 {
	var total uint64
	for i := range groups {
		total += uint64(groups[i].Placement.Replicas) * weight(&groups[i].Source)
	}
	return total / uint64(max(nodes, 1))
}

func setShare(groups []catalog.Restore, share uint64) {
	for i := range groups {
		groups[i].Source.Share = share
	}
}
