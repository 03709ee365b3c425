package clock

import "time"

// system is the operating system as a Source.
type system struct{ start time.Time }

var ofSystem = New(system{time.Now()})

// System returns the clock of this process.
func System() *Clock { return ofSystem }

// Now returns Go's clock and the time of day. Neither needs a system call on systems that can avoid
// one.
func (s system) Now() (awake, wall time.Duration) {
	now := time.Now()
	return now.Sub(s.start), time.Duration(now.UnixNano())
}
