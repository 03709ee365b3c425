package fs_test

import (
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

// What passes is retried, with its cause named; what is a verdict on the disk, or not known, is
// not.
func TestWhatPasses(t *testing.T) {
	for errno, cause := range map[syscall.Errno]string{
		syscall.ENOSPC: "the disk is full",
		syscall.EDQUOT: "quota",
		syscall.EMFILE: "this process can't open more files",
		syscall.ENFILE: "this machine can't open more files",
		syscall.ENOMEM: "memory",
		syscall.EFBIG:  "file size limit",
		syscall.EACCES: "permission",
		syscall.EPERM:  "forbids",
		syscall.EBUSY:  "another program",
		syscall.EAGAIN: "short of a resource",
		syscall.EINTR:  "signal",
		syscall.EIO:    "", syscall.EROFS: "", syscall.ENODEV: "", syscall.ENXIO: "", syscall.ENOENT: "", syscall.ENOTDIR: "",
		syscall.EISDIR: "", syscall.EINVAL: "", syscall.EBADF: "", syscall.ESTALE: "", syscall.ETIMEDOUT: "", syscall.EFAULT: "",
	} {
		system := &iofs.PathError{Op: "open", Path: "a", Err: errno}
		err := fs.WrapTemporary(system)
		wrapped := fmt.Errorf("making a file: %w", err)
		require.Equal(t, cause != "", errors.Is(wrapped, fs.ErrNoSpace), "%v", errno)
		require.ErrorIs(t, wrapped, errno)
		require.Equal(t, system.Error(), err.Error(), "the system's words")
		require.Contains(t, fs.Shortage(wrapped), cause)
		require.Equal(t, cause == "", fs.Shortage(wrapped) == "", "%v", errno)
		require.NotErrorIs(t, fs.Lost(wrapped), fs.ErrNoSpace, "nobody waits for what a flush has lost")
		require.ErrorContains(t, fs.Lost(wrapped), wrapped.Error())
	}
	require.NoError(t, fs.WrapTemporary(nil))
	require.Equal(t, io.EOF, fs.WrapTemporary(io.EOF))
	require.Contains(t, fs.Shortage(fs.ErrNoSpace), "the disk is full")
	require.ErrorContains(t, fs.Lost(syscall.ENOSPC), "before it allocates space")
	require.Equal(t, syscall.EMFILE.Error(), fs.Lost(syscall.EMFILE).Error())
}
