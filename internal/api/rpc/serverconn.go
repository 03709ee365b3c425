package rpc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/base/wire"
	"github.com/ledgerkv/ledgerkv/secure"
)

// serverConn is a client's connection, as the node sees it.
type serverConn struct {
	// head is where the reading goroutine decodes each request's head.
	head requestHead

	server *Server
	conn   net.Conn
	reader *wire.Reader
	out    *outbox
	// memory is the connection's part of the node's budget.
	memory   *budget.Conn
	ctx      context.Context
	cancel   context.CancelCauseFunc
	handlers sync.WaitGroup
	// overLimit is true if the connection came when there were too many. onlyStatus is from the hello.
	overLimit, onlyStatus bool
	// credentials and remote, the client's address, are set before the first request.
	credentials Credentials
	remote      string
	process     Process
	// node and nodeProven are the results of Call.Node.
	node       string
	nodeProven bool
	// owesLineage is true if the client checks the lineage, and the welcome had none.
	owesLineage bool
	// mayListMembers is true if the client's last request for the members was served, and so was permitted.
	mayListMembers atomic.Bool
	// members, if set, is the body of the go-away frame.
	members atomic.Pointer[MembersResult]

	mu            sync.Mutex
	calls         map[uint64]*Call
	timer         deadlineTimer
	streams       int
	streamsByVerb map[Verb]int
	requests      uint64 // admitted since the connection began
	draining      bool
	greeted       bool // the client's hello has arrived
	ready         bool // the outbox runs
	failure       error
}

func newServerConn(s *Server, conn net.Conn) *serverConn {
	c := &serverConn{server: s, conn: conn, calls: map[uint64]*Call{}, streamsByVerb: map[Verb]int{}}
	c.ctx, c.cancel = context.WithCancelCause(context.Background())
	c.reader = wire.NewReader(conn, helloLimits)
	c.out = newOutbox(conn, frameLimits(s.opts.MaxFrame), 0, s.opts.WriteTimeout, c.ctx.Done(), c.otherCalls)
	c.timer.fire = c.expire
	c.memory = s.opts.Budget.Conn(func() { go c.fail(errEvicted) })
	c.memory.InOrder = true
	return c
}

var errEvicted = errors.New("rpc: the client was too slow while the node was short of memory")

// serve runs the connection to its end.
func (c *serverConn) serve() error {
	defer c.fail(ErrClosed)
	if err := withDeadline(c.conn, c.server.opts.HelloTimeout, c.handshake); err != nil {
		return err
	}
	c.reader.SetLimits(frameLimits(c.server.opts.MaxFrame))
	writing := make(chan struct{})
	go func() {
		defer close(writing)
		c.fail(c.out.run())
	}()
	c.started()
	if c.overLimit && c.onlyStatus {
		defer time.AfterFunc(c.server.opts.HelloTimeout, c.drain).Stop()
	}
	c.fail(c.read())
	c.handlers.Wait()
	<-writing
	return c.reason()
}

func (c *serverConn) reason() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.failure
}

// started tells drain that the outbox is running, and so can send a go-away frame.
func (c *serverConn) started() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ready = true
	if c.draining {
		c.sendGoAway()
	}
}

// greet records that the hello has arrived, and reports whether it may be answered. A client that
// may have received a welcome is drained with a go-away frame, because it may have sent requests.
func (c *serverConn) greet() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.greeted = !c.draining
	return c.greeted
}

// handshake answers the client's hello.
func (c *serverConn) handshake() error {
	var h receivedHello
	if err := readFirst(c.reader, kindHello, &h); err != nil {
		c.explainTLS(err)
		return err
	}
	if !c.greet() {
		return ErrClosed
	}
	c.credentials, c.remote = credentialsOf(c.conn, &h.hello), c.conn.RemoteAddr().String()
	c.node = h.Node
	c.nodeProven = c.proves(&h.hello)
	c.process = h.Process.clipped()
	c.onlyStatus = h.OnlyStatus
	w := answerHello(h, c.server.opts.Cluster, c.server.opts.Node)
	if lineage := c.server.opts.Lineage; lineage != nil {
		w.Lineage, w.Timeline = lineage()
		c.owesLineage = h.ChecksLineage && len(w.Lineage) == 0
	}
	if w.Refused == "" && c.overLimit && !c.onlyStatus && !c.server.keepIfMember(c) {
		w.Refused = strings.TrimSuffix(fmt.Sprintf(
			"this node has reached its limit of %d connections: try another one, or later; %s",
			c.server.opts.MaxConns, c.server.opts.ConnsReason), "; ")
		c.server.reportSurplus()
	}
	if err := writeFirst(wire.NewWriter(c.conn, helloLimits), kindWelcome, &w); err != nil {
		return err
	}
	if w.Refused != "" {
		c.server.warn(c.conn, "a client was refused", "agent", h.Agent, "reason", w.Refused)
		return &RefusedError{Address: c.conn.RemoteAddr().String(), Reason: w.Refused}
	}
	return nil
}

// explainTLS tells a client that uses plaintext, in plaintext, that the port requires TLS.
func (c *serverConn) explainTLS(err error) {
	var unknown *secure.HandshakeError
	secured, ok := c.conn.(*secure.Conn)
	if ok && errors.As(err, &unknown) && unknown.Plain() {
		w := Welcome{
			Protocol: Protocol,
			Cluster:  c.server.opts.Cluster,
			Refused:  "this port accepts only TLS connections: give the cluster's secret or its CA certificate",
		}
		_ = writeFirst(wire.NewWriter(secured.NetConn(), helloLimits), kindWelcome, &w) // it is closed anyway
	}
}

// fail ends the connection immediately. The first reason is kept.
func (c *serverConn) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failure == nil {
		c.failure = err
		if err == nil {
			c.failure = io.EOF
		}
		c.cancel(c.failure)
		wire.Close(c.conn)
		c.memory.Close()
		c.timer.stop()
		for _, call := range c.calls {
			call.requestCtx.end(context.Canceled)
		}
	}
}

// drain begins to close gracefully.
func (c *serverConn) drain() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.draining {
		return
	}
	c.draining = true
	if c.ready {
		c.sendGoAway()
	} else if !c.greeted {
		c.conn.SetDeadline(time.Now())
	}
}

// sendGoAway tells the client that the connection closes, and ends streams. The client then closes
// the connection once it has its answers. This side must not close it first: the kernel would
// discard answers that are on their way if the client had sent more. After LingerTimeout it closes
// all the same. REQUIRES: mu.
func (c *serverConn) sendGoAway() {
	var body Message
	if members := c.members.Load(); members != nil {
		body = members
	}
	c.out.push(newFrame(kindGoAway, nil, body))
	for _, call := range c.calls {
		if call.stream {
			call.requestCtx.end(context.Canceled)
		}
	}
	go func() { // It ends with the running requests, for which serve also waits.
		c.handlers.Wait()
		c.conn.SetReadDeadline(time.Now().Add(c.server.opts.LingerTimeout))
	}()
}

// expire ends the requests whose time has passed.
func (c *serverConn) expire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.timer.fired(len(c.calls))
	if c.failure != nil {
		return
	}
	now := time.Now()
	for _, call := range c.calls {
		if deadline := call.requestCtx.deadline; deadline.After(now) {
			c.timer.set(deadline)
		} else if !deadline.IsZero() {
			call.requestCtx.end(context.DeadlineExceeded)
		}
	}
}

// otherCalls reports whether requests are being served.
func (c *serverConn) otherCalls() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.calls) > c.streams
}

func (c *serverConn) finish(call *Call) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.calls, call.id)
	dropped := errors.Is(c.failure, errEvicted) || errors.Is(c.failure, ErrSlowReader)
	call.canceled = errors.Is(call.requestCtx.err, context.Canceled) && !dropped
	call.requestCtx.end(context.Canceled) // stops any work that the handler left running
	if call.stream {
		c.streams--
		c.streamsByVerb[call.Verb]--
	}
}

func (c *serverConn) credit(head creditHead) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if call := c.calls[head.ID]; call != nil && call.stream {
		call.grant(head.Parts)
	}
}

func (c *serverConn) cancelCall(id uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if call := c.calls[id]; call != nil {
		call.requestCtx.end(context.Canceled)
	}
}

// reply sends a call's answer. An answer that can't be sent becomes an error; after a write that
// does not mean that nothing was done.
func (c *serverConn) reply(call *Call, result Message, err error) {
	if call.Verb == VerbMembers {
		c.mayListMembers.Store(err == nil)
	}
	if err == nil {
		if call.stream || result == nil {
			result = &Empty{}
		}
		if err = c.send(call, CodeOK, result); err == nil {
			return
		}
		if call.Verb.Writes() {
			err = &Error{
				Code:    CodeUncertain,
				Message: "the request was executed, but its answer could not be sent: " + err.Error(),
			}
		}
	}
	c.refuse(call, asError(err))
}

// refuse answers a request with an error, shortened to fit in a frame. It does nothing if the
// connection has ended.
func (c *serverConn) refuse(call *Call, e *Error) {
	if len(e.Message) > maxMessageBytes {
		shorter := *e
		shorter.Message = e.Message[:maxMessageBytes]
		e = &shorter
	}
	if c.send(call, e.Code, e) != nil { // only with long fields besides the message
		_ = c.send(call, e.Code, &Error{Code: e.Code, Message: e.Message})
	}
}

// maxMessageBytes bounds the text of an error on the wire.
const maxMessageBytes = 4 << 10

// answerFrame encodes an answer. It returns an *Error if the answer is too long.
func (c *serverConn) answerFrame(h answerHead, result Message) (outgoing, error) {
	f := newFrame(kindAnswer, &h, result)
	if err := c.out.limits.Check(uint64(len(f.head())), uint64(len(f.body()))); err != nil {
		return f, &Error{Code: CodeTooLarge, Field: "answer", Problem: fmt.Sprintf("%v: ask for less at once", err)}
	}
	return f, nil
}

// send queues a call's last answer, which takes over the call's memory. It fails with an *Error if
// the answer is too long, or is large and was not reserved and there is no memory for it.
func (c *serverConn) send(call *Call, code Code, result Message) error {
	f, err := c.answerFrame(answerHead{ID: call.id, Code: code, GroupID: call.servedBy}, result)
	if err != nil {
		return err
	}
	if f.hold = &call.requestCtx.hold; f.hold.Send(f.size()) != nil {
		return &Error{Code: CodeBusy, Message: "the node's memory budget has no room for the answer; try again later"}
	}
	if call.canceled && call.Verb.Lasts() && code.Interrupted() {
		code = CodeOK // only for the count
	}
	c.server.opts.Answered(call.Verb, code) // before sending, so that the client sees it counted
	c.out.push(f)
	return nil
}
