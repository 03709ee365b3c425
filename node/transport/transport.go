package transport

import (
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/raft"
)

// Class is the type of traffic on a link, which is a one-way connection to a peer. Two nodes use a
// separate connection for each class and direction.
type Class uint8

const (
	// Control carries small messages that must not be delayed, such as heartbeats and votes.
	Control Class = 1
	// Bulk carries the Raft messages that replicate log entries. It also carries requests between
	// replicas, such as forwarded writes ([KindCall]).
	Bulk Class = 2
	// Image carries snapshots.
	Image Class = 3
)

// Classes lists all classes.
var Classes = [...]Class{Control, Bulk, Image}

// String returns the class's name in lower case.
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

// Kinds of frames. Kinds above MaxKind are reserved for the transport.
const (
	// KindMessages is a frame whose head holds encoded Raft messages. Its body
	// holds the records (encoded log entries) that those messages carry. Records have their own
	// checksums, so the body has no checksum.
	KindMessages uint8 = 1
	// KindImage carries the snapshot protocol.
	KindImage uint8 = 2
	// KindBeat is a heartbeat of a whole node rather than of one group. It has no body. The
	// transport does not interpret its head.
	KindBeat uint8 = 3
	// KindCall is a request from one replica to another, or the response to that request. An example
	// is a write that is forwarded to the leader.
	KindCall uint8 = 4
	// MaxKind is the highest kind that Send accepts.
	MaxKind uint8 = 239
)

// Frame is a unit of data to send.
type Frame struct {
	// Kind is a value from 1 to MaxKind, such as KindMessages.
	Kind uint8
	Head []byte
	// Body is sent as the concatenation of its slices.
	Body [][]byte
}

var (
	// ErrNotConnected means that the peer is unknown, or that this node currently has no outgoing
	// connection of the requested class to the peer. Nothing was sent.
	ErrNotConnected = errors.New("transport: not connected to the peer; nothing was sent")
	// ErrClosed means that the transport is closed. Nothing was sent.
	ErrClosed = errors.New("transport: closed")
	// errReplaced means that a connection ended because its peer opened another connection of the
	// same class.
	errReplaced = errors.New("transport: the peer opened a newer connection")
	// ErrRemoved means that an outgoing connection ended because a call of Transport.SetPeers omitted
	// its peer.
	ErrRemoved = errors.New("transport: the peer was removed")
)

// Handler receives a transport's frames and events. For one connection, its methods are called in
// the order of the events. Calls for different connections may be concurrent. The methods may call
// Send and Disconnect, and must not call Start or Close. No method is called after Transport.Close
// has returned.
type Handler interface {
	// Admit decides whether to accept a peer whose handshake message, h, has passed the transport's
	// own checks. dialed is true if this node opened the connection. Admit may block, for example to
	// record a member's Hello.Directory on disk, but should return within the handshake timeout. If
	// Admit returns an error other than ErrOldTimeline, the error's text is sent to the peer as the
	// reason for the refusal. If Admit accepts a connection that this node opened, the transport
	// calls Connected and later Disconnected, unless the transport is closed first.
	Admit(h Hello, dialed bool) error
	// Receive handles a frame. It takes ownership of head and body, so it may retain them. While
	// Receive blocks, no other frame of this peer and class is delivered. If Receive blocks for
	// longer than the peer's timeout (TCPOptions.Timeout), the peer may close the connection.
	Receive(from raft.NodeID, c Class, kind uint8, head, body []byte)
	// Connected is called when a link that this node dialed has completed its handshake. From then
	// until the link breaks, Send can send frames of class c to the peer.
	Connected(peer raft.NodeID, c Class)
	// Disconnected is called when an established connection with the peer has broken. Frames in
	// flight on that connection are lost. dialed is true if this node had opened the connection.
	//
	// Disconnected is called at most once per connection. If a new connection replaces the broken
	// one, Disconnected is called before the new connection delivers any frame. For an outgoing
	// connection, Disconnected also precedes the new connection's Admit call. For an incoming
	// connection, those two calls can come in either order.
	Disconnected(peer raft.NodeID, c Class, dialed bool, err error)
	// Refused is called when either side refuses a handshake; reason says which side refused and why.
	// For an outgoing connection, peer is the ID of the node that was dialed. For an incoming
	// connection, peer is the ID that the other side claims. peer is raft.None if no ID is known.
	// Refused peers retry, so Refused can be called often.
	Refused(peer raft.NodeID, reason string)
}

// Transport sends frames to peers and receives frames from them. An implementation must be safe for
// concurrent use.
type Transport interface {
	// Start starts accepting connections and dialing peers. hello identifies this node in the
	// handshakes. hello.To and hello.Class are ignored. Call Start only once. Start fails if hello is
	// invalid, for example if it lacks Node, ClusterName, Format or Directory.
	Start(hello Hello, handler Handler) error
	// SetPeers replaces the set of peers to dial. Each peer's addresses are tried in order. A wrong
	// address only costs time, because the handshake verifies the peer's identity. Links to nodes
	// that are not listed are closed. Other links stay up, even if their addresses change. The set
	// does not restrict incoming connections; see Handler.Admit.
	//
	// SetPeers may retain the address slices, so the caller must not modify them. It does not
	// retain the map. It does not block, and may be called before Start.
	SetPeers(peers map[raft.NodeID][]string)
	// Send writes the frames to a peer, in order, as one batch. It may block until they are written
	// or the write times out, and does not retain the frames. Nothing was sent if Send returns
	// ErrNotConnected or ErrClosed. Send also sends nothing if a frame is too large or has an invalid
	// Kind, and then returns a *wire.FrameError. After any other error the link is broken, and any
	// number of the frames may have arrived.
	Send(to raft.NodeID, c Class, frames []Frame) error
	// Disconnect closes the connection on which peer sends frames of class c to this node, for
	// example after a malformed frame. err is passed to Handler.Disconnected, and the peer
	// reconnects. Disconnect does not block, and Handler.Receive may call it.
	Disconnect(peer raft.NodeID, c Class, err error)
	// Addr returns the address on which the transport listens. The host in that address may be a
	// wildcard, such as 0.0.0.0, which other machines cannot dial.
	Addr() string
	// Close closes all connections and waits for the transport's goroutines to end. It does not
	// call Handler.Disconnected for those connections.
	Close() error
}

// Recycler is a Transport that can reuse the memory of received frames.
type Recycler interface {
	// Recycle lets the transport reuse body, which must be the whole body of a received
	// KindMessages frame. The caller must not use body afterwards. Calling Recycle is optional.
	// Recycle is safe for concurrent use and does not block.
	Recycle(body []byte)
}
