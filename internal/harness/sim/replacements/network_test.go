package replacements

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/secure"
)

const latency = time.Millisecond

// network connects the replicas of a run, and is their DNS server.
type network struct {
	// silent makes calls to an unused address time out. Otherwise they are refused.
	silent bool
	// starved drops the messages of Raft, as if they all came too late. Handshakes and queries still work.
	starved atomic.Bool

	mu    sync.Mutex
	ports map[string]*port
	names map[string][]string
	// divided keeps the replicas of different sides from connecting.
	divided bool
	// lastStale is when a cache last gave an outdated answer.
	lastStale time.Time
}

func (n *network) divide(divided bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.divided = divided
}

// publish makes a name lead to exactly these replicas.
func (n *network) publish(name string, replicas []*replica) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.names[name] = nil
	for _, p := range replicas {
		n.names[name] = append(n.names[name], p.address)
	}
}

// dnsCache is the resolver of one replica. The network's mutex guards it.
type dnsCache struct {
	network *network
	ttl     time.Duration
	answer  []string
	expires time.Time
}

func (c *dnsCache) Resolve(_ context.Context, name string) ([]string, error) {
	if _, err := netip.ParseAddrPort(name); err == nil {
		return []string{name}, nil
	}
	n := c.network
	n.mu.Lock()
	defer n.mu.Unlock()
	if !time.Now().Before(c.expires) {
		c.answer = n.names[name]
		c.expires = time.Now().Add(c.ttl)
	}
	if !slices.Equal(c.answer, n.names[name]) {
		n.lastStale = time.Now()
	}
	return slices.Clone(c.answer), nil
}

// keepFor makes the cache repeat its answer for some time.
func (c *dnsCache) keepFor(ttl time.Duration) {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	c.expires = time.Now().Add(ttl)
}

type resolvingTransport struct {
	*transport.TCP
	*dnsCache
}

func (t resolvingTransport) Send(to raft.NodeID, c transport.Class, frames []transport.Frame) error {
	if t.network.starved.Load() && frames[0].Kind == transport.KindMessages {
		return nil
	}
	return t.TCP.Send(to, c, frames)
}

func (n *network) newTransport(p *replica) (transport.Transport, error) {
	tcp, err := transport.NewTCP(transport.TCPOptions{
		Address: p.address, PingInterval: 2500 * time.Millisecond, RedialMin: 200 * time.Millisecond,
		Listen: func(string) (net.Listener, error) { return n.listen(p), nil },
		Dial:   func(ctx context.Context, address string) (net.Conn, error) { return n.dial(ctx, p, address) },
	})
	return resolvingTransport{tcp, p.dns}, err
}

func (n *network) listen(p *replica) *port {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.ports[p.address] = &port{network: n, owner: p, dialed: make(chan net.Conn, 64)}
	return n.ports[p.address]
}

var errNoRoute = errors.New("no route")

func (n *network) dial(ctx context.Context, from *replica, address string) (net.Conn, error) {
	conn, err := n.connect(from, address)
	if errors.Is(err, errNoRoute) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return conn, err
}

func (n *network) connect(from *replica, address string) (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	to := n.ports[address]
	switch {
	case to == nil && n.silent:
		return nil, errNoRoute
	case to == nil, from.killed.Load(), len(to.dialed) == cap(to.dialed):
		return nil, syscall.ECONNREFUSED
	case n.divided && from.side != to.owner.side:
		return nil, errNoRoute
	case !shareSecret(from.side.secret, to.owner.side.secret):
		return nil, &secure.HandshakeError{Err: errors.New("the other side has another secret")}
	}
	there, back := newPipe(), newPipe()
	to.dialed <- &connection{local: to.owner, remote: from, in: there, out: back}
	return &connection{local: from, remote: to.owner, in: back, out: there}, nil
}

func shareSecret(a, b string) bool {
	return slices.ContainsFunc(strings.Split(a, ","), func(secret string) bool { return strings.Contains(b, secret) })
}

func tcpAddress(p *replica) net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(p.address))
}

// port is a net.Listener.
type port struct {
	network *network
	owner   *replica
	dialed  chan net.Conn
}

func (p *port) Addr() net.Addr { return tcpAddress(p.owner) }

func (p *port) Accept() (net.Conn, error) {
	if conn, open := <-p.dialed; open {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (p *port) Close() error {
	p.network.mu.Lock()
	defer p.network.mu.Unlock()
	if p.network.ports[p.owner.address] == p {
		delete(p.network.ports, p.owner.address)
		close(p.dialed)
		for conn := range p.dialed {
			_ = conn.Close()
		}
	}
	return nil
}

// pipe is one direction of a connection. Writes never block: peers write while they hold a mutex, and virtual time
// stands still while a goroutine waits for one.
type pipe struct {
	changed chan struct{}

	mu       sync.Mutex
	data     bytes.Buffer
	closed   bool
	deadline time.Time
}

func newPipe() *pipe { return &pipe{changed: make(chan struct{}, 1)} }

// update makes a change, and wakes the reader.
func (p *pipe) update(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
	select {
	case p.changed <- struct{}{}:
	default:
	}
}

func (p *pipe) read(b []byte) (int, error) {
	for {
		p.mu.Lock()
		n, _ := p.data.Read(b)
		closed, deadline := p.closed, p.deadline
		p.mu.Unlock()
		var expired <-chan time.Time
		switch {
		case n > 0:
			return n, nil
		case closed:
			return 0, io.EOF
		case deadline.After(time.Now()):
			expired = time.After(time.Until(deadline))
		case !deadline.IsZero():
			return 0, os.ErrDeadlineExceeded
		}
		select {
		case <-p.changed:
			time.Sleep(latency)
		case <-expired:
		}
	}
}

// connection is a net.Conn.
type connection struct {
	local, remote *replica
	in, out       *pipe
}

func (c *connection) Read(b []byte) (int, error)       { return c.in.read(b) }
func (c *connection) LocalAddr() net.Addr              { return tcpAddress(c.local) }
func (c *connection) RemoteAddr() net.Addr             { return tcpAddress(c.remote) }
func (c *connection) SetDeadline(t time.Time) error    { return c.SetReadDeadline(t) }
func (c *connection) SetWriteDeadline(time.Time) error { return nil }

func (c *connection) SetReadDeadline(t time.Time) error {
	c.in.update(func() { c.in.deadline = t })
	return nil
}

func (c *connection) Write(b []byte) (n int, err error) {
	err = syscall.EPIPE
	c.out.update(func() {
		if !c.out.closed && !c.local.killed.Load() {
			n, err = c.out.data.Write(b)
		}
	})
	return n, err
}

func (c *connection) Close() error {
	c.in.update(func() { c.in.closed = true })
	c.out.update(func() { c.out.closed = true })
	return nil
}
