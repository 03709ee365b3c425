package fs

import (
	"errors"
	"io"
	iofs "io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// OS is the operating system's file system. It is designed for Linux. On macOS and the BSDs,
// Datasync is a full sync and WritevAt makes one write per buffer. On systems other than these and
// Windows, Lock and Space fail with errors.ErrUnsupported; Space also does on BSDs other than
// FreeBSD. Files and directories are accessible only to their owner (modes 0600 and 0700).
var OS FS = osFS{}

type osFS struct{}

// Create implements FS.
func (osFS) Create(name string) (File, error) {
	return opened(OpenFile(filepath.FromSlash(name), os.O_RDWR|os.O_CREATE|os.O_EXCL))
}

// Open implements FS.
func (osFS) Open(name string) (File, error) {
	return opened(OpenFile(filepath.FromSlash(name), os.O_RDWR))
}

func opened(f *os.File, err error) (File, error) {
	if err != nil {
		return nil, WrapTemporary(err)
	}
	raw, err := f.SyscallConn()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &osFile{f: f, raw: raw}, nil
}

// Remove implements FS.
func (osFS) Remove(name string) error { return WrapTemporary(remove(filepath.FromSlash(name))) }

// RemoveAll implements FS.
func (osFS) RemoveAll(name string) error {
	return WrapTemporary(os.RemoveAll(filepath.FromSlash(name)))
}

// Rename implements FS.
func (osFS) Rename(from, to string) error {
	return WrapTemporary(rename(filepath.FromSlash(from), filepath.FromSlash(to)))
}

// MkdirAll implements FS.
func (s osFS) MkdirAll(dir string) error {
	dir = filepath.Clean(filepath.FromSlash(dir))
	missing, found := []string(nil), dir
	for ; ; found = filepath.Dir(found) {
		is, err := isDir(found)
		if err != nil {
			return err
		}
		if is || found == filepath.Dir(found) {
			break
		}
		missing = append(missing, found)
	}
	err := s.SyncDir(filepath.Dir(found))
	if errors.Is(err, iofs.ErrPermission) {
		// Its creator has called SyncName, unless it was killed just then. Syncing the whole file system on every
		// call would be too slow, and a journaling one commits a new directory together with its name.
		err = s.SyncDir(found)
	}
	if err != nil && !errors.Is(err, iofs.ErrPermission) {
		return err
	}
	for i := len(missing) - 1; i >= 0; i-- {
		if err := mkdir(missing[i]); err != nil {
			return err
		}
	}
	return nil
}

// isDir reports whether a directory exists. Any other kind of file with that name is an error.
func isDir(name string) (bool, error) {
	info, err := os.Stat(name)
	switch {
	case errors.Is(err, iofs.ErrNotExist):
		return false, nil
	case err != nil:
		return false, WrapTemporary(err)
	case !info.IsDir():
		return false, &iofs.PathError{Op: "mkdir", Path: name, Err: syscall.ENOTDIR}
	}
	return true, nil
}

func mkdir(name string) error {
	if err := createDir(name); err != nil {
		// Another goroutine or process may have made it meanwhile, and not have synced it yet.
		if is, _ := isDir(name); !is {
			return WrapTemporary(err)
		}
	}
	return SyncName(name)
}

// SyncName makes the name of a new file or directory durable, even if the process may not read its parent.
func SyncName(name string) error {
	err := OS.SyncDir(filepath.Dir(name))
	failed, ok := errors.AsType[*iofs.PathError](err)
	if ok && failed.Op == "open" && errors.Is(failed, iofs.ErrPermission) {
		return syncWithoutParent(name)
	}
	return err
}

// syncItself syncs a file or a directory. A journaling file system commits its name with it.
func syncItself(name string) error {
	if is, _ := isDir(name); is {
		return OS.SyncDir(name)
	}
	f, err := OpenFile(name, os.O_WRONLY)
	if err != nil {
		return WrapTemporary(err)
	}
	return WrapTemporary(errors.Join(f.Sync(), f.Close()))
}

// List implements FS. It omits the files of file managers, so that no caller takes one for data.
func (osFS) List(dir string) ([]string, error) {
	entries, err := os.ReadDir(filepath.FromSlash(dir))
	if err != nil {
		return nil, WrapTemporary(err)
	}
	names := make([]string, 0, len(entries))
	for _, e := range entries {
		if !IsDesktopFile(e.Name()) {
			names = append(names, e.Name())
		}
	}
	return names, nil
}

// IsDesktopFile reports whether a name is one that file managers leave in the folders that they show or copy.
func IsDesktopFile(name string) bool {
	switch strings.ToLower(name) {
	case ".ds_store", ".localized", "icon\r", "thumbs.db", "desktop.ini", ".directory", ".hidden":
		return true
	}
	return strings.HasPrefix(name, "._") // On foreign file systems, macOS keeps the attributes of NAME in ._NAME.
}

// Stat implements FS.
func (osFS) Stat(name string) (int64, error) {
	info, err := os.Stat(filepath.FromSlash(name))
	if err != nil {
		return 0, WrapTemporary(err)
	}
	return info.Size(), nil
}

// SyncDir implements FS.
func (osFS) SyncDir(dir string) error {
	f, err := openDir(filepath.FromSlash(dir))
	if err != nil {
		return WrapTemporary(err)
	}
	info, err := f.Stat()
	if err == nil && !info.IsDir() {
		err = &iofs.PathError{Op: "sync", Path: dir, Err: syscall.ENOTDIR}
	}
	if err == nil {
		err = DirSynced(dir, WrapTemporary(f.Sync()))
	}
	return errors.Join(err, f.Close())
}

// Space implements FS.
func (osFS) Space(dir string) (free, total uint64, err error) {
	free, total, err = space(filepath.FromSlash(dir))
	if err != nil {
		return 0, 0, WrapTemporary(&iofs.PathError{Op: "statfs", Path: dir, Err: err})
	}
	return free, total, nil
}

// Lock implements FS.
func (osFS) Lock(name string) (io.Closer, error) {
	return locked(OpenFile(filepath.FromSlash(name), os.O_RDWR|os.O_CREATE))
}

func locked(f *os.File, err error) (io.Closer, error) {
	if err != nil {
		return nil, WrapTemporary(err)
	}
	held, err := hold(f)
	if err != nil {
		return nil, errors.Join(lockFailed(f.Name(), err), f.Close())
	}
	return held, nil
}
