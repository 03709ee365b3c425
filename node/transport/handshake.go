package transport

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"time"
	"unicode"

	"github.com/ledgerkv/ledgerkv/internal/base/wire"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/secure"
)

// The transport's own kinds of frames (docs/internals/format/peer-protocol.md, "Handshake").
const (
	kindHello   uint8 = 240
	kindWelcome uint8 = 241
	kindRefuse  uint8 = 242
	kindPing    uint8 = 243
	kindPong    uint8 = 244
	kindQuery   uint8 = 245
)

// handshakeLimits bound what a connection may send before its peer is admitted.
var handshakeLimits = wire.Limits{MaxHead: maxHelloBytes, MaxBody: 1}

// refusal is the error of a handshake that one side refused.
type refusal struct {
	// byPeer: the other side refused us.
	byPeer bool
	peer   raft.NodeID
	reason string
	// tlsError is set if an accepted connection has failed its TLS handshake.
	tlsError error
}

// handshakeWatcher is a Handler that learns why a caller has failed its TLS handshake.
type handshakeWatcher interface {
	HandshakeFailed(host string, err error)
}

func (t *TCP) reportTLSError(conn net.Conn, err error) {
	watcher, watches := t.handler.(handshakeWatcher)
	if r, ok := errors.AsType[*refusal](err); ok && watches && r.tlsError != nil {
		watcher.HandshakeFailed(hostOf(conn.RemoteAddr()), r.tlsError)
	}
}

func (r *refusal) Error() string {
	name := string(r.peer)
	if r.peer == raft.None {
		name = "an unidentified node"
	}
	if r.byPeer {
		return fmt.Sprintf("transport: %s refused us: %s", name, r.reason)
	}
	return fmt.Sprintf("transport: refused %s: %s", name, r.reason)
}

// readReason returns the reason in a peer's refusal, limited in length and safe to log.
func readReason(head []byte) string {
	text := strings.ToValidUTF8(string(head[:min(len(head), maxReasonBytes)]), "?")
	// Releases before 0.12 advise to upgrade just one node, which would cut it off from the others.
	versions, advises := strings.CutSuffix(text, "upgrade the older node")
	if advises && strings.HasPrefix(versions, "expected protocol version ") {
		text = versions + olderNodeStep
	}
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, text)
}

// writeFrame writes one frame without a body, by the deadline.
func writeFrame(conn net.Conn, kind uint8, head []byte, deadline time.Time) error {
	if err := conn.SetWriteDeadline(deadline); err != nil {
		return err
	}
	w := wire.NewWriter(conn, queryLimits)
	if err := w.Append(kind, true, head); err != nil {
		return err
	}
	return w.Flush()
}

// refuse tells the other side why it is refused. A failure to send that is ignored.
func refuse(conn net.Conn, peer raft.NodeID, reason error, timeout time.Duration) error {
	text := reason.Error()
	_ = writeFrame(conn, kindRefuse, []byte(text[:min(len(text), maxReasonBytes)]), time.Now().Add(timeout))
	return &refusal{peer: peer, reason: fmt.Sprintf("%s (at %s)", text, hostOf(conn.RemoteAddr()))}
}

// hostOf returns an address without the port, so that the log line for a peer that is refused
// repeatedly stays the same.
func hostOf(end net.Addr) string {
	address := end.String()
	if host, _, err := net.SplitHostPort(address); err == nil {
		return host
	}
	return address
}

// handshakeHandler returns the handler for a handshake. With TLS it also checks that a peer's
// certificate matches the node ID that the peer claims.
func (t *TCP) handshakeHandler(conn net.Conn) Handler {
	handler := locatingHandler{t.handler, t, conn}
	if t.opts.TLS == nil {
		return handler
	}
	return certCheckingHandler{handler, t.opts.TLS, conn, t.hello.ClusterName}
}

// certCheckingHandler is a Handler that admits only peers whose certificate has their id.
type certCheckingHandler struct {
	Handler
	id      *secure.Identity
	conn    net.Conn
	cluster string // this node's
}

// Admit implements Handler.
func (c certCheckingHandler) Admit(h Hello, dialed bool) error {
	if err := c.id.CheckNode(c.conn, string(h.Node.Name()), c.cluster); err != nil {
		return err
	}
	return c.Handler.Admit(h, dialed)
}

// handshake does the dialing side's part of a handshake. It returns once both sides have admitted
// each other. An error is a *refusal, or describes the failure.
func handshake(conn net.Conn, reader *wire.Reader, mine Hello, handler Handler, timeout time.Duration) error {
	if err := conn.SetReadDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	if err := writeFrame(conn, kindHello, appendHello(nil, mine), time.Now().Add(timeout)); err != nil {
		return err
	}
	f, err := reader.Next()
	if err != nil {
		return fmt.Errorf("transport: waiting for an answer to the hello: %w", err)
	}
	switch f.Kind {
	case kindRefuse:
		return &refusal{byPeer: true, peer: mine.To, reason: readReason(f.Head)}
	case kindWelcome:
	default:
		return &wire.FrameError{Part: wire.PartKind, Offset: reader.Offset(),
			Expected: uint64(kindWelcome), Found: uint64(f.Kind)}
	}
	theirs, err := decodeHello(f.Head)
	if err == nil {
		err = checkWelcome(mine, theirs)
	}
	theirs.At = mine.At
	if err == nil {
		err = handler.Admit(theirs, true)
	}
	if err != nil {
		return refuse(conn, mine.To, err, timeout)
	}
	_ = conn.SetDeadline(time.Time{}) // if the connection was closed, the link fails and tells the handler
	return nil
}

// receiveHello is the first half of the accepting side's handshake: it returns the peer's hello
// once the peer is admitted. The welcome is still to be sent. An error is a *refusal, or describes
// the failure. The hello of a query is returned unchecked.
func receiveHello(
	conn net.Conn, reader *wire.Reader, mine Hello, handler Handler, timeout time.Duration,
) (Hello, error) {
	if err := conn.SetReadDeadline(time.Now().Add(timeout)); err != nil {
		return Hello{}, err
	}
	f, err := reader.Next()
	if err == nil && f.Kind != kindHello {
		err = &wire.FrameError{Part: wire.PartKind, Offset: reader.Offset(),
			Expected: uint64(kindHello), Found: uint64(f.Kind)}
	}
	var badFrame *wire.FrameError
	if errors.As(err, &badFrame) {
		return Hello{}, refuse(conn, raft.None, err, timeout)
	}
	var tlsError *secure.HandshakeError
	if errors.As(err, &tlsError) {
		if secured, ok := conn.(*secure.Conn); ok && tlsError.Plain() {
			return Hello{}, refuse(secured.NetConn(), raft.None,
				errors.New("this port accepts only TLS connections"), timeout)
		}
		return Hello{}, &refusal{reason: fmt.Sprintf("%v (at %s)", tlsError, hostOf(conn.RemoteAddr())), tlsError: tlsError}
	}
	if err != nil {
		return Hello{}, fmt.Errorf("transport: waiting for a hello: %w", err)
	}
	theirs, err := decodeHello(f.Head)
	if err == nil && theirs.isQuery() {
		return theirs, nil
	}
	if err == nil {
		mine = mine.withCalledID(theirs)
		err = checkHello(mine, theirs)
	}
	if err == nil {
		err = handler.Admit(theirs, false)
	}
	if errors.Is(err, ErrOldTimeline) {
		mine.To, mine.Class = theirs.Node, theirs.Class
		_ = writeFrame(conn, kindWelcome, appendHello(nil, mine), time.Now().Add(timeout)) // it will call again
		return Hello{}, &refusal{peer: theirs.Node, reason: fmt.Sprintf("%v (at %s)", err, hostOf(conn.RemoteAddr()))}
	}
	if err != nil {
		return Hello{}, refuse(conn, theirs.Node, err, timeout)
	}
	return theirs, nil
}
