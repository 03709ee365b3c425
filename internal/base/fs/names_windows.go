package fs

import (
	"errors"
	iofs "io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// On Windows, an open file can be removed, renamed or replaced only if it was opened with a sharing
// mode that allows it, and the call requests POSIX semantics. os.Root does both; functions like
// os.Open and os.Rename do neither.
//
// os.Root refuses devices, links that leave the directory, and directories that the process may not list.
// Those are left to the plain functions, whose errors also have the whole path.

// OpenFile is os.OpenFile with mode 0600. The file can be removed or replaced while it is open.
func OpenFile(name string, flag int) (*os.File, error) {
	if root, err := os.OpenRoot(filepath.Dir(name)); err == nil {
		defer root.Close()
		if f, err := root.OpenFile(filepath.Base(name), flag, 0o600); err == nil {
			return f, nil
		}
	}
	return os.OpenFile(name, flag, 0o600)
}

func remove(name string) error {
	dir, base := filepath.Split(name)
	if root, err := os.OpenRoot(filepath.Clean(dir)); err == nil {
		defer root.Close()
		if root.Remove(base) == nil {
			return nil
		}
	}
	return os.Remove(name)
}

func rename(from, to string) error {
	dir := filepath.Dir(to)
	for {
		old, err := filepath.Rel(dir, from)
		if err == nil && filepath.IsLocal(old) {
			return renameBelow(dir, old, to)
		}
		if err != nil || dir == filepath.Dir(dir) {
			return os.Rename(from, to)
		}
		dir = filepath.Dir(dir)
	}
}

func renameBelow(dir, old, to string) error {
	name, err := filepath.Rel(dir, to)
	if err != nil {
		return err
	}
	if is, err := isDir(to); is && err == nil && old != name {
		return &os.LinkError{Op: "rename", Old: old, New: to, Err: iofs.ErrExist}
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return os.Rename(filepath.Join(dir, old), to)
	}
	defer root.Close()
	err = root.Rename(old, name)
	var failed *os.LinkError
	if errors.As(err, &failed) {
		failed.Op, failed.Old, failed.New = "rename", filepath.Join(dir, old), to
	}
	return err
}

// createDir is os.Mkdir. Both hold the new directory open for a moment, but os.Mkdir does so with a sharing mode
// that can fail another caller's use of it.
func createDir(name string) error {
	if root, err := os.OpenRoot(filepath.Dir(name)); err == nil {
		defer root.Close()
		if root.Mkdir(filepath.Base(name), 0o700) == nil {
			return nil
		}
	}
	return os.Mkdir(name, 0o700)
}

// openDir opens a directory so that it can be synced, which requires write access.
func openDir(name string) (*os.File, error) {
	p, err := syscall.UTF16PtrFromString(name)
	if err != nil {
		return nil, &iofs.PathError{Op: "open", Path: name, Err: err}
	}
	handle, err := syscall.CreateFile(p, syscall.GENERIC_READ|syscall.GENERIC_WRITE,
		syscall.FILE_SHARE_READ|syscall.FILE_SHARE_WRITE|fileShareDelete,
		nil, syscall.OPEN_EXISTING, syscall.FILE_FLAG_BACKUP_SEMANTICS, 0)
	if err != nil {
		return nil, &iofs.PathError{Op: "open", Path: name, Err: err}
	}
	return os.NewFile(uintptr(handle), name), nil
}

const fileShareDelete = 4
