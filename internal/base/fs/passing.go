package fs

import (
	"errors"
	"syscall"
)

// ErrNoSpace means that a resource that the call needs is temporarily exhausted or denied: disk
// space, file descriptors, memory. It implies nothing about the data on disk. The call may be
// retried, and succeeds once the resource is available; Shortage names the cause. Test with
// errors.Is. Every implementation wraps its errors with WrapTemporary.
//
// Datasync and SyncDir can also return such an error. The data that should have been flushed is
// lost nevertheless; see Lost.
var ErrNoSpace = errors.New("no space left on device")

// fullDisk is the cause that is assumed for a plain ErrNoSpace.
const fullDisk = "the disk is full; free some space"

// fullQuota is the cause if the disk has space, but the user's quota is used up.
const fullQuota = "the quota of disk space is used up; free some space or raise the quota"

// lack is a temporary error of the operating system, with a description of its cause and remedy.
type lack struct {
	errno syscall.Errno
	cause string
}

// commonErrnos lists the temporary errors that have the same name on every system. others lists the
// system-specific ones.
var commonErrnos = []lack{
	{syscall.ENOSPC, fullDisk},
	{syscall.EDQUOT, fullQuota},
	{syscall.EMFILE, "this process can't open more files; " +
		"raise its limit (ulimit -n, LimitNOFILE=) or allow fewer client connections"},
	{syscall.ENFILE, "this machine can't open more files; raise its limit (sysctl fs.file-max)"},
	{syscall.ENOMEM, "memory has run out; free some"},
	{syscall.EFBIG, "the file size limit is exceeded; raise the limit (ulimit -f)"},
	{syscall.EACCES, "permission to the file is denied; grant access to the user that the node runs as"},
	{syscall.EPERM, "the system forbids the operation on the file; see attributes (lsattr) and security rules"},
	{syscall.EBUSY, "another program holds the file"},
	{syscall.EAGAIN, "the system is short of a resource"},
	{syscall.EINTR, "a signal interrupted the operation"},
}

// Shortage returns the cause and remedy of a temporary error, or "" if the error is not temporary.
func Shortage(err error) string {
	for _, known := range [...][]lack{commonErrnos, others} {
		for _, l := range known {
			if errors.Is(err, l.errno) {
				return l.cause
			}
		}
	}
	if errors.Is(err, ErrNoSpace) {
		return fullDisk
	}
	return ""
}

// IsFull reports whether an error is caused by a lack of disk space, so that removing files helps.
func IsFull(err error) bool {
	cause := Shortage(err)
	return cause == fullDisk || cause == fullQuota
}

// WrapTemporary wraps a temporary error so that it matches ErrNoSpace, and keeps the system's message. It
// returns other errors, and nil, unchanged.
func WrapTemporary(err error) error {
	if err == nil || errors.Is(err, ErrNoSpace) || Shortage(err) == "" {
		return err
	}
	return temporaryError{err}
}

type temporaryError struct{ error }

// Is reports whether target is ErrNoSpace.
func (p temporaryError) Is(target error) bool { return target == ErrNoSpace }

// Unwrap returns the system's error.
func (p temporaryError) Unwrap() error { return p.error }

// LateSpace explains a flush that ran out of space, and what to do about it.
const LateSpace = "this file system accepts writes before it allocates space, so written data may be lost; " +
	"free some space and restart the node, which rewrites the data " +
	`(docs/operations/disk-space.md, "When a flush runs out of space")`

// Lost converts the error of a failed flush whose data can't be written again. The result never
// matches ErrNoSpace, because the failure is permanent whatever its cause: the kernel may have
// dropped the unwritten data, and the next flush would not report that.
func Lost(err error) error {
	switch {
	case !errors.Is(WrapTemporary(err), ErrNoSpace):
		return err
	case errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || Shortage(err) == fullDisk:
		return errors.New(err.Error() + ": " + LateSpace)
	}
	return errors.New(err.Error())
}
