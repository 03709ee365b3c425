package kv

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/host/archiver"
	"github.com/ledgerkv/ledgerkv/node"
)

// This file implements ArchiveOptions.RestoreIfEmpty (docs/internals/adr/0012).

func (o *ArchiveOptions) validateRestore(p *problems) {
	if o.RestoreIfEmpty && o.Storage == nil {
		p.addf("Archive.RestoreIfEmpty is set, but Archive has no Storage")
	}
	if o.RestoreIfEmpty && o.Encrypt != nil && o.Decrypt == nil {
		p.addf("Archive.RestoreIfEmpty needs Archive.Decrypt, because the archive is encrypted")
	}
}

// prepareRestore has the node restore when it founds its cluster. A node without peers is restored right away.
func (h *Host) prepareRestore(opts *node.Options) error {
	if !h.opts.Archive.RestoreIfEmpty || opts.Join || opts.Replace != "" {
		return nil
	}
	if opts.RestoresAsFounder() {
		opts.Restore = h.restoreLatest
		return nil
	}
	id, err := node.ReadIdentity(opts.FS, opts.Dir)
	if err == nil && len(id.Groups) > 0 || err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil // node.Open reports the error
	}
	return h.restoreLatest(h.closing.ctx, func(backup node.RestoreOptions) error {
		_, err := node.Restore(h.closing.ctx, backup)
		return err
	})
}

// restoreLatest verifies the archive's latest state and passes it to load. It does nothing at a first start.
func (h *Host) restoreLatest(ctx context.Context, load func(node.RestoreOptions) error) error {
	owner := archiver.Owner{Cluster: h.clusterName(), ClusterID: h.opts.Node.ClusterID}
	catalog, err := archiver.Latest(ctx, archiver.Options(h.opts.Archive), owner, h.log)
	if catalog == nil {
		return err
	}
	settings := &h.opts.Node
	plan, err := planRestore(ctx, catalog, RestoreArchiveOptions{
		Dir: settings.Dir, FS: settings.FS, Node: settings.ID,
		Step: func(step string) { h.log.Info("restoring from the archive", "step", step) },
	})
	if err != nil {
		return err
	}
	plan.groups = slices.DeleteFunc(plan.groups, func(g archivedGroup) bool { return g.Omitted && !h.declares(g.ID) })
	for _, g := range h.opts.Groups {
		if slices.Contains(plan.result.Missing, g.Name) {
			return fmt.Errorf("kv: the archive has no backup of group %q; to go on without it, restore by hand", g.Name)
		}
		if g.Store {
			plan.stores = append(plan.stores, g.ID)
		}
	}
	if r := &plan.result; r.Unconfirmed || len(r.Missing)+len(r.Stale)+len(r.Damaged) > 0 {
		h.log.Warn("the archive is incomplete", "unconfirmed", r.Unconfirmed, "missing_groups", r.Missing,
			"stale_groups", r.Stale, "damaged_files", r.Damaged)
	}
	return plan.write(ctx, load)
}
