package fs

import (
	"errors"
	"fmt"
	"io"
	iofs "io/fs"

	"github.com/ledgerkv/ledgerkv/vfs"
)

// ErrLocked means that the lock is already held. Test with errors.Is.
var ErrLocked = errors.New("already locked")

// ErrLockedHere is the ErrLocked of a lock that this process holds.
var ErrLockedHere = fmt.Errorf("%w by this process", ErrLocked)

// ErrNotExist and ErrExist are the standard library's.
var (
	ErrNotExist = iofs.ErrNotExist
	ErrExist    = iofs.ErrExist
)

// The interfaces of package vfs, which this package implements.
type (
	FS   = vfs.FS
	File = vfs.File
)

// ReadFile reads a whole file.
func ReadFile(fsys FS, name string) ([]byte, error) {
	f, err := fsys.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	buf := make([]byte, size)
	n, err := f.ReadAt(buf, 0)
	if err != nil && err != io.EOF {
		return nil, err
	}
	return buf[:n], nil
}

// WriteFileAtomic replaces the contents of name with data, or leaves the file unchanged. It writes
// a temporary file, syncs and renames it, and syncs its directory dir.
func WriteFileAtomic(fsys FS, dir, name string, data []byte) error {
	aside := name + ".tmp"
	if err := fsys.Remove(aside); err != nil && !errors.Is(err, ErrNotExist) {
		return err
	}
	f, err := fsys.Create(aside)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, 0)
	if err == nil {
		err = f.Datasync()
	}
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	if err == nil {
		err = fsys.Rename(aside, name)
	}
	if err == nil {
		err = fsys.SyncDir(dir)
	}
	return err
}

// LowSpace is the fraction of free space below which a disk is low on space.
const LowSpace = 0.1
