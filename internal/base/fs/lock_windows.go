package fs

import (
	"errors"
	"os"
	"syscall"
	"unsafe"
)

var (
	kernel32         = syscall.NewLazyDLL("kernel32.dll")
	procLockFileEx   = kernel32.NewProc("LockFileEx")
	procUnlockFileEx = kernel32.NewProc("UnlockFileEx")
)

const (
	lockfileFailImmediately = 1
	lockfileExclusiveLock   = 2
	errorLockViolation      = syscall.Errno(33)
)

// lockedAt is the offset of the one byte that is locked. It lies beyond any content: a locked byte
// can't be read by others.
const lockedAt = 1 << 62

// lock locks a byte through the file's handle, which also excludes a second open of the file within
// the same process.
func lock(f *os.File) error {
	err := onHandle(f, func(fd uintptr, at *syscall.Overlapped) (uintptr, error) {
		ok, _, err := procLockFileEx.Call(fd, lockfileFailImmediately|lockfileExclusiveLock, 0, 1, 0,
			uintptr(unsafe.Pointer(at)))
		return ok, err
	})
	if errors.Is(err, errorLockViolation) || errors.Is(err, syscall.ERROR_IO_PENDING) {
		return ErrLocked
	}
	return err
}

// unlock releases the lock immediately. Windows may take a while to release the locks of a closed file.
func unlock(f *os.File) error {
	return onHandle(f, func(fd uintptr, at *syscall.Overlapped) (uintptr, error) {
		ok, _, err := procUnlockFileEx.Call(fd, 0, 1, 0, uintptr(unsafe.Pointer(at)))
		return ok, err
	})
}

// onHandle runs call with the file's handle and lockedAt. call returns 0 on failure. onHandle fails
// with os.ErrClosed on a closed file.
func onHandle(f *os.File, call func(fd uintptr, at *syscall.Overlapped) (ok uintptr, err error)) error {
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	if err := raw.Control(func(fd uintptr) {
		if ok, err := call(fd, &syscall.Overlapped{Offset: lockedAt & (1<<32 - 1), OffsetHigh: lockedAt >> 32}); ok == 0 {
			failed = err
		}
	}); err != nil {
		return err
	}
	return failed
}
