package wire

import "net"

// Close closes a connection so that the other side sees it immediately. Closing the descriptor is
// not enough, because a forked child holds a copy of it until it calls exec. For connections that
// are not from package net, it only calls their Close method.
func Close(conn net.Conn) error {
	switch c := conn.(type) {
	case *net.TCPConn:
		_ = c.CloseWrite() // it may be broken already
	case *net.UnixConn:
		_ = c.CloseWrite()
	}
	return conn.Close()
}
