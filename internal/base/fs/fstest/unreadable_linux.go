package fstest

import (
	"os"
	"runtime"
	"syscall"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"
)

// UnreadableDir returns a directory in which the calling goroutine may create files, but which it may not list.
func UnreadableDir(t *testing.T) string {
	dir := t.TempDir()
	require.NoError(t, os.Chmod(dir, 0o300))
	t.Cleanup(func() { require.NoError(t, os.Chmod(dir, 0o700)) })

	// Root ignores modes unless it drops its capabilities. They belong to the thread, which ends with the test.
	runtime.LockOSThread()
	const version3 = 0x20080522 // _LINUX_CAPABILITY_VERSION_3
	header := [2]uint32{version3}
	var none [6]uint32
	_, _, errno := syscall.RawSyscall(syscall.SYS_CAPSET,
		uintptr(unsafe.Pointer(&header)), uintptr(unsafe.Pointer(&none)), 0)
	require.Zero(t, errno)
	_, err := os.ReadDir(dir)
	require.ErrorIs(t, err, os.ErrPermission)
	return dir
}
