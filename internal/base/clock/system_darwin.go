package clock

import (
	"encoding/binary"
	"fmt"
	"syscall"
	"time"
)

// Elapsed returns the time since boot, as the time of day minus the boot time. CLOCK_MONOTONIC is
// the same difference: setting the time of day moves the boot time by the same amount.
func (s system) Elapsed() (time.Duration, error) {
	started, err := startOfMachine()
	for err == nil {
		wall, before := time.Duration(time.Now().UnixNano()), started
		if started, err = startOfMachine(); started == before {
			return wall - started, err
		}
	}
	return 0, err
}

// startOfMachine reads kern.boottime, a timeval: 8 bytes of seconds and 4 of microseconds.
// syscall.Sysctl strips a trailing zero byte.
func startOfMachine() (time.Duration, error) {
	value, err := syscall.Sysctl("kern.boottime")
	if err == nil && len(value) < 12 {
		err = fmt.Errorf("expected 12 bytes or more, found %d", len(value))
	}
	if err != nil {
		return 0, fmt.Errorf("reading kern.boottime: %w", err)
	}
	seconds, micros := binary.LittleEndian.Uint64([]byte(value)), binary.LittleEndian.Uint32([]byte(value[8:]))
	return time.Duration(seconds)*time.Second + time.Duration(micros)*time.Microsecond, nil
}
