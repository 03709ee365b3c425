//go:build amd64 || arm64

package fs

import "syscall"

// DropCache implements File with posix_fadvise(2).
func (o *osFile) DropCache() {
	const dontNeed = 4 // POSIX_FADV_DONTNEED
	_ = o.call("fadvise", func(fd uintptr) syscall.Errno {
		_, _, errno := syscall.Syscall6(syscall.SYS_FADVISE64, fd, 0, 0, dontNeed, 0, 0)
		return errno
	})
}
