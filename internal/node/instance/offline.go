package instance

import (
	"cmp"
	"context"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/admission"
	"github.com/ledgerkv/ledgerkv/internal/node/controller"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// View returns a file system for reading a stopped node's directory. The node's groups share a
// write-ahead log, called the journal, which the node replays when it starts. The returned file
// system shows the files as they would be after that replay. View modifies nothing on disk. A nil
// fsys selects the operating system's file system. View's errors include those of admission.ReadIdentity, and
// a *ledger.CorruptionError if the journal is damaged or missing.
func View(fsys vfs.FS, dir string) (vfs.FS, error) {
	return datadir.View(cmp.Or(fsys, fs.OS), dir)
}

// Restore builds a node's directory from backed-up replicas, and returns the restored cluster's timeline.
func Restore(ctx context.Context, opts model.RestoreOptions) (timeline raft.Term, err error) {
	return controller.Restore(ctx, opts)
}

// Reinstate lets a node serve again that has stopped on a peer's word. The node must not be running.
func Reinstate(fsys vfs.FS, dir string) error { return admission.Reinstate(fsys, dir) }
