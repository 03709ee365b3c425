//go:build !linux && !darwin && !windows

package clock

import (
	"errors"
	"time"
)

// Elapsed is not supported on this system.
func (s system) Elapsed() (time.Duration, error) {
	return 0, errors.New("this system has no known clock that counts suspends")
}
