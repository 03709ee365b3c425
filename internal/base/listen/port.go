package listen

import (
	"errors"
	"fmt"
	"net"
	"syscall"
)

// listener is an open port. Close releases the port immediately.
type listener struct {
	*net.TCPListener
	addr net.Addr // the address by which other machines reach it, if one was given
}

// Addr implements net.Listener.
func (l *listener) Addr() net.Addr {
	if l.addr != nil {
		return l.addr
	}
	return l.TCPListener.Addr()
}

// Close implements net.Listener.
func (l *listener) Close() error { return Close(l.TCPListener) }

// Close closes a listener and releases its port immediately. Closing the descriptor is not enough,
// because a forked child holds a copy of it until it calls exec. For listeners that are not from
// package net, it only calls their Close method.
func Close(l net.Listener) error {
	if s, ok := l.(syscall.Conn); ok {
		if raw, err := s.SyscallConn(); err == nil {
			_ = raw.Control(stopListening)
		}
	}
	return l.Close()
}

// open opens a port. If the port is in use, the error matches syscall.EADDRINUSE on every system.
func open(address string) (net.Listener, error) {
	l, err := net.Listen("tcp", address)
	if inUse(err) {
		// A forked child may still hold a listener that was closed without Close. Wait until the
		// children have called exec.
		syscall.ForkLock.RLock()
		syscall.ForkLock.RUnlock() //lint:ignore SA2001 there is nothing to do under it
		l, err = net.Listen("tcp", address)
	}
	if inUse(err) && !errors.Is(err, syscall.EADDRINUSE) {
		err = fmt.Errorf("%w: %w", syscall.EADDRINUSE, err)
	}
	if err != nil {
		return nil, err
	}
	return &listener{TCPListener: l.(*net.TCPListener)}, nil
}
