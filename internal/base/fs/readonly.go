package fs

import (
	"io"
	iofs "io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// ReadOnly is like OS, but needs no write access. It opens files for reading, Lock locks an
// existing file, and every operation that would modify something fails.
var ReadOnly FS = readOnlyFS{}

type readOnlyFS struct{ osFS }

func refused(op, name string) error {
	return &iofs.PathError{Op: op, Path: name, Err: syscall.EROFS}
}

// Open implements FS.
func (readOnlyFS) Open(name string) (File, error) {
	return opened(OpenFile(filepath.FromSlash(name), os.O_RDONLY))
}

// Lock implements FS.
func (readOnlyFS) Lock(name string) (io.Closer, error) {
	return locked(OpenFile(filepath.FromSlash(name), os.O_RDONLY))
}

// Create implements FS.
func (readOnlyFS) Create(name string) (File, error) { return nil, refused("create", name) }

// Remove implements FS.
func (readOnlyFS) Remove(name string) error { return refused("remove", name) }

// RemoveAll implements FS.
func (readOnlyFS) RemoveAll(name string) error { return refused("remove", name) }

// Rename implements FS.
func (readOnlyFS) Rename(from, _ string) error { return refused("rename", from) }

// MkdirAll implements FS.
func (readOnlyFS) MkdirAll(dir string) error { return refused("mkdir", dir) }
