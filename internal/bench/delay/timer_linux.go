package delay

import (
	"os"
	"syscall"
	"time"
	"unsafe"
)

// preciseTimer returns a function that waits, and one that releases the timer. It uses a timerfd, because
// on Linux an idle Go process wakes up to a millisecond late. If the timer fails, wait returns early.
func preciseTimer() (wait func(time.Duration), release func()) {
	const monotonic = 1
	fd, _, errno := syscall.RawSyscall(syscall.SYS_TIMERFD_CREATE, monotonic, syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if errno != 0 {
		return func(time.Duration) {}, func() {}
	}
	timer := os.NewFile(fd, "timer")
	expirations := make([]byte, 8)
	wait = func(d time.Duration) {
		if d <= 0 {
			return
		}
		spec := [2]syscall.Timespec{1: syscall.NsecToTimespec(int64(d))} // interval and first expiration
		_, _, errno := syscall.RawSyscall6(syscall.SYS_TIMERFD_SETTIME, fd, 0, uintptr(unsafe.Pointer(&spec)), 0, 0, 0)
		if errno == 0 {
			_, _ = timer.Read(expirations)
		}
	}
	return wait, func() { _ = timer.Close() }
}
