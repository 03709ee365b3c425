package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/wire"
	"github.com/ledgerkv/ledgerkv/raft"
)

// link keeps a connection to one peer for one class. It dials again whenever that breaks, until the
// link is stopped.
type link struct {
	t   *TCP
	key linkKey
	// previous is the link that this one replaces; nothing is dialed before it has ended.
	previous *link
	ended    chan struct{}
	// dialNow ends a wait between two attempts.
	dialNow chan struct{}
	ctx     context.Context
	cancel  context.CancelCauseFunc
	// up is the connection, nil while there is none.
	up atomic.Pointer[outbound]
	// delivered counts the peer's progress reports, on all connections.
	delivered atomic.Uint64

	mu sync.Mutex
	// conn is the connection that stop has to close, handshake or not. Guarded by mu.
	conn net.Conn

	// fresh is the newest of the peer's addresses, until it has been dialed. stalled cancels the last dial that
	// has taken longer than RedialMax, or is nil. Guarded by TCP.mu.
	fresh   string
	stalled context.CancelFunc
}

func (t *TCP) newLink(key linkKey) *link {
	l := &link{
		t: t, key: key,
		ended:   make(chan struct{}),
		dialNow: make(chan struct{}, 1),
	}
	l.ctx, l.cancel = context.WithCancelCause(t.ctx)
	return l
}

// stop makes run return soon. It does not wait.
func (l *link) stop(cause error) {
	l.cancel(cause)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conn != nil {
		_ = wire.Close(l.conn)
	}
}

// own makes conn the connection that stop closes. It returns an error if the link was stopped
// already.
func (l *link) own(conn net.Conn) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conn = conn
	return context.Cause(l.ctx)
}

// redial ends the wait for the next attempt.
func (l *link) redial() {
	select {
	case l.dialNow <- struct{}{}:
	default:
	}
}

// run is the link's goroutine.
func (l *link) run() {
	defer l.t.goroutines.Done()
	defer l.t.retire(l)
	if l.previous != nil {
		<-l.previous.ended // it was stopped before this one was started
		l.previous = nil
	}
	wait := backoff{least: l.t.opts.RedialMin, most: l.t.opts.RedialMax}
	downSince, logged := time.Now(), false
	var turn int
	var slow bool
	for l.ctx.Err() == nil {
		began := time.Now()
		err := l.session(&turn, slow)
		slow = err != nil && time.Since(began) >= l.t.opts.RedialMax
		if err == nil {
			downSince, logged = time.Now(), false
		} else {
			turn++
			if !logged && time.Since(downSince) >= l.t.opts.Timeout {
				logged = l.logUnreachable(err)
			}
		}
		if time.Since(began) > l.t.opts.RedialMax {
			wait.reset()
		}
		timer := time.NewTimer(wait.delay())
		select {
		case <-timer.C:
		case <-l.dialNow:
			wait.reset()
		case <-l.ctx.Done():
		}
		timer.Stop()
	}
}

// departures is a Handler that knows which peers have stopped on purpose.
type departures interface {
	HasLeft(peer raft.NodeID) bool
}

// logUnreachable logs why a peer can't be reached, and reports whether it did. Only the control
// link logs that, to log it once for each peer, and refusals are logged by the node.
func (l *link) logUnreachable(err error) bool {
	var refused *refusal
	if l.key.class != Control || errors.As(err, &refused) || l.ctx.Err() != nil {
		return false
	}
	if d, ok := l.t.handler.(departures); ok && d.HasLeft(l.key.peer) {
		return false
	}
	l.t.opts.Logger.Warn("a node can't be reached; retrying", "peer", l.key.peer, "err", err)
	return true
}

// retire forgets a link that has ended.
func (t *TCP) retire(l *link) {
	l.cancel(nil)
	close(l.ended)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stopping[l.key] == l {
		delete(t.stopping, l.key)
	}
}

// session is one connection, from dialing until it breaks. An error says why the link did not come
// up. turn selects the address. After a slow failure, it moves on to an address that is new.
func (l *link) session(turn *int, slow bool) error {
	t := l.t
	t.mu.Lock()
	addresses := t.peers[l.key.peer]
	if i := slices.Index(addresses, l.fresh); slow && i >= 0 {
		*turn = i
	}
	if len(addresses) > 0 && addresses[*turn%len(addresses)] == l.fresh {
		l.fresh = ""
	}
	t.mu.Unlock()
	if len(addresses) == 0 {
		return errors.New("transport: the peer has no known address") // or it was removed a moment ago
	}
	address := addresses[*turn%len(addresses)]
	conn, err := l.dial(address, t.opts.HandshakeTimeout/time.Duration(len(addresses)))
	if err != nil {
		t.opts.Logger.Debug("dialing failed", "peer", l.key.peer, "class", l.key.class, "address", address, "err", err)
		return err
	}
	defer wire.Close(conn)
	defer l.own(nil)
	reader := wire.NewReader(conn, handshakeLimits)
	if err = l.own(conn); err == nil {
		hello := withHosts(t.hello, conn)
		hello.To, hello.Class, hello.At = l.key.peer, l.key.class, address
		err = handshake(conn, reader, greeting(hello, t.handler), t.handshakeHandler(conn), t.opts.HandshakeTimeout)
	}
	if err != nil {
		if !t.reportRefusal(err) {
			t.opts.Logger.Debug("handshake failed",
				"peer", l.key.peer, "class", l.key.class, "address", address, "err", err)
		}
		return fmt.Errorf("%s: %w", address, err)
	}
	l.runConnection(newOutbound(conn, t.opts), reader)
	return nil
}

// runConnection keeps the link up until its connection breaks.
func (l *link) runConnection(o *outbound, reader *wire.Reader) {
	t := l.t
	l.up.Store(o)
	if !t.closed.Load() {
		t.handler.Connected(l.key.peer, l.key.class)
	}
	stopped, quit := make(chan struct{}), make(chan struct{})
	t.goroutines.Add(1)
	go func() {
		defer t.goroutines.Done()
		defer close(stopped)
		o.pingUntil(quit, t.opts.PingInterval)
	}()
	err := o.listen(reader, &l.delivered)
	l.up.Store(nil)
	err = o.fail(err)
	if cause := context.Cause(l.ctx); cause != nil {
		err = cause // the link was stopped, and the error is only a consequence of that
	}
	close(quit)
	<-stopped
	if !t.closed.Load() {
		t.handler.Disconnected(l.key.peer, l.key.class, true, err)
	}
}

func (l *link) dial(address string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(l.ctx, timeout)
	defer cancel()
	timer := time.AfterFunc(l.t.opts.RedialMax, func() {
		l.t.mu.Lock()
		defer l.t.mu.Unlock()
		l.stalled = cancel
		l.skipStalledDial()
	})
	defer timer.Stop()
	conn, err := l.t.opts.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	tune(conn)
	return conn, nil
}

// skipStalledDial gives up on an address that does not answer, if the peer has a new one. Packets to the address
// of a departed container are often dropped, so the dial would take its whole timeout. The caller holds TCP.mu.
func (l *link) skipStalledDial() {
	if l.stalled != nil && slices.Contains(l.t.peers[l.key.peer], l.fresh) {
		l.stalled()
	}
}

// outbound is a connection on which a link is up.
type outbound struct {
	conn    net.Conn
	timeout time.Duration
	// unanswered: a ping was sent, and a read deadline is set for the answer.
	unanswered atomic.Bool
	// pingedAt is when that ping was sent, as the time.Duration since began.
	pingedAt   atomic.Int64
	began      time.Time
	roundTrips roundTrips
	// writeTimeout is the time.Duration that the write in progress may go without a pong, or 0.
	writeTimeout atomic.Int64

	breakOnce sync.Once
	cause     error // why the connection broke; set by breakOnce

	mu     sync.Mutex
	writer *wire.Writer // guarded by mu
}

func newOutbound(conn net.Conn, opts TCPOptions) *outbound {
	return &outbound{conn: conn, timeout: opts.Timeout, began: time.Now(), writer: wire.NewWriter(conn, opts.limits)}
}

// fail closes the connection. Only the first cause is kept; it is returned.
func (o *outbound) fail(err error) error {
	o.breakOnce.Do(func() {
		o.cause = err
		_ = wire.Close(o.conn)
	})
	return o.cause
}

// send writes frames as one batch.
func (o *outbound) send(frames []Frame) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	for i := range frames {
		f := &frames[i]
		if err := checkKind(f.Kind); err != nil {
			o.writer.Discard()
			return err
		}
		if err := o.writer.Append(f.Kind, f.Kind != KindMessages, f.Head, f.Body...); err != nil {
			o.writer.Discard()
			return err
		}
	}
	return o.flush()
}

// checkKind refuses the kinds that only the transport itself may send.
func checkKind(kind uint8) error {
	if kind == 0 || kind > MaxKind {
		return &wire.FrameError{Part: wire.PartKind, Offset: -1, Expected: uint64(KindMessages), Found: uint64(kind)}
	}
	return nil
}

// flush writes what is staged. The caller holds mu.
func (o *outbound) flush() error {
	timeout := o.timeout + time.Duration(o.writer.Staged())*time.Second/(1<<20)
	err := o.conn.SetWriteDeadline(time.Now().Add(timeout))
	if err == nil {
		o.writeTimeout.Store(int64(timeout))
		err = o.writer.Flush()
		o.writeTimeout.Store(0)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = fmt.Errorf("transport: the peer read nothing for %v: %w", timeout, err)
	}
	if err != nil {
		return o.fail(err)
	}
	return nil
}

// pingUntil sends pings until quit is closed or the connection breaks. After the first, it sends
// them at multiples of the interval, so that an idle process wakes once for all its links.
func (o *outbound) pingUntil(quit <-chan struct{}, interval time.Duration) {
	timer := time.NewTimer(interval)
	defer timer.Stop()
	for {
		select {
		case <-quit:
			return
		case <-timer.C:
		}
		now := time.Now()
		timer.Reset(interval - now.Sub(now.Truncate(interval)))
		// A batch that is being written has a deadline of its own.
		if o.unanswered.Load() || !o.mu.TryLock() {
			continue
		}
		err := o.ping()
		o.mu.Unlock()
		if err != nil {
			return
		}
	}
}

// ping sends a ping, which must be answered by the read deadline that it sets. The caller holds mu.
func (o *outbound) ping() error {
	now := time.Now()
	if err := o.conn.SetReadDeadline(now.Add(o.timeout)); err != nil {
		return o.fail(err)
	}
	o.pingedAt.Store(int64(now.Sub(o.began)))
	o.unanswered.Store(true) // This follows the deadline, so that a progress report that takes it also clears that.
	if err := o.writer.Append(kindPing, true, nil); err != nil {
		return o.fail(err)
	}
	return o.flush()
}

// listen reads pongs until the connection breaks, and returns why it broke. Any pong shows that the peer is reading,
// so it counts as the answer to a ping that may still be on its way. The other pongs are added to delivered.
func (o *outbound) listen(reader *wire.Reader, delivered *atomic.Uint64) error {
	for {
		f, err := reader.Next()
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return fmt.Errorf("transport: the peer answered nothing for %v: %w", o.timeout, err)
		}
		if err != nil {
			return fmt.Errorf("transport: the connection broke: %w", err)
		}
		if f.Kind != kindPong || len(f.Head)+len(f.Body) > 0 {
			return &wire.FrameError{Part: wire.PartKind, Offset: reader.Offset(),
				Expected: uint64(kindPong), Found: uint64(f.Kind)}
		}
		if timeout := time.Duration(o.writeTimeout.Load()); timeout > 0 {
			if err := o.conn.SetWriteDeadline(time.Now().Add(timeout)); err != nil {
				return err
			}
		}
		if !o.unanswered.Load() {
			delivered.Add(1)
			continue
		}
		o.roundTrips.add(time.Since(o.began) - time.Duration(o.pingedAt.Load()))
		if err := o.conn.SetReadDeadline(time.Time{}); err != nil {
			return err
		}
		o.unanswered.Store(false)
	}
}
