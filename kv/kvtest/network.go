package kvtest

import (
	"fmt"
	"net"
	"slices"
	"sync"
	"time"
)

// backlog is how many connections may wait for Accept at a port. More are refused.
const backlog = 1024

func address(node, port int) string { return fmt.Sprintf("%s:%d", nodeID(node), port) }

// network holds the ports and connections of a cluster. It is safe for concurrent use.
type network struct {
	latency time.Duration
	relays  sync.WaitGroup

	mu sync.Mutex
	// ports has the last listener of each address, open or closed.
	ports       map[string]*listener
	connections []*connection
}

func newNetwork(latency time.Duration) *network {
	return &network{latency: latency, ports: map[string]*listener{}}
}

func (n *network) listen(node, port int) (net.Listener, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := &listener{node: node, address: address(node, port), dialed: make(chan net.Conn, backlog)}
	if old := n.ports[l.address]; old != nil && !old.isClosed() {
		return nil, fmt.Errorf("kvtest: the port %s is in use", l.address)
	}
	n.ports[l.address] = l
	return l, nil
}

func (n *network) port(address string) *listener {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.ports[address]
}

// connect returns a new connection to a port and the client's end of it, or nil if it is refused.
func (n *network) connect(to *listener) (*connection, net.Conn) {
	n.mu.Lock()
	defer n.mu.Unlock()
	clientEnd, fromClient := net.Pipe()
	nodeEnd, fromNode := net.Pipe()
	if !to.offer(nodeEnd) {
		return nil, nil
	}
	c := &connection{node: to.node, ends: [2]net.Conn{fromClient, fromNode}, broken: make(chan struct{})}
	n.connections = append(slices.DeleteFunc(n.connections, (*connection).isBroken), c)
	for _, d := range []direction{requests, answers} {
		inFlight := make(chan *packet, bufferedWrites)
		n.relays.Go(func() { c.receive(d, n.latency, inFlight) })
		n.relays.Go(func() { c.deliver(d, inFlight) })
	}
	return c, clientEnd
}

func (n *network) closePorts(node int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, l := range n.ports {
		if l.node == node {
			_ = l.Close()
		}
	}
}

func (n *network) breakConnectionsTo(node int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, c := range n.connections {
		if c.node == node {
			c.close()
		}
	}
}

// close closes all ports and connections, and waits for their goroutines.
func (n *network) close() {
	n.mu.Lock()
	for _, l := range n.ports {
		_ = l.Close()
	}
	for _, c := range n.connections {
		c.close()
	}
	n.mu.Unlock()
	n.relays.Wait()
}

// listener is a port of a node. It is its own net.Addr.
type listener struct {
	node    int
	address string
	dialed  chan net.Conn

	mu     sync.Mutex
	closed bool
}

// offer queues the node's end of a connection for Accept. It returns false if that is refused.
func (l *listener) offer(end net.Conn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed || len(l.dialed) == backlog {
		return false
	}
	l.dialed <- end
	return true
}

func (l *listener) isClosed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.closed
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	if conn, open := <-l.dialed; open {
		return conn, nil
	}
	return nil, net.ErrClosed
}

// Close implements net.Listener. It never fails.
func (l *listener) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.closed {
		l.closed = true
		close(l.dialed)
		for conn := range l.dialed {
			_ = conn.Close()
		}
	}
	return nil
}

// Addr implements net.Listener.
func (l *listener) Addr() net.Addr { return l }

// Network implements net.Addr.
func (l *listener) Network() string { return "memory" }

// String implements net.Addr.
func (l *listener) String() string { return l.address }
