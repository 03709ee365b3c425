//go:build unix

package fs

import (
	"math"
	"syscall"
)

// MaxFiles returns how many files this process may have open at a time, connections included.
func MaxFiles() int {
	var l syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l); err != nil || uint64(l.Cur) > math.MaxInt32 {
		return math.MaxInt32
	}
	return int(l.Cur)
}
