package rpc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/logging"
	"github.com/ledgerkv/ledgerkv/internal/base/lookup"
	"github.com/ledgerkv/ledgerkv/internal/base/wire"
)

// ConnOptions are the settings of a client's connection. Zero values mean the defaults.
type ConnOptions struct {
	// Cluster is the name of the cluster that the node must belong to; empty for any.
	Cluster string
	// ChecksLineage asks a node without a cluster ID to serve nothing more on the connection once it has one.
	ChecksLineage bool
	// Agent names the client's program in the node's log.
	Agent string
	// Node is the name of the node whose embedded calls the connection carries, or empty; see Call.Node.
	Node string
	// OnlyStatus promises to send only VerbStatus. A node that has too many connections then accepts this one briefly.
	OnlyStatus bool
	// Token authenticates the client. It is not sent to another machine without TLS, unless PlainToken is set.
	Token      string `json:"-"`
	PlainToken bool
	// Dial opens the connection, including any TLS. The default is plain TCP.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// HelloTimeout bounds connecting and the handshake. Default 5 s.
	HelloTimeout time.Duration
	// WriteTimeout is how long a node may read nothing before it is disconnected. Default 20 s.
	WriteTimeout time.Duration
	// MaxQueueBytes bounds the write queue. Calls block while it is full. Default 16 MiB.
	MaxQueueBytes int
	// MaxFrame bounds the answers, and the requests, in bytes. Default DefaultMaxFrame.
	MaxFrame int
}

// Format implements [fmt.Formatter]. It hides Token.
func (o ConnOptions) Format(state fmt.State, _ rune) {
	type fields ConnOptions
	logging.Redact(state, (*fields)(&o), &o.Token)
}

func (o ConnOptions) withDefaults() ConnOptions {
	if o.Dial == nil {
		o.Dial = lookup.Dial
	}
	orDefault(&o.HelloTimeout, 5*time.Second)
	orDefault(&o.WriteTimeout, 20*time.Second)
	orDefault(&o.MaxQueueBytes, 16<<20)
	orDefault(&o.MaxFrame, DefaultMaxFrame)
	return o
}

func orDefault[T int | time.Duration](v *T, def T) {
	if *v <= 0 {
		*v = def
	}
}

// Conn is a client's connection to a node. All methods are safe for concurrent use.
type Conn struct {
	conn    net.Conn
	address string
	opts    ConnOptions
	welcome Welcome
	out     *outbox
	arrival arrivalReader
	lastID  atomic.Uint64
	// stop is closed when the connection has failed or is closed; failure is set before.
	stop     chan struct{}
	draining atomic.Bool
	loops    sync.WaitGroup
	// lastMembers is the body of the go-away frame, or nil.
	lastMembers atomic.Pointer[MembersResult]
	// idleCalls holds calls with one answer for reuse. The pool is not global, as a channel must not
	// enter or leave a testing/synctest bubble.
	idleCalls sync.Pool

	mu      sync.Mutex
	calls   map[uint64]*pendingCall
	timer   deadlineTimer
	failure error
	// heard counts the answers received, and heardAt is the time of the last one. silent is the
	// start of the first call that timed out with no answer since. An answer resets it to zero.
	heard   uint64
	heardAt time.Time
	silent  time.Time
	// arrivingAt is when a part of a long answer last arrived.
	arrivingAt time.Time
}

// maxSilence is how long calls may keep timing out, with no answer on the connection, before the
// connection counts as broken. A working node answers every call in time, if only with an error. So
// the node has lost power, or a firewall has dropped the connection, and TCP may take 15 minutes to
// notice.
const maxSilence = time.Second

// Dial connects to a node and performs the handshake. It returns a *RefusedError if the node
// rejects this client.
func Dial(ctx context.Context, address string, opts ConnOptions) (*Conn, error) {
	opts = opts.withDefaults()
	ctx, cancel := context.WithTimeout(ctx, opts.HelloTimeout)
	defer cancel()
	var conn net.Conn
	err := fault.Call(func() (err error) {
		conn, err = opts.Dial(ctx, address)
		return err
	})
	if err != nil {
		return nil, &dialError{"connecting to", address, err}
	}
	c := &Conn{conn: conn, address: address, opts: opts, stop: make(chan struct{}), calls: map[uint64]*pendingCall{}}
	c.arrival.conn = c
	// A context that ends while the hello is exchanged has to wake the reader.
	undo := context.AfterFunc(ctx, func() { conn.SetDeadline(time.Now()) })
	reader := wire.NewReader(&c.arrival, helloLimits)
	err = c.handshake(reader)
	if !undo() && err == nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		wire.Close(conn)
		return nil, &dialError{"handshake with the node at", address, err}
	}
	c.timer.fire = c.expire
	reader.SetLimits(frameLimits(opts.MaxFrame))
	c.out = newOutbox(conn, frameLimits(opts.MaxFrame), opts.MaxQueueBytes, opts.WriteTimeout, c.stop, c.otherCalls)
	c.loops.Add(2)
	go func() {
		defer c.loops.Done()
		c.fail(c.out.run())
	}()
	go func() {
		defer c.loops.Done()
		c.fail(c.read(reader))
	}()
	return c, nil
}

func (c *Conn) handshake(reader *wire.Reader) error {
	if err := checkToken(c.conn, c.opts.Token); err != nil && !c.opts.PlainToken {
		return err
	}
	h := hello{
		MinProtocol: Protocol, MaxProtocol: Protocol, Cluster: c.opts.Cluster, Agent: c.opts.Agent,
		Token: c.opts.Token, ChecksLineage: c.opts.ChecksLineage, Node: c.opts.Node,
		OnlyStatus: c.opts.OnlyStatus,
	}
	h.Process = ThisProcess()
	if err := writeFirst(wire.NewWriter(c.conn, helloLimits), kindHello, &h); err != nil {
		return err
	}
	if err := readFirst(reader, kindWelcome, &c.welcome); err != nil {
		return err
	}
	if c.welcome.Refused != "" {
		return &RefusedError{
			Address: c.address, Cluster: c.welcome.Cluster, Reason: c.welcome.Refused,
			NeedsTLS: c.welcome.Node == "",
		}
	}
	if c.opts.Cluster != "" && c.welcome.Cluster != c.opts.Cluster {
		return &RefusedError{
			Address: c.address,
			Cluster: c.welcome.Cluster,
			Reason:  fmt.Sprintf("expected cluster %q, found %q", c.opts.Cluster, c.welcome.Cluster),
		}
	}
	return nil
}

// Welcome returns the node's handshake response.
func (c *Conn) Welcome() Welcome { return c.welcome }

// Address returns the address that was dialed.
func (c *Conn) Address() string { return c.address }

// IsLocal reports whether the node is on this machine. It also returns true for connections other
// than TCP, whose destination is unknown.
func (c *Conn) IsLocal() bool {
	from, _ := c.conn.LocalAddr().(*net.TCPAddr)
	to, ok := c.conn.RemoteAddr().(*net.TCPAddr)
	return !ok || to.IP.IsLoopback() || (from != nil && from.IP.Equal(to.IP))
}

// Done is closed when the connection has failed or is closed.
func (c *Conn) Done() <-chan struct{} { return c.stop }

// LastMembers returns the cluster's nodes if the node has listed them as it shut down, and otherwise nil.
func (c *Conn) LastMembers() *MembersResult { return c.lastMembers.Load() }

// Usable reports whether a call may succeed: the connection is open and not draining.
func (c *Conn) Usable() bool {
	select {
	case <-c.stop:
		return false
	default:
		return !c.draining.Load()
	}
}

// Close closes the connection. Calls that wait get a *CallError with ErrClosed.
func (c *Conn) Close() error {
	c.fail(ErrClosed)
	c.loops.Wait()
	return nil
}

// fail ends the connection. The first reason is kept.
func (c *Conn) fail(err error) {
	if err == nil {
		err = ErrClosed
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failure == nil {
		c.failure = err
		close(c.stop)
		wire.Close(c.conn)
		c.timer.stop()
		for _, call := range c.calls {
			call.answers <- answer{err: err}
		}
	}
}

// otherCalls reports whether several calls are under way.
func (c *Conn) otherCalls() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.calls) > 1
}

func (c *Conn) reason() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.failure
}

// read hands answers to their calls.
func (c *Conn) read(reader *wire.Reader) error {
	var head answerHead
	for {
		f, err := c.arrival.next(reader)
		if err != nil {
			return err
		}
		switch f.Kind {
		case kindGoAway:
			// The list is only a hint, so a malformed one must not fail the calls that still wait.
			if members := new(MembersResult); len(f.Body) > 0 && decode(f.Body, members, answerShape) == nil {
				c.lastMembers.Store(members)
			}
			c.draining.Store(true)
			c.closeIfDrained()
		case kindAnswer:
			if err := decode(f.Head, &head, answerShape); err != nil {
				return err
			}
			if err := c.deliver(answer{head: head, body: f.Body}); err != nil {
				return err
			}
			c.closeIfDrained()
		default:
			return &wire.FrameError{
				Part: wire.PartKind, Offset: reader.Offset(), Expected: uint64(kindAnswer),
				Found: uint64(f.Kind),
			}
		}
	}
}

// closeIfDrained closes a draining connection when no call waits any more.
func (c *Conn) closeIfDrained() {
	if !c.draining.Load() {
		return
	}
	c.mu.Lock()
	waiting := len(c.calls)
	c.mu.Unlock()
	if waiting == 0 {
		c.fail(ErrGoingAway)
	}
}

// deliver never blocks: a call has buffer space for all that it requested, and a node that sends
// more violates the protocol. Answers to abandoned calls are dropped.
func (c *Conn) deliver(a answer) error {
	now := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.heard++
	c.heardAt = now
	c.silent = time.Time{}
	call := c.calls[a.head.ID]
	switch {
	case c.failure != nil:
		return c.failure
	case call == nil:
		return nil
	case !a.head.More:
		delete(c.calls, a.head.ID)
	case len(call.answers) == cap(call.answers)-1:
		return fmt.Errorf("%w: more answers to request %d than it asked for", ErrMalformed, a.head.ID)
	}
	if a.head.GroupID != 0 && call.groupID != nil && (a.head.Code == CodeOK || call.stream) {
		call.groupID.CompareAndSwap(0, a.head.GroupID)
	}
	call.answers <- a
	return nil
}

// expire ends the calls whose time has passed, and requests a keep-alive where the node is silent.
func (c *Conn) expire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.timer.fired(len(c.calls))
	if c.failure != nil {
		return
	}
	now, quiet := time.Now(), false
	for id, call := range c.calls {
		ask, next, end := call.check(now, c.heardAt, c.arrivingAt)
		if end != nil {
			delete(c.calls, id)
			call.answers <- answer{err: end}
			continue
		}
		quiet = quiet || ask
		c.timer.set(next)
	}
	if quiet {
		c.requestKeepAlive()
	}
	// A live node may read nothing for a long time while earlier requests use all its memory.
	if now.Sub(c.heardAt) < c.opts.WriteTimeout {
		_ = c.conn.SetWriteDeadline(now.Add(c.opts.WriteTimeout))
	}
}

// requestKeepAlive asks for the list of members, which the node returns immediately even if its
// groups are blocked. No call waits for that answer.
func (c *Conn) requestKeepAlive() {
	c.out.push(newFrame(kindRequest, &requestHead{ID: c.lastID.Add(1), Verb: VerbMembers}, &MembersArgs{}))
}

// begin sends a request and registers the call that waits for its answers. It completes head.
func (c *Conn) begin(
	ctx context.Context, patience Timeouts, group Target, head *requestHead, args Message,
) (*pendingCall, error) {
	if err := ctx.Err(); err != nil {
		return nil, &CallError{Err: err}
	}
	if c.draining.Load() {
		return nil, &CallError{Err: ErrGoingAway}
	}
	call := c.newPendingCall(head.Credit)
	call.groupID = group.ID
	head.Group = group.Name
	if group.ID != nil {
		head.GroupID = group.ID.Load()
	}
	head.ID = c.lastID.Add(1)
	if head.Verb.Streams() {
		call.timeouts, call.began = patience, time.Now()
	} else {
		head.Millis = call.watch(ctx, patience)
	}
	f, err := c.frame(head, args)
	if err != nil {
		return nil, err
	}
	f.claim = &call.claim
	if err := c.register(head.ID, call); err != nil {
		return nil, &CallError{Err: err}
	}
	if err := c.queue(ctx, f, group.Name, call); err != nil {
		call.claim.Store(claimWithdrawn)
		return nil, c.abandon(head.ID, call, err)
	}
	return call, nil
}

// register adds a call to those that wait for answers. It fails when the connection has failed.
func (c *Conn) register(id uint64, call *pendingCall) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failure == nil {
		call.heard = c.heard
		c.calls[id] = call
		c.timer.set(call.firstCheck())
	}
	return c.failure
}

// queue adds a request to the outbox. It waits for space until ctx is done, or until the call's
// silence or total timeout has passed.
func (c *Conn) queue(ctx context.Context, f outgoing, group string, call *pendingCall) error {
	if c.out.offer(f) {
		return nil
	}
	limit := call.timeouts.Total
	if silence := call.timeouts.Silence; silence > 0 && (limit == 0 || silence < limit) {
		limit = silence
	}
	if limit > 0 { // The timer wakes only calls that wait for answers.
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	if !c.out.put(f, group, ctx.Done()) {
		return cmp.Or(ctx.Err(), c.reason())
	}
	return nil
}

func (c *Conn) frame(head *requestHead, args Message) (outgoing, error) {
	f := newFrame(kindRequest, head, args)
	if err := c.out.limits.Check(uint64(len(f.head())), uint64(len(f.body()))); err != nil {
		problem := err.Error()
		if frame := (*wire.FrameError)(nil); errors.As(err, &frame) {
			problem = fmt.Sprintf("expected at most %d bytes, found %d: send less at once", frame.Expected, frame.Found)
		}
		return outgoing{}, &Error{Code: CodeTooLarge, Field: "request", Problem: problem}
	}
	return f, nil
}

// abandon cancels a call because of err. Its error reports whether the request may have been sent.
func (c *Conn) abandon(id uint64, call *pendingCall, err error) error {
	sent := !call.claim.CompareAndSwap(claimWaiting, claimWithdrawn) && call.claim.Load() == claimWritten
	c.mu.Lock()
	delete(c.calls, id)
	failure := c.failure
	if sent && errors.Is(err, context.DeadlineExceeded) {
		c.noteTimeout(call, err)
	}
	c.mu.Unlock()
	c.closeIfDrained()
	if failure != nil {
		return &CallError{Sent: sent, Err: failure}
	}
	if sent {
		c.control(kindCancel, &cancelHead{ID: id})
	}
	return &CallError{Sent: sent, Err: err}
}

// noteTimeout drains the connection if calls have run out of time for maxSilence without any
// answer. REQUIRES: mu.
func (c *Conn) noteTimeout(call *pendingCall, err error) {
	// A long call has seen answers before the node went silent.
	if silence, ok := errors.AsType[*silentError](err); ok && silence.after >= maxSilence {
		c.draining.Store(true)
	}
	if call.heard != c.heard {
		return // other calls got answers meanwhile
	}
	if c.silent.IsZero() {
		c.silent = call.began
	}
	if time.Since(c.silent) >= maxSilence {
		c.draining.Store(true)
	}
}

// Drain closes the connection once its last running call ends. It is no longer Usable, so new calls
// use another one.
func (c *Conn) Drain() {
	c.draining.Store(true)
	c.closeIfDrained()
}

// control queues a control frame for a running request.
func (c *Conn) control(kind uint8, head Message) { c.out.push(newFrame(kind, head, nil)) }

// Call sends a request and waits for its answer. result must have the verb's result type. args is
// not used after Call returns. It fails with an *Error from the node, or with a *CallError if no
// answer arrived. CallError.Sent then reports whether the request may have been executed. The
// deadline and cancellation of ctx are passed on to the node.
func (c *Conn) Call(ctx context.Context, group string, verb Verb, args, result Message) error {
	return c.CallWithin(ctx, 0, group, verb, args, result)
}

// CallWithin is Call with a timeout, 0 for none, which costs much less than a context with a
// deadline.
func (c *Conn) CallWithin(
	ctx context.Context, limit time.Duration, group string, verb Verb, args, result Message,
) error {
	return c.Await(ctx, Timeouts{Total: limit}, false, group, verb, args, result)
}

// Await is Call with timeouts. handOn asks the node to forward the request, because the client
// can't reach the leader. Await may also fail with *Unfinished.
func (c *Conn) Await(
	ctx context.Context, patience Timeouts, handOn bool, group string, verb Verb, args, result Message,
) error {
	return c.AwaitAt(ctx, patience, handOn, Target{Name: group}, verb, args, result)
}

// AwaitAt is Await for a Target.
func (c *Conn) AwaitAt(
	ctx context.Context, patience Timeouts, handOn bool, group Target, verb Verb, args, result Message,
) error {
	head := requestHead{Verb: verb, Forward: handOn}
	if w := session.Of(ctx); w.ID != 0 {
		head.Session = &sessionWrite{w.ID, w.Sequence, w.Acknowledged}
	}
	call, err := c.begin(ctx, patience, group, &head, args)
	if err != nil {
		return err
	}
	return c.wait(ctx, head.ID, call, result)
}

// wait waits for the answer to a call that is not a stream.
func (c *Conn) wait(ctx context.Context, id uint64, call *pendingCall, result Message) error {
	var a answer
	select {
	case a = <-call.answers:
	case <-call.slow:
		return &Unfinished{c, id, call}
	case <-ctx.Done():
		select {
		case a = <-call.answers: // It arrived after all.
		default:
			a.err = ctx.Err()
		}
	}
	if a.err != nil {
		return c.abandon(id, call, a.err)
	}
	c.recycle(call)
	return a.decode(result)
}

// IsSent reports whether a request that failed with err may have been executed although no answer
// arrived.
func IsSent(err error) bool {
	var call *CallError
	return errors.As(err, &call) && call.Sent
}
