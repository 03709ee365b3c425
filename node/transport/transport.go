package transport

import (
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/raft"
)

// Class is what a link is used for. Each has a connection of its own in each direction.
type Class uint8

const (
	// Control carries small messages that must not be delayed: heartbeats, votes, read rounds,
	// acknowledgements.
	Control Class = 1
	// Bulk carries appends.
	Bulk Class = 2
	// Image carries snapshots.
	Image Class = 3
)

// Classes are all classes.
var Classes = [...]Class{Control, Bulk, Image}

// String gives the class's name in lower case.
func (c Class) String() string {
	switch c {
	case Control:
		return "control"
	case Bulk:
		return "bulk"
	case Image:
		return "image"
	}
	return fmt.Sprintf("class(%d)", uint8(c))
}

func (c Class) valid() bool { return c >= Control && c <= Image }

// Kinds of frames. Those from MaxKind+1 on are the transport's own.
const (
	// KindMessages: the head holds raft messages (AppendMessage), the body the records that they name,
	// one after the other. Records check themselves, so this body has no checksum of its own.
	KindMessages uint8 = 1
	// KindImage carries the snapshot protocol (package snapshot).
	KindImage uint8 = 2
	// KindBeat is a heartbeat of a node. It has neither head nor body.
	KindBeat uint8 = 3
	// KindCall is a write that a replica hands to its leader, or what became of one (package node).
	// Nodes that know no entry format above 1 ignore it.
	KindCall uint8 = 4
	// MaxKind is the highest kind that Send takes.
	MaxKind uint8 = 239
)

// Frame is something to be sent.
type Frame struct {
	// Kind is one of the kinds above, 1 to MaxKind.
	Kind uint8
	Head []byte
	// Body is sent as its pieces one after the other.
	Body [][]byte
}

var (
	// ErrNotConnected: there is no link to that peer at the moment, or the peer is unknown. Nothing
	// was sent.
	ErrNotConnected = errors.New("transport: not connected to the peer; nothing was sent")
	// ErrClosed: the transport was closed. Nothing was sent.
	ErrClosed = errors.New("transport: closed")
	// ErrReplaced is why a connection ended when its peer opened another of the same class.
	ErrReplaced = errors.New("transport: the peer opened a newer connection")
	// ErrRemoved is why a link ended when SetPeers left its peer out.
	ErrRemoved = errors.New("transport: the peer was removed")
)

// Handler receives a transport's frames and events. Its methods are called on the transport's
// goroutines: in order for one connection, and concurrently for different ones. They may call Send
// and Disconnect, and must not call Start or Close. None is called any more once Close has
// returned.
type Handler interface {
	// Admit decides whether to accept a peer whose hello has passed the transport's own checks.
	// dialed: this node opened the connection. It may block on the disk (within the handshake's
	// timeout): nil means that the peer's directory UUID is durably pinned. The text of an error is
	// sent to the peer as the reason of refusal. If dialed, Connected and Disconnected follow, or
	// Close.
	Admit(h Hello, dialed bool) error
	// Receive takes a frame. head and body are the callee's. While it blocks, no other frame of this
	// peer and class is delivered. If it blocks for longer than the timeout, the peer gives up the
	// connection.
	Receive(from raft.NodeID, c Class, kind uint8, head, body []byte)
	// Connected: a link from this node to the peer is up; the peer has admitted this node. Send works
	// from now on.
	Connected(peer raft.NodeID, c Class)
	// Disconnected: a connection with the peer broke, and the frames on the way on it are lost.
	// dialed: this node had opened it. It is called once for each connection, and before the first
	// frame of the next one. If dialed, it is also called before the next Admit; otherwise the next
	// Admit may come first.
	Disconnected(peer raft.NodeID, c Class, dialed bool, err error)
	// Refused: a handshake failed; reason says who refused whom. peer is the id that was dialed, or
	// that the other side claims to have, or None. It may be called often, as a refused peer tries
	// again.
	Refused(peer raft.NodeID, reason string)
}

// Transport carries frames to peers and from them. All methods may be called from any goroutine.
type Transport interface {
	// Start begins to listen and to dial, as the node that hello describes; hello.To and hello.Class
	// are ignored. It is called once. It fails when hello lacks something.
	Start(hello Hello, handler Handler) error
	// SetPeers replaces the peers to dial and their addresses, the likeliest first; a failed attempt
	// is followed by one at the next address. A wrong address only costs time, as the handshake checks
	// who answers. Links to other nodes are closed. A link that is up stays up, even if its peer's
	// addresses change. Connections from any node are accepted if Admit agrees. The map is not kept,
	// but the slices are, and must not change. It does not block, and may be called before Start.
	SetPeers(peers map[raft.NodeID][]string)
	// Send writes the frames to a peer, in order, as one batch. It blocks on the socket, with a
	// deadline; nothing is kept once it has returned. It fails with ErrNotConnected at once when there
	// is no link, with *wire.FrameError when a frame is over the limits, and with ErrClosed; then
	// nothing was sent. After any other error the link is broken, and how much arrived is not known.
	Send(to raft.NodeID, c Class, frames []Frame) error
	// Disconnect closes the connection on which a peer sends frames of a class. It is for a peer whose
	// frames can't be understood. Disconnected gets err, and the peer connects again. It does not
	// block; Receive may call it.
	Disconnect(peer raft.NodeID, c Class, err error)
	// Addr is the address on which the transport listens. Unless it is a wildcard, peers can dial it.
	Addr() string
	// Close closes every connection and waits for every goroutine. The handler is not told.
	Close() error
}

// Recycler is a Transport that can use the memory of received frames again.
type Recycler interface {
	// Recycle takes the whole body of a KindMessages frame that Handler.Receive was given. Nobody may
	// use it afterwards. Calling it is optional. Any goroutine; it does not block.
	Recycle(body []byte)
}
