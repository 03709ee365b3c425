package admission

import (
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/base/fs/journal"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
)

// OpenJournal opens a directory's journal and replays it, which rewrites any log data that a power
// cut may have lost. A directory without a journal gets a new one, and the node file and the returned
// identity record that. Under Options.Manual the journal flushes one file after the other (Sequential).
func OpenJournal(opts config.Options, id *Identity, seed uint64, flushed func()) (*journal.FS, *Identity, error) {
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
		if err := next.Save(opts.FS, opts.Dir); err != nil {
			return nil, nil, errors.Join(fmt.Errorf("node: writing the node file: %w", err), files.Close())
		}
		id = &next
	}
	return files, id, nil
}
