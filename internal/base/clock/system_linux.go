package clock

import (
	"fmt"
	"syscall"
	"time"
	"unsafe"
)

// clockBoottime is CLOCK_BOOTTIME of clock_gettime(2).
const clockBoottime = 7

// Elapsed returns the time since boot. Some sandboxes don't provide this clock.
func (s system) Elapsed() (time.Duration, error) {
	var t syscall.Timespec
	if _, _, errno := syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, clockBoottime,
		uintptr(unsafe.Pointer(&t)), 0); errno != 0 {
		return 0, fmt.Errorf("reading CLOCK_BOOTTIME: %w", errno)
	}
	return time.Duration(t.Nano()), nil
}
