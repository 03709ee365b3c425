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

func openFile(name string, flag int) (*os.File, error) {
	root, err := os.OpenRoot(filepath.Dir(name))
	if err != nil {
		return nil, err
	}
	defer root.Close()
	f, err := root.OpenFile(filepath.Base(name), flag, 0o600)
	var failed *iofs.PathError
	if errors.As(err, &failed) {
		failed.Op, failed.Path = "open", name
	}
	return f, err
}

func rename(from, to string) error {
	dir := filepath.Dir(to)
	for {
		old, err := filepath.Rel(dir, from)
		if err != nil || dir == filepath.Dir(dir) {
			return os.Rename(from, to)
		}
		if filepath.IsLocal(old) {
			return renameBelow(dir, old, to)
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
		return err
	}
	defer root.Close()
	err = root.Rename(old, name)
	var failed *os.LinkError
	if errors.As(err, &failed) {
		failed.Op, failed.Old, failed.New = "rename", filepath.Join(dir, old), to
	}
	return err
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
