package etcd

import (
	"bufio"
	"errors"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/budget"
	"github.com/ledgerkv/ledgerkv/internal/listen"
	"github.com/ledgerkv/ledgerkv/secure"
)

// port takes the connections of one listener apart: those of gRPC, which begin with HTTP/2's first
// line, and those of HTTP/1.
type port struct {
	listener  net.Listener
	quota     *listen.Quota
	memory    *budget.Budget
	grpc, web *part
	deciding  sync.WaitGroup
}

// helloTimeout bounds the time until a new connection has said what it speaks.
const helloTimeout = 5 * time.Second

// split makes a port of a listener.
func split(l net.Listener, quota *listen.Quota, memory *budget.Budget) *port {
	closed := make(chan struct{})
	once := sync.OnceValue(func() error { close(closed); return listen.Close(l) })
	newPart := func() *part { return &part{conns: make(chan net.Conn), closed: closed, close: once, addr: l.Addr()} }
	return &port{listener: l, quota: quota, memory: memory, grpc: newPart(), web: newPart()}
}

// run accepts connections until the listener is closed. It closes it in the end.
func (p *port) run(refused func()) error {
	for {
		conn, err := p.listener.Accept()
		if errno, ok := errors.AsType[syscall.Errno](err); ok && errno != syscall.EINVAL { // no files left, say: it passes
			select {
			case <-time.After(100 * time.Millisecond):
				continue
			case <-p.grpc.closed:
			}
		}
		if err != nil {
			_ = p.grpc.close() // it has failed anyway
			p.deciding.Wait()
			return err
		}
		if leave := p.quota.Enter(conn); leave != nil {
			p.deciding.Go(func() { p.decide(conn, leave) })
		} else {
			refused()
			_ = conn.Close() // the client tries another member
		}
	}
}

// decide waits until the client has said what it speaks.
func (p *port) decide(conn net.Conn, leave func()) {
	c := &begunConn{Conn: conn, reader: bufio.NewReaderSize(conn, 16), leave: leave}
	_ = conn.SetReadDeadline(time.Now().Add(helloTimeout))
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

// begunConn is a connection of which some bytes were read already.
type begunConn struct {
	net.Conn
	reader *bufio.Reader
	// identity is who is at the other side.
	identity identity
	leave    func()
}

// Close implements net.Conn.
func (c *begunConn) Close() error {
	c.leave()
	if c.identity.memory != nil {
		c.identity.memory.Close()
	}
	return c.Conn.Close()
}

// Read implements net.Conn.
func (c *begunConn) Read(b []byte) (int, error) {
	if c.reader != nil {
		if c.reader.Buffered() > 0 {
			return c.reader.Read(b)
		}
		c.reader = nil
	}
	return c.Conn.Read(b)
}

// Write implements net.Conn. It fails if the client does not read.
func (c *begunConn) Write(b []byte) (int, error) {
	_ = c.SetWriteDeadline(time.Now().Add(transferTimeout)) // or Write fails, too
	return c.Conn.Write(b)
}

// part is one of the two listeners that a port is for its servers.
type part struct {
	conns  chan net.Conn
	closed chan struct{}
	close  func() error
	addr   net.Addr
}

// Accept implements net.Listener.
func (p *part) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. It closes both parts.
func (p *part) Close() error { return p.close() }

// Addr implements net.Listener.
func (p *part) Addr() net.Addr { return p.addr }
