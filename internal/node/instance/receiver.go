package instance

import (
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// receiver is the transport's handler. It passes handshakes to package admission, queries to package joining, and
// messages to the runtime.
type receiver struct{ node *Node }

func (v receiver) Greet(h *transport.Hello) { v.node.identity.Greet(h) }

func (v receiver) Admit(h transport.Hello, dialed bool) error {
	return v.node.identity.Admit(h, dialed)
}

func (v receiver) Refused(peer raft.NodeID, reason string) { v.node.identity.Refused(peer, reason) }

func (v receiver) HandshakeFailed(host string, err error) { v.node.identity.HandshakeFailed(host, err) }

// Connected notes that a peer has accepted a connection. This node is admitted once all initial members have.
func (v receiver) Connected(peer raft.NodeID, c transport.Class) {
	n := v.node
	n.identity.Connected(peer, c)
	n.catalog.Notify()
	n.GreetPeer(peer, c)
	n.identity.NoteRecognised(peer)
}

func (v receiver) Respond(h transport.Hello, mayJoin bool, query []byte) []byte {
	return v.node.joining.Respond(h, mayJoin, query)
}

func (v receiver) Receive(from raft.NodeID, c transport.Class, kind uint8, head, body []byte) {
	v.node.Inlet().Receive(from, c, kind, head, body)
}

func (v receiver) Arriving(from raft.NodeID, c transport.Class) { v.node.Inlet().Arriving(from, c) }

func (v receiver) Disconnected(peer raft.NodeID, c transport.Class, dialed bool, err error) {
	v.node.Inlet().Disconnected(peer, c, dialed, err)
}

// HasLeft reports whether a peer has announced that it stops, so that the transport need not warn of its silence.
func (v receiver) HasLeft(peer raft.NodeID) bool {
	x := v.node.catalog.State().Node(peer)
	return x != nil && x.Leaving // The health checks report a voter that stays away.
}
