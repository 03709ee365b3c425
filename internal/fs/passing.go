package fs

import (
	"errors"
	"syscall"
)

// ErrNoSpace: something that the call needs is used up or withheld for now: space on the device,
// open files, memory. It says nothing of what the disk holds. The call may be repeated, and
// succeeds once that has passed; Lack names the cause. Test with errors.Is; every implementation
// gives its errors to Passing.
//
// An error of Datasync or SyncDir may be of this class, too. What was to be flushed is lost all the
// same, see Lost.
var ErrNoSpace = errors.New("no space left on device")

// fullDisk is the cause for which ErrNoSpace stands by itself.
const fullDisk = "the disk is full; free some space"

// fullQuota is the cause where the disk has space, and the user may not take it.
const fullQuota = "the quota of disk space is used up; free some space or raise the quota"

// lack is an error of the operating system that passes, with the cause in words and what to do
// about it.
type lack struct {
	errno syscall.Errno
	cause string
}

// everywhere are the lacks that every system reports by the same name; others is what it has
// besides.
var everywhere = []lack{
	{syscall.ENOSPC, fullDisk},
	{syscall.EDQUOT, fullQuota},
	{syscall.EMFILE, "this process can't open more files; raise its limit (ulimit -n, LimitNOFILE=) or let fewer clients connect"},
	{syscall.ENFILE, "this machine can't open more files; raise its limit (sysctl fs.file-max)"},
	{syscall.ENOMEM, "there is no memory; free some"},
	{syscall.EFBIG, "a file may not become that large; raise the limit (ulimit -f)"},
	{syscall.EACCES, "permission to the file is denied; give it back to the user that the node runs as"},
	{syscall.EPERM, "the system forbids the operation on the file; see attributes (lsattr) and security rules"},
	{syscall.EBUSY, "another program holds the file"},
	{syscall.EAGAIN, "the system is short of a resource"},
	{syscall.EINTR, "a signal interrupted the operation"},
}

// Shortage names what an error says is lacking and what to do about it, or is empty for one that
// does not pass.
func Shortage(err error) string {
	for _, known := range [...][]lack{everywhere, others} {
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

// IsFull reports whether what an error says is lacking is space on the disk, so that it helps to
// remove files.
func IsFull(err error) bool {
	cause := Shortage(err)
	return cause == fullDisk || cause == fullQuota
}

// Passing makes an error that passes one that is ErrNoSpace, with the system's own words. It gives
// others back as they are, nil too.
func Passing(err error) error {
	if err == nil || errors.Is(err, ErrNoSpace) || Shortage(err) == "" {
		return err
	}
	return passing{err}
}

type passing struct{ error }

// Is makes it an ErrNoSpace.
func (p passing) Is(target error) bool { return target == ErrNoSpace }

// Unwrap gives the system's error.
func (p passing) Unwrap() error { return p.error }

// LateSpace says what a flush means that finds no space, and what to do.
const LateSpace = "this file system takes a write before it has found space for it, and what was written may be lost; " +
	"free some space and start the node again, which writes it once more " +
	`(docs/disk-space.md, "When a flush runs out of space")`

// Lost is what a failed flush of data comes to that nobody can write again: final, whatever the
// cause. The kernel may have dropped what it could not write, and the next flush would not tell.
func Lost(err error) error {
	switch {
	case !errors.Is(Passing(err), ErrNoSpace):
		return err
	case errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || Shortage(err) == fullDisk:
		return errors.New(err.Error() + ": " + LateSpace)
	}
	return errors.New(err.Error())
}
