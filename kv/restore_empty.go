package kv

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/kv/archive"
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
	catalog, err := h.openOwnArchive(ctx)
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

// openOwnArchive returns the catalog of this cluster's archive, or nil if nothing was ever archived.
func (h *Host) openOwnArchive(ctx context.Context) (*archive.Catalog, error) {
	storage := timedStorage{h.opts.Archive.Storage}
	name := h.clusterName()
	expected := strings.ToLower(h.opts.Node.ClusterID)
	catalog, err := archive.New(storage, archive.Options{Decrypt: h.opts.Archive.Decrypt}).Open(ctx)
	var owner string
	if err == nil {
		owner = cmp.Or(catalog.Lineage...)
		catalog, _, err = h.latestCatalog(ctx, catalog, math.MaxUint64)
	}
	switch {
	case errors.Is(err, archive.ErrEmpty) && expected != "":
		return nil, fmt.Errorf("kv: expected a backup of cluster %s: %w", expected, err)
	case errors.Is(err, archive.ErrEmpty):
		files, err := storage.List(ctx, "data")
		if len(files) > 0 {
			err = errors.New("kv: the archive has data files but no manifest; to start an empty cluster, remove them")
		}
		return nil, err
	case err != nil:
		return nil, err
	case catalog.Cluster != name:
		return nil, fmt.Errorf("%w: its name is %q, not %q", archive.ErrOtherCluster, catalog.Cluster, name)
	case expected != "" && !slices.Contains(catalog.Lineage, expected):
		return nil, fmt.Errorf("%w: expected %s, found %q", archive.ErrOtherCluster, expected, catalog.Lineage)
	}
	catalog.Lineage = ancestorsWith(catalog.Lineage, owner, expected)
	return catalog, nil
}

// ancestorsWith shortens a lineage to what a successor can remember, without dropping the needed IDs.
func ancestorsWith(lineage []string, needed ...string) []string {
	lineage = slices.Clone(lineage)
	for i := len(lineage) - 1; i > 0 && len(lineage) > identity.MaxAncestors; i-- {
		if !slices.Contains(needed, lineage[i]) {
			lineage = slices.Delete(lineage, i, i+1)
		}
	}
	return lineage
}

func (h *Host) clusterName() string { return cmp.Or(h.opts.Node.Cluster, "ledgerkv") }
