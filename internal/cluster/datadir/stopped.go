package datadir

import (
	"errors"
	"fmt"
	"io"
	"path"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/fs/journal"
	"github.com/ledgerkv/ledgerkv/ledger"
)

// LockStopped locks the directory of a node that must not be running.
func LockStopped(fsys fs.FS, dir string) (io.Closer, error) {
	lock, err := fsys.Lock(path.Join(dir, LockFile))
	switch {
	case errors.Is(err, fs.ErrLocked):
		return nil, fmt.Errorf("node: %s is in use; stop its node first; nothing was changed: %w", dir, err)
	case err != nil:
		return nil, fmt.Errorf("node: locking %s: %w", dir, err)
	}
	// Otherwise the next start would set aside what the caller writes.
	if _, err := FinishSetAside(fsys, dir); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

// View returns a file system that shows a stopped node's directory with its journal replayed. It
// changes nothing.
func View(fsys fs.FS, dir string) (fs.FS, error) {
	id, err := ReadIdentity(fsys, dir)
	if err != nil {
		return nil, err
	}
	if !id.Journaled {
		return fsys, nil
	}
	files, err := journal.View(fsys, dir, id.Directory)
	if errors.Is(err, fs.ErrNotExist) {
		err = &ledger.CorruptionError{Path: dir + "/" + journal.Name, Err: journal.ErrMissing}
	}
	return files, AsLedgerCorruption(err)
}

// AsLedgerCorruption turns the error of a damaged journal into the one that callers expect of
// damaged files.
func AsLedgerCorruption(err error) error {
	var corrupt *journal.CorruptionError
	if errors.As(err, &corrupt) {
		return &ledger.CorruptionError{Path: corrupt.Path, Offset: corrupt.Offset, Err: corrupt.Err}
	}
	return err
}
