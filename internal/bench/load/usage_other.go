//go:build !linux

package load

import "time"

// OwnCPU and deviceOf are implemented only on Linux.
func OwnCPU() (time.Duration, bool) { return 0, false }

func deviceOf(string) (major, minor uint64, ok bool) { return 0, 0, false }
