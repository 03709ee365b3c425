package rpc

import (
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/wire"
	"github.com/ledgerkv/ledgerkv/secure"
)

// The kinds of frames. Each head is a msgpack array, a struct below; bodies are those of the verbs.
const (
	kindHello   uint8 = 1 // client, first: hello
	kindWelcome uint8 = 2 // node, first: Welcome
	kindRequest uint8 = 3 // client: requestHead; body: the verb's arguments
	kindAnswer  uint8 = 4 // node: answerHead; body: the verb's result, or an Error
	kindCredit  uint8 = 5 // client: creditHead
	kindCancel  uint8 = 6 // client: cancelHead
	kindGoAway  uint8 = 7 // node: no head; it takes no more requests; body: none, or a MembersResult
)

// maxHelloBytes bounds what an unauthenticated client may send.
const maxHelloBytes = 4 << 10

// maxHeadBytes bounds the head of every frame.
const maxHeadBytes = 4 << 10

// DefaultMaxFrame is the default limit for a frame's body, in bytes.
const DefaultMaxFrame = 16 << 20

// hello introduces a client.
type hello struct {
	MinProtocol uint32
	MaxProtocol uint32
	// Cluster is the name of the cluster that the client wants, empty for any.
	Cluster string
	// Agent names the client's program, for logs.
	Agent string
	// Token authenticates the client. It may be empty.
	Token string
	// Process describes the client to operators.
	Process Process
	// ChecksLineage is ConnOptions.ChecksLineage.
	ChecksLineage bool
	// Unused keeps the place of a field that release 0.12 sets, and that no node reads.
	Unused bool
	// Node is ConnOptions.Node.
	Node string
	// OnlyStatus is ConnOptions.OnlyStatus.
	OnlyStatus bool
}

// minHelloFields is the length of a hello of release 0.11, which added OnlyStatus. Earlier clients have the same
// protocol version, but they send fewer fields. Release 0.12 sends the same hello as 0.11, so that can't be refused.
const minHelloFields = 10

// receivedHello is a hello, and the number of fields that the client has sent.
type receivedHello struct {
	hello
	length int
}

func (h *receivedHello) fields(c *codec) {
	h.length = c.count
	h.hello.fields(c)
}

// Welcome introduces a node.
type Welcome struct {
	Protocol uint32
	Cluster  string
	// Node is the node's ID. It is empty if the port requires TLS and the client uses plaintext.
	Node string
	// Refused, when not empty, is why the connection is closed now.
	Refused string
	// Lineage is the cluster's ID and those of its ancestors. It is empty if the node has no cluster ID.
	Lineage []string
	// Timeline orders the clusters that have a common ancestor; see node.Node.Timeline.
	Timeline uint64
}

type requestHead struct {
	ID   uint64
	Verb Verb
	// Millis is the client's timeout, counted from the arrival of the request, or 0 for no limit.
	Millis uint32
	Group  string
	// Credit is the number of parts that a stream may send before it needs another grant.
	Credit uint32
	// Session is nil for a request outside of a session.
	Session *sessionWrite
	// Forward asks the node to forward the request, because the client can't reach the leader.
	Forward bool
	// GroupID, if not 0, is the ID that the group must have.
	GroupID uint64
}

type answerHead struct {
	ID   uint64
	Code Code
	// More marks a part of a stream. Further parts or the final answer follow.
	More bool
	// GroupID is the group that has served a request without a GroupID, or 0.
	GroupID uint64
}

type creditHead struct {
	ID    uint64
	Parts uint32
}

type cancelHead struct {
	ID uint64
}

// answerHello accepts or refuses a client.
func answerHello(h receivedHello, cluster, node string) Welcome {
	w := Welcome{Protocol: Protocol, Cluster: cluster, Node: node}
	switch {
	case h.MinProtocol > Protocol || h.MaxProtocol < Protocol:
		w.Refused = fmt.Sprintf("expected protocol %d, found %d to %d: upgrade the older side",
			Protocol, h.MinProtocol, h.MaxProtocol)
	case h.Cluster != "" && h.Cluster != cluster:
		w.Refused = fmt.Sprintf("this is a node of cluster %q, found a client of cluster %q: check the endpoints",
			cluster, h.Cluster)
	case h.length < minHelloFields:
		// Its tables, workers, undo and restore could damage what later releases write.
		w.Refused = "this client is older than release 0.11: upgrade the ledgerkv command, " +
			"or rebuild the program with release 0.12 or later; see docs/operations/upgrading.md"
	}
	return w
}

// readFirst reads the first frame of a connection, of the given kind, into head.
func readFirst(r *wire.Reader, kind uint8, head Message) error {
	f, err := r.Next()
	var refused *secure.HandshakeError
	if errors.As(err, &refused) {
		return refused
	}
	if err != nil {
		return err
	}
	if f.Kind != kind {
		return &wire.FrameError{Part: wire.PartKind, Offset: r.Offset(), Expected: uint64(kind), Found: uint64(f.Kind)}
	}
	return decode(f.Head, head, requestShape)
}

// writeFirst writes the first frame of a connection.
func writeFirst(w *wire.Writer, kind uint8, head Message) error {
	f := newFrame(kind, head, nil)
	if err := w.Append(kind, false, f.head()); err != nil {
		return err
	}
	return w.Flush()
}

var helloLimits = wire.Limits{MaxHead: maxHelloBytes, MaxBody: 1}

func frameLimits(maxFrame int) wire.Limits {
	return wire.Limits{MaxHead: maxHeadBytes, MaxBody: uint32(maxFrame)}
}

// withDeadline runs f with a deadline on the connection.
func withDeadline(c net.Conn, limit time.Duration, f func() error) error {
	if err := c.SetDeadline(time.Now().Add(limit)); err != nil {
		return err
	}
	if err := f(); err != nil {
		return err
	}
	return c.SetDeadline(time.Time{})
}
