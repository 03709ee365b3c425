package transport

import (
	"errors"
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/wire"
	"github.com/ledgerkv/ledgerkv/raft"
)

// inbound is a connection that an admitted peer has opened to this node.
type inbound struct {
	key  linkKey
	conn net.Conn
	// cause, guarded by TCP.mu, is why this node closed the connection; stopped says that it did.
	cause   error
	stopped atomic.Bool
	// ended is closed when the last frame was delivered and the handler was told of the end.
	ended chan struct{}
}

// acceptAll is the listener's goroutine. Only Close ends it. After any other error it tries again,
// as a process that has run out of file descriptors may get some back.
func (t *TCP) acceptAll() {
	defer t.goroutines.Done()
	wait := backoff{least: 5 * time.Millisecond, most: time.Second}
	for {
		conn, err := t.listener.Accept()
		if t.ctx.Err() != nil {
			if err == nil {
				_ = wire.Close(conn)
			}
			return
		}
		if err != nil {
			delay := wait.delay()
			t.opts.Logger.Warn("accepting a peer's connection failed, trying again",
				"address", t.Addr(), "in", delay, "err", err)
			_ = clock.Sleep(t.ctx, delay)
			continue
		}
		wait.reset()
		t.take(conn)
	}
}

// take starts the goroutine of an accepted connection, or closes it when too many handshakes are in
// progress.
func (t *TCP) take(conn net.Conn) {
	identified := t.handshakes.Enter(conn)
	if identified == nil {
		t.reportRefusal(&refusal{reason: fmt.Sprintf("too many connections are in their handshake: "+
			"the limit is %d, and three quarters of that per host (at %s)",
			t.opts.MaxHandshakes, hostOf(conn.RemoteAddr()))})
		_ = wire.Close(conn)
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed.Load() {
		_ = wire.Close(conn)
		return
	}
	t.accepted[conn] = struct{}{}
	t.goroutines.Add(1)
	go t.serve(conn, identified)
}

// serve is the goroutine of an accepted connection. It calls identified after the handshake.
func (t *TCP) serve(conn net.Conn, identified func()) {
	defer t.goroutines.Done()
	defer t.forget(conn)
	tune(conn)
	timedConn := &deadlineReader{conn: conn, progress: progressReporter{conn: conn, timeout: t.opts.Timeout}}
	reader := wire.NewReader(timedConn, handshakeLimits)
	mine := greeting(t.hello, t.handler)
	hello, err := receiveHello(conn, reader, mine, t.handshakeHandler(conn), t.opts.HandshakeTimeout)
	if err == nil && hello.isQuery() {
		err = t.respond(conn, reader, mine, hello)
	}
	identified()
	t.reportTLSError(conn, err)
	if err != nil || hello.isQuery() {
		if err != nil && !t.reportRefusal(err) {
			t.opts.Logger.Debug("a connection ended in the handshake", "from", conn.RemoteAddr(), "err", err)
		}
		return
	}
	timedConn.timeout = t.opts.Timeout + t.opts.PingInterval
	timedConn.progress.start(hello.Node, hello.Class, t.handler)
	reader.SetLimits(t.opts.limits)
	in := &inbound{key: linkKey{hello.Node, hello.Class}, conn: conn, ended: make(chan struct{})}
	defer close(in.ended)
	if previous := t.register(in); previous != nil {
		<-previous.ended
	}
	err = t.receive(in, reader, &timedConn.progress)
	err = t.unregister(in, err)
	if !t.reportRefusal(err) && !t.closed.Load() {
		t.handler.Disconnected(in.key.peer, in.key.class, false, err)
	}
}

func (t *TCP) forget(conn net.Conn) {
	_ = wire.Close(conn)
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.accepted, conn)
}

// register records the current connection of a peer and class. It closes and returns the previous
// one.
func (t *TCP) register(in *inbound) *inbound {
	t.mu.Lock()
	defer t.mu.Unlock()
	previous := t.inbound[in.key]
	t.inbound[in.key] = in
	if previous != nil {
		previous.end(errReplaced)
	}
	return previous
}

// unregister removes a connection, and returns why it ended: in.cause if this node closed it, and
// err otherwise.
func (t *TCP) unregister(in *inbound, err error) error {
	_ = wire.Close(in.conn)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.inbound[in.key] == in {
		delete(t.inbound, in.key)
	}
	if in.cause != nil {
		return in.cause
	}
	return err
}

// end closes the connection. Only the first cause is kept. The caller holds TCP.mu.
func (in *inbound) end(cause error) {
	if in.cause == nil {
		in.cause = cause
	}
	in.stopped.Store(true)
	_ = wire.Close(in.conn)
}

// Disconnect implements Transport.
func (t *TCP) Disconnect(peer raft.NodeID, c Class, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if in := t.inbound[linkKey{peer, c}]; in != nil {
		in.end(err)
	}
}

// receive sends the welcome, delivers the peer's frames until the connection breaks, and returns
// why it broke.
func (t *TCP) receive(in *inbound, reader *wire.Reader, progress *progressReporter) error {
	welcome := t.hello
	welcome.To, welcome.Class = in.key.peer, in.key.class
	welcome = greeting(welcome, t.handler)
	if err := writeFrame(in.conn, kindWelcome, appendHello(nil, welcome), time.Now().Add(t.opts.HandshakeTimeout)); err != nil {
		return err
	}
	t.redial(in.key)
	reader.SetPool(&t.bodies)
	for {
		f, err := reader.Next()
		switch {
		case in.stopped.Load(): // frames that were read ahead are not delivered
			return net.ErrClosed
		case errors.Is(err, os.ErrDeadlineExceeded):
			return fmt.Errorf("transport: the peer sent nothing for %v: %w", t.opts.Timeout, err)
		case err != nil:
			return fmt.Errorf("transport: the connection broke: %w", err)
		case f.Kind == kindPing:
			if err := progress.pong(time.Now()); err != nil {
				return err
			}
		case f.Kind == kindRefuse:
			return &refusal{byPeer: true, peer: in.key.peer, reason: readReason(f.Head)}
		case f.Kind == 0 || f.Kind > MaxKind:
			return &wire.FrameError{Part: wire.PartKind, Offset: reader.Offset(),
				Expected: uint64(KindMessages), Found: uint64(f.Kind)}
		case f.Kind != KindMessages && !f.BodyChecked:
			return &wire.FrameError{Part: wire.PartFlags, Offset: reader.Offset(), Expected: 1, Found: 0}
		default:
			t.handler.Receive(in.key.peer, in.key.class, f.Kind, f.Head, f.Body)
		}
	}
}

// redial dials a peer's link at once, as the peer has just connected.
func (t *TCP) redial(key linkKey) {
	if l, ok := (*t.links.Load())[key]; ok && l.up.Load() == nil {
		l.redial()
	}
}

// deadlineReader reads from a connection with a timeout for each read, not for a whole frame, so
// that a slow peer isn't mistaken for a dead one.
type deadlineReader struct {
	conn net.Conn
	// timeout is for each read; 0 during the handshake, which has a single deadline.
	timeout    time.Duration
	extendedAt time.Time
	progress   progressReporter
}

// Read extends the deadline once a quarter of it has passed.
func (r *deadlineReader) Read(b []byte) (int, error) {
	if r.timeout == 0 {
		return r.conn.Read(b)
	}
	now := time.Now()
	r.progress.reportIfDue(now)
	if now.Sub(r.extendedAt) > r.timeout/4 {
		if err := r.conn.SetReadDeadline(now.Add(r.timeout)); err != nil {
			return 0, err
		}
		r.extendedAt = now
	}
	n, err := r.conn.Read(b)
	r.progress.unreported += n
	return n, err
}
