//go:build !linux

package delay

import "time"

// preciseTimer is needed only on Linux. Here wait returns at once, which leaves the waiting to Go's timers.
func preciseTimer() (wait func(time.Duration), release func()) {
	return func(time.Duration) {}, func() {}
}
