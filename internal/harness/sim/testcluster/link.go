package testcluster

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/server"
)

// Latency is how long bytes take over a connection, in either direction.
const Latency = 2 * time.Millisecond

// closeDelay is how long after the last byte one end of a connection learns that the other has
// closed it. A node has that long to execute a request that its client has given up.
const closeDelay = 20 * time.Millisecond

// bufferedWrites is how many writes can be in flight in one direction before a writer blocks. Peers
// must not reach it before a stalled connection times out: they write while they hold a mutex.
const bufferedWrites = 4096

// Direction is one half of a connection between a client and a node.
type Direction int

// The directions.
const (
	Requests Direction = iota
	Answers
)

// Link is the network between one client, or one node, and the nodes. It is safe for concurrent use.
type Link struct {
	cluster *Cluster

	mu          sync.Mutex
	connections []*connection
	unreachable map[int]bool
}

// Link returns a new link. Most callers use Client instead.
func (c *Cluster) Link() *Link {
	l := &Link{cluster: c, unreachable: map[int]bool{}}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.links = append(c.links, l)
	return l
}

// Dial connects to a port of a node. It fails at once if the node is down, and blocks until
// ctx is done if the node is unreachable.
func (l *Link) Dial(ctx context.Context, address string) (net.Conn, error) {
	i := slices.IndexFunc(l.cluster.members, func(m server.Member) bool {
		return address == m.Client || address == m.Peer
	})
	if i < 0 {
		return nil, fmt.Errorf("testcluster: no node has the address %s", address)
	}
	l.mu.Lock()
	unreachable := l.unreachable[i]
	l.mu.Unlock()
	if unreachable {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	n := l.cluster.Node(i)
	if n == nil {
		return nil, fmt.Errorf("testcluster: the node at %s is down", address)
	}
	if address == n.peerPort.address {
		return l.connect(i, n.peerPort)
	}
	return l.connect(i, n.clientPort)
}

func (l *Link) connect(node int, to *listener) (net.Conn, error) {
	clientEnd, fromClient := net.Pipe()
	nodeEnd, fromNode := net.Pipe()
	c := &connection{node: node, ends: [2]net.Conn{fromClient, fromNode}, broken: make(chan struct{})}
	if !to.offer(c, nodeEnd) {
		return nil, fmt.Errorf("testcluster: the node at %s is shutting down", to.address)
	}
	for _, d := range []Direction{Requests, Answers} {
		inFlight := make(chan *packet, bufferedWrites)
		l.cluster.routines.Go(func() { c.receive(d, inFlight) })
		l.cluster.routines.Go(func() { c.deliver(d, inFlight) })
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.connections = append(slices.DeleteFunc(l.connections, (*connection).isBroken), c)
	return clientEnd, nil
}

// Stall holds back what the open connections carry in one direction, until Heal delivers it late or
// Break drops it. New connections are not affected.
func (l *Link) Stall(d Direction) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.connections {
		c.stall(d)
	}
}

// Block makes node i unreachable until Heal: connections to it stall, and new ones time out.
func (l *Link) Block(i int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unreachable[i] = true
	for _, c := range l.connections {
		if c.node == i {
			c.stall(Requests)
			c.stall(Answers)
		}
	}
}

// Heal undoes Stall and Block.
func (l *Link) Heal() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.unreachable)
	for _, c := range l.connections {
		c.resume()
	}
}

// Break closes the open connections. What is in flight is lost.
func (l *Link) Break() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.connections {
		c.close()
	}
}

// connection relays bytes between a pipe to a client and a pipe to a node.
type connection struct {
	node int
	// ends[d] is where the bytes of direction d come from.
	ends   [2]net.Conn
	broken chan struct{}
	once   sync.Once

	mu sync.Mutex
	// resumed[d] is nil unless direction d is stalled, and is closed when that ends.
	resumed [2]chan struct{}
}

// packet is the bytes of one write, and when they arrive.
type packet struct {
	data []byte
	due  time.Time
}

// receive queues what one end writes, until that end is closed.
func (c *connection) receive(d Direction, inFlight chan<- *packet) {
	defer close(inFlight)
	buffer := make([]byte, 16<<10)
	for {
		n, err := c.ends[d].Read(buffer)
		if err != nil {
			return
		}
		select {
		case inFlight <- &packet{bytes.Clone(buffer[:n]), time.Now().Add(Latency)}:
		case <-c.broken:
			return
		}
	}
}

// deliver writes what receive has queued to the other end, and then closes the connection.
func (c *connection) deliver(d Direction, inFlight <-chan *packet) {
	for p := range inFlight {
		if !c.wait(d, time.Until(p.due)) {
			return
		}
		// If the other end is closed, the other direction closes the connection after its last bytes.
		_, _ = c.ends[1-d].Write(p.data)
	}
	c.wait(d, closeDelay)
	c.close()
}

// wait blocks for a time, and then while a direction is stalled. It returns false if the connection
// breaks meanwhile.
func (c *connection) wait(d Direction, delay time.Duration) bool {
	select {
	case <-time.After(delay):
	case <-c.broken:
		return false
	}
	c.mu.Lock()
	resumed := c.resumed[d]
	c.mu.Unlock()
	if resumed != nil {
		select {
		case <-resumed:
		case <-c.broken:
		}
	}
	return !c.isBroken()
}

func (c *connection) stall(d Direction) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.resumed[d] == nil {
		c.resumed[d] = make(chan struct{})
	}
}

func (c *connection) resume() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for d, resumed := range c.resumed {
		if resumed != nil {
			close(resumed)
			c.resumed[d] = nil
		}
	}
}

func (c *connection) close() {
	c.once.Do(func() {
		close(c.broken)
		_ = c.ends[Requests].Close()
		_ = c.ends[Answers].Close()
	})
}

func (c *connection) isBroken() bool {
	select {
	case <-c.broken:
		return true
	default:
		return false
	}
}

// listener is a port of a node. It is its own net.Addr.
type listener struct {
	address string
	dialed  chan net.Conn
	closed  chan struct{}
	once    sync.Once

	mu          sync.Mutex
	connections []*connection
}

func newListener(address string) *listener {
	return &listener{address: address, dialed: make(chan net.Conn), closed: make(chan struct{})}
}

// offer passes the node's end of a connection to Accept. It returns false if the port is closed.
func (l *listener) offer(c *connection, end net.Conn) bool {
	l.mu.Lock()
	l.connections = append(slices.DeleteFunc(l.connections, (*connection).isBroken), c)
	l.mu.Unlock()
	select {
	case l.dialed <- end:
		return true
	case <-l.closed:
		return false
	}
}

// breakAll breaks the connections that were accepted.
func (l *listener) breakAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.connections {
		c.close()
	}
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.dialed:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (l *listener) Addr() net.Addr { return l }

// Network implements net.Addr.
func (l *listener) Network() string { return "memory" }

// String implements net.Addr.
func (l *listener) String() string { return l.address }
