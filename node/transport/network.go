package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

// Network connects the nodes of one process, for tests. Its transports are TCP transports that use
// in-memory pipes instead of sockets. It is safe for concurrent use.
type Network struct {
	mu sync.Mutex
	// guarded by mu:
	nodes map[raft.NodeID]*memoryTransport
	cuts  map[direction]bool
}

// NewNetwork returns an empty network.
func NewNetwork() *Network {
	return &Network{nodes: make(map[raft.NodeID]*memoryTransport), cuts: make(map[direction]bool)}
}

// Transport returns a transport for a node. The node is on the network from Transport.Start until
// Transport.Close. After Close, the node's ID can be reused.
func (n *Network) Transport(id raft.NodeID) Transport {
	m := &memoryTransport{network: n, id: id, dialed: make(chan net.Conn), closed: make(chan struct{})}
	tcp, err := NewTCP(TCPOptions{
		Address:   memoryAddress(id),
		Listen:    func(string) (net.Listener, error) { return pipeListener{m}, nil },
		Dial:      m.dial,
		RedialMin: time.Millisecond, RedialMax: 50 * time.Millisecond,
	})
	if err != nil {
		panic(err) // the options are always the same
	}
	m.TCP = tcp
	return m
}

// Cut drops all frames from one node to another, including those in flight, and prevents the two
// nodes from dialing each other. Existing links stay up; see Break.
func (n *Network) Cut(from, to raft.NodeID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cuts[direction{from, to}] = true
}

// Heal undoes Cut.
func (n *Network) Heal(from, to raft.NodeID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.cuts, direction{from, to})
}

// HealAll undoes every Cut.
func (n *Network) HealAll() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.cuts)
}

// Break closes the links between two nodes in both directions. Frames in flight are lost, and both
// nodes are notified. The nodes then reconnect, unless [Network.Cut] has blocked either direction.
func (n *Network) Break(a, b raft.NodeID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, d := range []direction{{a, b}, {b, a}} {
		if to := n.nodes[d.to]; to != nil {
			to.breakFrom(d.from)
		}
	}
}

// breakFrom closes the connections that the node with a name has opened.
func (m *memoryTransport) breakFrom(name raft.NodeID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for key, in := range m.inbound {
		if key.peer.Name() == name {
			in.end(errors.New("transport: the link was broken"))
		}
	}
}

// loses reports whether a frame is lost when it is sent, or when it is about to arrive.
func (n *Network) loses(from, to raft.NodeID) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.cuts[direction{from.Name(), to.Name()}]
}

// memoryTransport is a node's transport on a Network: TCP's, over pipes.
type memoryTransport struct {
	*TCP
	network *Network
	id      raft.NodeID
	dialed  chan net.Conn // connections to this node, until it accepts them
	closed  chan struct{} // closed with the listener
}

// Start puts the node on the network.
func (m *memoryTransport) Start(hello Hello, handler Handler) error {
	if _, err := PrepareHello(hello, handler); err != nil {
		return err
	}
	if hello.Node.Name() != m.id.Name() {
		return fmt.Errorf("%w: expected node %s, found %s", ErrHello, m.id, hello.Node)
	}
	m.network.mu.Lock()
	defer m.network.mu.Unlock()
	if m.network.nodes[m.id] != nil {
		return fmt.Errorf("transport: expected no node %s on the network, found one", m.id)
	}
	err := m.TCP.Start(hello, lossyHandler{handler, m})
	if err == nil {
		m.network.nodes[m.id] = m
	}
	return err
}

func (m *memoryTransport) Send(to raft.NodeID, c Class, frames []Frame) error {
	lost := func(Frame) bool { return m.network.loses(m.id, to) }
	return m.TCP.Send(to, c, slices.DeleteFunc(slices.Clone(frames), lost))
}

// Close takes the node off the network.
func (m *memoryTransport) Close() error {
	m.network.mu.Lock()
	if m.network.nodes[m.id] == m {
		delete(m.network.nodes, m.id)
	}
	m.network.mu.Unlock()
	return m.TCP.Close()
}

// dial connects this node to the one at an address.
func (m *memoryTransport) dial(ctx context.Context, address string) (net.Conn, error) {
	n := m.network
	n.mu.Lock()
	to := n.nodes[memoryTarget(address)]
	cut := to == nil || n.cuts[direction{m.id, to.id}] || n.cuts[direction{to.id, m.id}]
	n.mu.Unlock()
	if cut {
		return nil, fmt.Errorf("transport: no node is reachable at %s", address)
	}
	near, far := net.Pipe()
	select {
	case to.dialed <- far:
		return near, nil
	case <-to.closed:
		return nil, net.ErrClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// lossyHandler drops the frames that are in flight during a cut.
type lossyHandler struct {
	Handler
	m *memoryTransport
}

func (h lossyHandler) Receive(from raft.NodeID, c Class, kind uint8, head, body []byte) {
	if !h.m.network.loses(from, h.m.id) {
		h.Handler.Receive(from, c, kind, head, body)
	}
}

// pipeListener accepts the connections to a node. It is closed once, by TCP.Close.
type pipeListener struct{ m *memoryTransport }

func (l pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.m.dialed:
		return conn, nil
	case <-l.m.closed:
		return nil, net.ErrClosed
	}
}

func (l pipeListener) Close() error {
	close(l.m.closed)
	return nil
}

func (l pipeListener) Addr() net.Addr { return pipeAddress(memoryAddress(l.m.id)) }

// pipeAddress is the address of a node on a Network.
type pipeAddress string

func (a pipeAddress) Network() string { return "memory" }
func (a pipeAddress) String() string  { return string(a) }
