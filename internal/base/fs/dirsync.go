package fs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"sync"
)

// dirSyncs records, by device, whether file systems can sync directories.
var dirSyncs = struct {
	sync.Mutex
	able   map[uint64]bool // a directory was synced there
	lacks  map[uint64]error
	logged map[uint64]bool
}{able: map[uint64]bool{}, lacks: map[uint64]error{}, logged: map[uint64]bool{}}

// DirSynced filters the error of a directory sync. It returns err, or nil if the file system can't
// sync directories at all, which WarnIfNoDirSync then reports. Some file systems lack the operation
// (shared folders of virtual machines, some network and FUSE mounts). Once a file system has synced
// a directory, it is known to support that, and its failures remain errors.
func DirSynced(dir string, err error) error {
	if err != nil && !noSuchOperation(err) {
		return err
	}
	device, statErr := deviceOf(dir)
	if statErr != nil {
		return err
	}
	dirSyncs.Lock()
	defer dirSyncs.Unlock()
	switch {
	case err == nil:
		dirSyncs.able[device] = true
		delete(dirSyncs.lacks, device) // Another mount has the number now.
	case dirSyncs.able[device]:
		return err
	default:
		dirSyncs.lacks[device] = err
	}
	return nil
}

// noSuchOperation reports whether an error means that the file system does not support an
// operation, rather than that the operation failed.
func noSuchOperation(err error) bool {
	for _, errno := range noOperation {
		if errors.Is(err, errno) {
			return true
		}
	}
	return false
}

// MissingDirSync returns a warning for the operator if an earlier sync has shown that the file system of dir
// can't sync directories, and otherwise nil. It returns nil for wrappers of OS and for other implementations.
func MissingDirSync(fsys FS, dir string) error {
	if checked, ok := fsys.(interface{ MissingDirSync(string) error }); ok {
		return checked.MissingDirSync(dir)
	}
	return nil
}

// MissingDirSync exempts Windows, which promises the operation on no file system.
func (osFS) MissingDirSync(dir string) error {
	device, err := deviceOf(dir)
	if err != nil || runtime.GOOS == "windows" {
		return nil
	}
	dirSyncs.Lock()
	lack := dirSyncs.lacks[device]
	dirSyncs.Unlock()
	if lack == nil {
		return nil
	}
	return fmt.Errorf("the file system of %s (%s) can't sync directories, so a power failure could lose data (%w); "+
		"use a directory on a local disk or block volume", dir, typeOf(dir), lack)
}

// WarnIfNoDirSync warns, once for each file system, when the one that holds dir can't sync directories.
func WarnIfNoDirSync(log *slog.Logger, dir string) {
	if !log.Enabled(context.Background(), slog.LevelWarn) {
		return
	}
	device, err := deviceOf(dir)
	if err != nil {
		return
	}
	dirSyncs.Lock()
	defer dirSyncs.Unlock()
	lack := dirSyncs.lacks[device]
	if lack == nil || dirSyncs.logged[device] {
		return
	}
	dirSyncs.logged[device] = true
	log.Warn("this file system can't sync directories: a power failure may lose recently created or renamed files, "+
		"including acknowledged writes; keep important data on a local disk",
		"dir", dir, "filesystem", typeOf(dir), "err", lack)
}
