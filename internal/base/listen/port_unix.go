//go:build unix

package listen

import (
	"errors"
	"syscall"
)

// stopListening frees the port of a listener on Linux, even if another process has its descriptor.
// Other systems reject the call.
func stopListening(fd uintptr) { _ = syscall.Shutdown(int(fd), syscall.SHUT_RDWR) }

func inUse(err error) bool { return errors.Is(err, syscall.EADDRINUSE) }
