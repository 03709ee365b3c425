package remoting

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"sync"
	"time"
)

// maxConnections bounds the connections of a Server, and maxHostConnections those from one host.
const maxConnections, maxHostConnections = 4096, 3072

// Server accepts connections at an address.
type Server struct {
	listener net.Listener
	service  Service
	log      *slog.Logger

	ctx   context.Context
	stop  context.CancelFunc
	loops sync.WaitGroup

	mu    sync.Mutex
	conns map[*Conn]struct{}
	hosts map[string]int // the number of connections from each
}

// Listen opens a port and serves it.
func Listen(address string, service Service, log *slog.Logger) (*Server, error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	return Serve(l, service, log), nil
}

// Serve is like Listen, for an existing listener.
func Serve(l net.Listener, service Service, log *slog.Logger) *Server {
	if service.Memory == nil {
		service.Memory = NewMemory(log)
	}
	s := &Server{listener: l, service: service, log: log, conns: map[*Conn]struct{}{}, hosts: map[string]int{}}
	s.ctx, s.stop = context.WithCancel(context.Background())
	s.loops.Go(s.accept)
	return s
}

// Addr returns the server's listen address.
func (s *Server) Addr() net.Addr { return s.listener.Addr() }

// Close closes the port and all connections, and waits for their handlers.
func (s *Server) Close() {
	s.stop()
	s.listener.Close()
	s.mu.Lock()
	for c := range s.conns {
		c.Close()
	}
	s.mu.Unlock()
	s.loops.Wait()
}

func (s *Server) accept() {
	for {
		conn, err := s.listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // such as running out of file descriptors; open connections continue
			s.log.Warn("accepting a connection failed", "err", err)
			select {
			case <-time.After(100 * time.Millisecond):
			case <-s.ctx.Done():
			}
			continue
		}
		c := newConn(s.ctx, conn, s.service)
		c.memory = s.service.Memory
		if !s.add(c) {
			s.log.Warn("a connection was refused: there are too many", "from", conn.RemoteAddr(),
				"limit", maxConnections, "limitPerHost", maxHostConnections)
			c.Close()
			continue
		}
		s.loops.Go(func() { s.serve(c) })
	}
}

// add registers a connection. It returns false if the server is full or closed, or the host has
// reached its limit of connections.
func (s *Server) add(c *Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	host := c.Host()
	if len(s.conns) >= maxConnections || s.hosts[host] >= maxHostConnections || s.ctx.Err() != nil {
		return false
	}
	s.conns[c] = struct{}{}
	s.hosts[host]++
	return true
}

func (s *Server) remove(c *Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c)
	host := c.Host()
	if s.hosts[host]--; s.hosts[host] == 0 {
		delete(s.hosts, host)
	}
}

// Host returns the IP address of the other side.
func (c *Conn) Host() string {
	c.findHost.Do(func() { c.host, _, _ = net.SplitHostPort(c.Remote().String()) })
	return c.host
}

func (s *Server) serve(c *Conn) {
	c.memory.add(c)
	err := c.handshake()
	if err == nil {
		err = c.serve(idleTimeout)
	}
	c.memory.remove(c)
	var network net.Error
	if err != nil && !errors.Is(err, io.EOF) && !errors.As(err, &network) {
		s.log.Warn("a connection was closed", "from", c.Remote(), "err", err)
	}
	s.remove(c)
	if s.service.Closed != nil {
		s.service.Closed(c)
	}
}

// handshake runs Service.Handshake, and closes the connection if that fails.
func (c *Conn) handshake() error {
	if c.service.Handshake == nil {
		return nil
	}
	_ = c.conn.SetReadDeadline(time.Now().Add(idleTimeout))
	stream, err := c.service.Handshake(c.conn)
	if err != nil {
		c.Close()
		return err
	}
	c.stream = stream
	return nil
}
