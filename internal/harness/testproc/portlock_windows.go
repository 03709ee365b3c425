package testproc

import (
	"errors"
	"io"
	"syscall"
)

type socket syscall.Handle

func (s socket) Close() error { return syscall.Closesocket(syscall.Handle(s)) }

// lockPort binds a UDP port of 127.0.0.1. net.ListenPacket would set an option that Wine 8 lacks.
func lockPort(port int) (io.Closer, error) {
	s, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_DGRAM, syscall.IPPROTO_UDP)
	if err != nil {
		return nil, err
	}
	if err := syscall.Bind(s, &syscall.SockaddrInet4{Port: port, Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		return nil, errors.Join(err, syscall.Closesocket(s))
	}
	return socket(s), nil
}
