package node

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/fs/journal"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// openJournal opens a directory's journal and replays it, which rewrites any log data that a power
// cut may have lost. A directory without a journal gets a new one, and the returned identity
// records that. Under Options.Manual the journal flushes one file after the other (Sequential).
func openJournal(opts Options, id *Identity, seed uint64, flushed func()) (*journal.FS, *Identity, error) {
	files, writes, err := journal.Open(opts.FS, journal.Options{Dir: opts.Dir, ID: id.Directory, Exists: id.Journaled,
		Seed: seed, Flushed: flushed, Sequential: opts.Manual})
	if err != nil {
		return nil, nil, fmt.Errorf("node: %w", datadir.AsLedgerCorruption(err))
	}
	if writes > 0 {
		opts.Logger.Info("replayed the journal into the logs", "writes", writes)
	}
	if !id.Journaled {
		next := *id
		next.Journaled = true
		if err := next.save(opts.FS, opts.Dir); err != nil {
			return nil, nil, errors.Join(fmt.Errorf("node: recording that there is a journal: %w", err), files.Close())
		}
		id = &next
	}
	return files, id, nil
}

// View returns a file system for reading a stopped node's directory. The node's groups share a
// write-ahead log, called the journal, which the node replays when it starts. The returned file
// system shows the files as they would be after that replay. View modifies nothing on disk. A nil
// fsys selects the operating system's file system. View's errors include those of ReadIdentity, and
// a *ledger.CorruptionError if the journal is damaged or missing.
func View(fsys vfs.FS, dir string) (vfs.FS, error) {
	return datadir.View(cmp.Or(fsys, fs.OS), dir)
}
