package archiving

import (
	"cmp"
	"errors"
	"fmt"
	"path"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/host/archiver"
	"github.com/ledgerkv/ledgerkv/internal/host/restorer"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/node"
)

// PrepareNode decides what the node that is about to be opened with opts does if it is empty, and changes opts to that
// end. For a node without peers, it blocks while it reads or restores the archive.
func (l *Link) PrepareNode(opts *config.Options) error {
	if err := l.prepareRestore((*node.Options)(&opts.Settings)); err != nil {
		return err
	}
	return l.guardBootstrap(opts)
}

// prepareRestore carries out ArchiveOptions.RestoreIfEmpty for the node that is about to be opened with opts.
func (l *Link) prepareRestore(opts *node.Options) error {
	if !l.Archive.RestoreIfEmpty {
		return nil
	}
	if l.inquiry == nil {
		owner := archiver.Owner{Cluster: l.Cluster, ClusterID: opts.ClusterID, TLS: opts.TLS}
		l.inquiry = &archiver.Inquiry{Archive: l.Archive, Owner: owner}
	}
	r := &restorer.Automatic{
		Inquiry: l.inquiry, Settings: l.Settings, Log: l.Log, Progress: l.State.Restoring.Store,
		Node: l.Life.Node,
	}
	for _, g := range l.Groups.Declared() {
		r.Groups = append(r.Groups, restorer.DeclaredGroup{ID: g.ID, Name: g.Name, Store: g.Store})
	}
	return r.Prepare(l.Life.Closing(), opts)
}

// guardBootstrap keeps the node that is about to be opened with opts from forming a cluster beside an archive that
// holds one. With RestoreIfEmpty, prepareRestore does that.
func (l *Link) guardBootstrap(opts *config.Options) error {
	switch {
	case l.Archive.Storage == nil, l.Archive.RestoreIfEmpty:
		return nil
	case opts.Join, opts.Replace != "", opts.ClusterID != "":
		return nil // Such a node never forms a cluster.
	}
	owner := archiver.Owner{Cluster: l.Cluster, TLS: opts.TLS}
	inquiry := &archiver.Inquiry{Archive: l.Archive, Owner: owner}
	_, err := cmp.Or(opts.FS, fs.OS).List(path.Join(opts.Dir, datadir.GroupsDir))
	// Only the node can tell whether a used directory has a cluster. That of a peer which has waited has none.
	used := !errors.Is(err, fs.ErrNotExist)
	if used || len(opts.Seeds) > 0 || len(opts.Peers) > 1 {
		opts.MayBootstrap = inquiry.CheckVacant
		return nil
	}
	// A node without peers forms its cluster in Open. Its directory stays untouched, so that a restore can use it.
	err = inquiry.AwaitVacant(l.Life.Closing(), l.Log)
	switch {
	case l.Life.Closing().Err() != nil:
		return errors.Join(node.ErrClosed, err)
	case err != nil:
		return fmt.Errorf("kv: %s has no data: %w", opts.Dir, err)
	}
	return nil
}
