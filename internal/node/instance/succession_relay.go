package instance

import (
	"errors"
	"sync"

	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// relay is the handler of an Options.Transport, which can be started only once. It passes the events on to the
// current node of a succession.
type relay struct {
	transport transport.Transport
	// calls counts the events that a node is handling.
	calls sync.WaitGroup

	mu   sync.Mutex
	node *Node
	// hello is nil for the first node, whose hello the transport has.
	hello    *transport.Hello
	detached bool
	// admitted has the links that node has accepted. Events on others were meant for its predecessor.
	admitted map[relayedLink]bool
}

type relayedLink struct {
	peer   raft.NodeID
	class  transport.Class
	dialed bool
}

var errDetached = errors.New("the node is starting over")

// startTransport starts the transport, or takes it over from the node's predecessor.
func (n *Node) startTransport(hello transport.Hello) error {
	s := n.Succession
	switch {
	case n.Opts.Transport == nil:
		return n.Links.Transport.Start(hello, receiver{n})
	case s.relay == nil:
		s.relay = &relay{transport: n.Links.Transport, node: n, admitted: map[relayedLink]bool{}}
		return n.Links.Transport.Start(hello, s.relay)
	}
	s.relay.attach(n, hello)
	return nil
}

// stopTransport closes the transport, unless the next node needs it.
func (n *Node) stopTransport(retired bool) error {
	switch {
	case n.Links.Transport == nil:
		return nil
	case retired && n.Succession.relay != nil:
		n.Succession.relay.detach()
		return nil
	}
	return n.Links.Transport.Close()
}

func (y *relay) attach(n *Node, hello transport.Hello) {
	y.mu.Lock()
	y.node = n
	y.hello = &hello
	y.mu.Unlock()
	y.reconnect() // A handshake in progress may have the old hello.
	y.mu.Lock()
	y.detached = false
	y.mu.Unlock()
}

// detach ends the node's connections. As after Transport.Close, the node gets no further event.
func (y *relay) detach() {
	y.mu.Lock()
	y.detached = true
	y.mu.Unlock()
	y.transport.SetPeers(nil)
	y.reconnect()
	y.calls.Wait()
	y.mu.Lock()
	links := y.admitted
	y.admitted = map[relayedLink]bool{}
	y.mu.Unlock()
	for l := range links { // The transport may be no Reconnector.
		y.transport.Disconnect(l.peer, l.class, errDetached)
	}
}

func (y *relay) isDetached() bool {
	y.mu.Lock()
	defer y.mu.Unlock()
	return y.detached
}

func (y *relay) reconnect() {
	if t, ok := y.transport.(transport.Reconnector); ok {
		t.Reconnect()
	}
}

// pass runs an event unless it is for no node, and reports whether it has. on is the event's link, or nil.
func (y *relay) pass(on *relayedLink, event func(receiver)) bool {
	y.mu.Lock()
	stale := y.hello != nil && on != nil && !y.admitted[*on]
	if y.detached || stale {
		y.mu.Unlock()
		return false
	}
	n := y.node
	y.calls.Add(1)
	y.mu.Unlock()
	defer y.calls.Done()
	event(receiver{n})
	return true
}

func (y *relay) Greet(h *transport.Hello) {
	y.mu.Lock()
	n := y.node
	if y.hello != nil {
		h.Node = y.hello.Node
		h.Directory = y.hello.Directory
		h.Newcomer = y.hello.Newcomer
	}
	y.mu.Unlock()
	receiver{n}.Greet(h)
}

func (y *relay) Admit(h transport.Hello, dialed bool) error {
	err := errDetached
	y.pass(nil, func(v receiver) {
		if err = v.Admit(h, dialed); err == nil {
			y.mu.Lock()
			defer y.mu.Unlock()
			y.admitted[relayedLink{h.Node, h.Class, dialed}] = true
		}
	})
	return err
}

func (y *relay) Receive(from raft.NodeID, c transport.Class, kind uint8, head, body []byte) {
	if !y.pass(&relayedLink{from, c, false}, func(v receiver) { v.Receive(from, c, kind, head, body) }) {
		y.transport.Disconnect(from, c, errDetached)
	}
}

func (y *relay) Arriving(from raft.NodeID, c transport.Class) {
	y.pass(&relayedLink{from, c, false}, func(v receiver) { v.Arriving(from, c) })
}

func (y *relay) Connected(peer raft.NodeID, c transport.Class) {
	y.pass(&relayedLink{peer, c, true}, func(v receiver) { v.Connected(peer, c) })
}

func (y *relay) Disconnected(peer raft.NodeID, c transport.Class, dialed bool, err error) {
	y.pass(&relayedLink{peer, c, dialed}, func(v receiver) { v.Disconnected(peer, c, dialed, err) })
}

func (y *relay) Refused(peer raft.NodeID, reason string) {
	y.pass(nil, func(v receiver) { v.Refused(peer, reason) })
}

func (y *relay) Respond(h transport.Hello, mayJoin bool, query []byte) (answer []byte) {
	y.pass(nil, func(v receiver) { answer = v.Respond(h, mayJoin, query) })
	return answer
}

func (y *relay) HasLeft(peer raft.NodeID) (left bool) {
	y.pass(nil, func(v receiver) { left = v.HasLeft(peer) })
	return left
}

func (y *relay) HandshakeFailed(host string, err error) {
	y.pass(nil, func(v receiver) { v.HandshakeFailed(host, err) })
}
