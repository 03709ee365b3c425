//go:build linux || darwin || freebsd || netbsd || openbsd || dragonfly

package fs

import (
	"errors"
	"os"
	"syscall"
)

// lock takes flock(2) on the open file. Unlike fcntl, flock also excludes a second open of the file
// within the same process.
func lock(f *os.File) error {
	err := flock(f, syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EBADF) {
		// NFS and SMB grant an exclusive lock only with write access. A shared lock also excludes
		// writers.
		err = flock(f, syscall.LOCK_SH|syscall.LOCK_NB)
	}
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return ErrLocked
	}
	return err
}

// unlock releases the lock. Closing the file is not enough: a child that was forked and has not
// executed its program yet holds the same open file, and the lock with it.
func unlock(f *os.File) error { return flock(f, syscall.LOCK_UN) }

// flock calls flock(2), and retries if a signal interrupts it. It fails with os.ErrClosed on a
// closed file.
func flock(f *os.File, how int) error {
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	if err := raw.Control(func(fd uintptr) {
		for failed = syscall.Flock(int(fd), how); failed == syscall.EINTR; failed = syscall.Flock(int(fd), how) {
		}
	}); err != nil {
		return err
	}
	return failed
}
