//go:build !unix

package listen

import (
	"errors"
	"syscall"
)

// stopListening does nothing, because child processes don't inherit sockets here.
func stopListening(uintptr) {}

// wsaAddressInUse is the Windows error number. On Windows, syscall.EADDRINUSE is an invented value.
const wsaAddressInUse = syscall.Errno(10048)

func inUse(err error) bool {
	return errors.Is(err, wsaAddressInUse) || errors.Is(err, syscall.EADDRINUSE)
}
