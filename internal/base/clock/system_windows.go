package clock

import "time"

// Elapsed returns Go's clock: on Windows it is the interrupt time, which counts suspends.
func (s system) Elapsed() (time.Duration, error) { return time.Since(s.start), nil }
