//go:build unix

package fs

import (
	"errors"
	"os"
	"syscall"
)

// noOperation lists the errors by which a file system reports that it can't sync directories or
// lock files. Linux returns EINVAL if the operation does not exist; the others come from FUSE and
// network file servers.
var noOperation = []error{syscall.EINVAL, syscall.ENOTSUP, syscall.EOPNOTSUPP, syscall.ENOSYS, syscall.EBADF}

// deviceOf returns the device number of the file system that holds dir.
func deviceOf(dir string) (uint64, error) {
	info, err := os.Stat(dir)
	if err != nil {
		return 0, err
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return 0, errors.ErrUnsupported
	}
	return uint64(stat.Dev), nil
}
