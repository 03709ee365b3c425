package etcd

import (
	"bufio"
	"errors"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/base/listen"
	"github.com/ledgerkv/ledgerkv/secure"
)

// port splits the connections of one listener into those of gRPC, which begin with the HTTP/2
// preface, and those of HTTP/1.
type port struct {
	listener    net.Listener
	quota       *listen.Quota
	memory      *budget.Budget
	grpc, web   *subListener
	dispatching sync.WaitGroup
}

// prefaceTimeout is how long a new connection may take to send the bytes that identify its protocol.
const prefaceTimeout = 5 * time.Second

// split returns a port that accepts connections from l.
func split(l net.Listener, quota *listen.Quota, memory *budget.Budget) *port {
	closed := make(chan struct{})
	once := sync.OnceValue(func() error { close(closed); return listen.Close(l) })
	newPart := func() *subListener {
		return &subListener{conns: make(chan net.Conn), closed: closed, close: once, addr: l.Addr()}
	}
	return &port{listener: l, quota: quota, memory: memory, grpc: newPart(), web: newPart()}
}

// run accepts connections until the listener is closed or fails. It closes the listener on return.
func (p *port) run(refused func()) error {
	for {
		conn, err := p.listener.Accept()
		// Retry after a temporary error, such as running out of file descriptors.
		if errno, ok := errors.AsType[syscall.Errno](err); ok && errno != syscall.EINVAL {
			select {
			case <-time.After(100 * time.Millisecond):
				continue
			case <-p.grpc.closed:
			}
		}
		if err != nil {
			_ = p.grpc.close() // it has failed anyway
			p.dispatching.Wait()
			return err
		}
		if leave := p.quota.Enter(conn); leave != nil {
			p.dispatching.Go(func() { p.dispatch(conn, leave) })
		} else {
			refused()
			_ = conn.Close() // the client tries another member
		}
	}
}

// dispatch detects a connection's protocol, and passes the connection to the matching server.
func (p *port) dispatch(conn net.Conn, leave func()) {
	c := &peekedConn{Conn: conn, reader: bufio.NewReaderSize(conn, 16), leave: leave}
	_ = conn.SetReadDeadline(time.Now().Add(prefaceTimeout))
	first, err := c.reader.Peek(3)
	if err != nil {
		_ = c.Close()
		return
	}
	_ = conn.SetReadDeadline(time.Time{})
	c.identity.name, c.identity.node = secure.NameOf(conn)
	c.identity.address = conn.RemoteAddr().String()
	to := p.web
	if string(first) == "PRI" {
		to = p.grpc
		c.identity.memory = p.memory.Conn(func() { go conn.Close() }) // gRPC notices, and closes c
	}
	select {
	case to.conns <- c:
	case <-to.closed:
		_ = c.Close()
	}
}

// peekedConn is a connection whose first bytes have already been read into a buffer.
type peekedConn struct {
	net.Conn
	reader *bufio.Reader
	// identity identifies the client.
	identity identity
	leave    func()
}

// Close implements net.Conn.
func (c *peekedConn) Close() error {
	c.leave()
	if c.identity.memory != nil {
		c.identity.memory.Close()
	}
	return c.Conn.Close()
}

// Read implements net.Conn.
func (c *peekedConn) Read(b []byte) (int, error) {
	if c.reader != nil {
		if c.reader.Buffered() > 0 {
			return c.reader.Read(b)
		}
		c.reader = nil
	}
	return c.Conn.Read(b)
}

// Write implements net.Conn. It fails if the client does not read.
func (c *peekedConn) Write(b []byte) (int, error) {
	_ = c.SetWriteDeadline(time.Now().Add(transferTimeout)) // if this fails, so does Write
	return c.Conn.Write(b)
}

// subListener is one of a port's two listeners, for the gRPC server or the HTTP server.
type subListener struct {
	conns  chan net.Conn
	closed chan struct{}
	close  func() error
	addr   net.Addr
}

// Accept implements net.Listener.
func (p *subListener) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. It closes both parts.
func (p *subListener) Close() error { return p.close() }

// Addr implements net.Listener.
func (p *subListener) Addr() net.Addr { return p.addr }
