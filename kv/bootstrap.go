package kv

import (
	"cmp"
	"errors"
	"fmt"
	"path"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/host/archiver"
	"github.com/ledgerkv/ledgerkv/node"
)

// guardBootstrap keeps the node that is about to be opened with opts from forming a cluster beside an archive that
// holds one. With RestoreIfEmpty, prepareRestore does that.
func (h *Host) guardBootstrap(opts *node.Options) error {
	switch {
	case h.opts.Archive.Storage == nil, h.opts.Archive.RestoreIfEmpty:
		return nil
	case opts.Join, opts.Replace != "", opts.ClusterID != "":
		return nil // Such a node never forms a cluster.
	}
	owner := archiver.Owner{Cluster: h.clusterName(), TLS: opts.TLS}
	inquiry := &archiver.Inquiry{Archive: archiver.Options(h.opts.Archive), Owner: owner}
	_, err := cmp.Or(opts.FS, fs.OS).List(path.Join(opts.Dir, datadir.GroupsDir))
	// Only the node can tell whether a used directory has a cluster. That of a peer which has waited has none.
	used := !errors.Is(err, fs.ErrNotExist)
	if used || len(opts.Seeds) > 0 || len(opts.Peers) > 1 {
		opts.MayBootstrap = inquiry.CheckVacant
		return nil
	}
	// A node without peers forms its cluster in Open. Its directory stays untouched, so that a restore can use it.
	err = inquiry.AwaitVacant(h.closing.ctx, h.log)
	switch {
	case h.closing.ctx.Err() != nil:
		return errors.Join(ErrClosed, err)
	case err != nil:
		return fmt.Errorf("kv: %s has no data: %w", opts.Dir, err)
	}
	return nil
}
