package undo

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/offline/rebuild"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/raft"
)

// openArchive opens an archive, unless it belongs to an unrelated cluster that is not the named owner. The
// target that it returns selects the store, and no other group that has had its name.
func openArchive(
	ctx context.Context, a *archive.Archive, owner string, c cluster,
) (*archive.Catalog, archive.Target, error) {
	target := archive.Target{Group: c.name()}
	catalog, err := a.Open(ctx)
	if err != nil {
		return nil, target, err
	}
	if owner != "" {
		named := archive.Cluster{Lineage: []string{strings.ToLower(owner)}}
		return catalog, target, catalog.CheckSource(ctx, nil, named)
	}
	var described archive.Cluster
	if described.Lineage, target.GroupID, err = c.identify(ctx); err != nil {
		return nil, target, err
	}
	if len(described.Lineage) > 0 && len(catalog.Lineage) > 0 {
		return catalog, target, catalog.CheckSource(ctx, nil, described)
	}
	err = c.compareLog(ctx, catalog)
	if errors.Is(err, client.ErrDenied) || errors.Is(err, client.ErrUnsupported) {
		err = nil // An undo from an archive needs no access to the log.
	}
	return catalog, target, err
}

func (e embedded) identify(context.Context) (lineage []string, _ raft.GroupID, _ error) {
	if h := e.Host(); h != nil {
		lineage = h.Node().Lineage()
	}
	return lineage, e.Group().ID(), nil
}

func (e embedded) compareLog(ctx context.Context, catalog *archive.Catalog) error {
	log, state, err := e.openLog(ctx)
	if err != nil {
		return err
	}
	defer log.Close()
	described := archive.Cluster{Groups: []archive.GroupState{state}}
	if h := e.Host(); h != nil {
		described.Timeline = uint64(h.Node().Timeline())
	} else if e.Group().Role().Term >= rebuild.MinTerm {
		return nil
	}
	return catalog.CheckSource(ctx, log, described)
}

func (r remote) identify(ctx context.Context) (lineage []string, id raft.GroupID, _ error) {
	nodes, err := r.Status(ctx)
	if errors.Is(err, client.ErrDenied) {
		return nil, 0, nil
	} else if err != nil {
		return nil, 0, err
	}
	for _, n := range nodes {
		for _, g := range n.Groups {
			if g.Name == r.name() {
				id = max(id, raft.GroupID(g.ID))
			}
		}
		if n.Reachable && n.Report.Cluster != nil && len(n.Report.Cluster.Lineage) > len(lineage) {
			lineage = n.Report.Cluster.Lineage
		}
	}
	return lineage, id, nil
}

func (r remote) compareLog(ctx context.Context, catalog *archive.Catalog) error {
	source := r.Source()
	defer source.Close()
	described, err := source.Describe(ctx)
	if err != nil {
		return err
	}
	return catalog.CheckSource(ctx, source, described)
}

// isUnrelated reports whether opts.Archive belongs to another cluster, whose revisions mean nothing in c.
func isUnrelated(ctx context.Context, opts *Options, c cluster) (bool, error) {
	if opts.ArchiveClusterID == "" {
		return false, nil
	}
	_, _, err := openArchive(ctx, opts.Archive, "", c)
	if errors.Is(err, archive.ErrOtherCluster) {
		return true, nil
	}
	return false, err
}

// foreignStoreOf returns the archived store that has a delete, or 0 if that is the present store.
func (p *plan) foreignStoreOf(ctx context.Context, id deleteID) (raft.GroupID, error) {
	if id.store != 0 || p.opts.Archive == nil {
		return id.store, nil
	}
	if unrelated, err := isUnrelated(ctx, p.opts, p.cluster); !unrelated || err != nil {
		return 0, err
	}
	catalog, present, err := openArchive(ctx, p.opts.Archive, p.opts.ArchiveClusterID, p.cluster)
	if err != nil {
		return 0, err
	}
	stores := storesSince(catalog, present, time.Time{})
	if len(stores) == 0 {
		return 0, fmt.Errorf("%w: the archive has no store %q", ErrUnavailable, present.Group)
	}
	return stores[len(stores)-1].ID, nil
}
