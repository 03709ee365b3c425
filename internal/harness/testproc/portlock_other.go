//go:build !windows

package testproc

import (
	"io"
	"net"
)

// lockPort binds a UDP port of 127.0.0.1.
func lockPort(port int) (io.Closer, error) { return net.ListenPacket("udp", Loopback(port)) }
