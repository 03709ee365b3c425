package rpc

import (
	"context"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/api/session"
)

// Call is a request being served. Its methods belong to the goroutine that handles it.
type Call struct {
	// Verb is the operation, and Group its target. Group is empty for verbs without a group.
	Verb  Verb
	Group string
	// GroupID, if not 0, is the ID that the group must have.
	GroupID uint64
	// Session identifies the request as a write of a session. Its ID is 0 outside of a session.
	Session session.Write
	// Forward is true if the client can't reach the leader, so this node must forward the request.
	Forward bool

	conn       *serverConn
	id         uint64
	servedBy   uint64
	body       []byte
	requestCtx requestContext
	stream     bool
	// canceled is true if the client ended the call or left, or if the node ended it to shut down.
	// It is set when the handler has finished.
	canceled bool

	// kept is true once Keep was called. It belongs to the goroutine that runs Handle.
	kept bool

	mu     sync.Mutex
	credit uint64
	more   chan struct{} // for a stream: signaled when credit arrives
}

func newCall(c *serverConn, head *requestHead) *Call {
	call := &Call{
		Verb:       head.Verb,
		Group:      head.Group,
		GroupID:    head.GroupID,
		Forward:    head.Forward,
		conn:       c,
		id:         head.ID,
		requestCtx: newRequestContext(head.Millis),
		stream:     head.Verb.Streams(),
		credit:     uint64(head.Credit),
	}
	call.requestCtx.hold = c.memory.Hold(answerCopies)
	if head.Session != nil {
		call.Session = session.Write{
			ID: head.Session.ID, Sequence: head.Session.Sequence, Acknowledged: head.Session.Acknowledged,
		}
	}
	if call.stream {
		call.more = make(chan struct{}, 1)
	}
	return call
}

// serve calls the handler, and sends its result unless the call was kept.
func (c *Call) serve() {
	result, err := c.conn.server.opts.Handler.Handle(&c.requestCtx, c)
	if !c.kept {
		c.end(result, err)
	}
}

func (c *Call) end(result Message, err error) {
	defer c.conn.handlers.Done()
	c.conn.finish(c)
	c.body = nil // the call stays in memory until its answer is written
	c.conn.reply(c, result, err)
}

// Keep lets a stream continue after Handle has returned, so that an idle stream needs no goroutine.
// The caller sends the parts later, and calls End once. From now on, wake is called when the client
// wants more parts, and when the call's context is done. wake must not block or call into this
// package.
func (c *Call) Keep(wake func()) {
	c.kept, c.body = true, nil
	c.conn.mu.Lock()
	c.requestCtx.wake = wake
	over := c.requestCtx.err != nil
	c.conn.mu.Unlock()
	if over {
		wake()
	}
}

// End ends a call that was kept, with an error for the client, or nil after the last part.
func (c *Call) End(err error) { c.end(nil, err) }

// ContextErr returns the error of the call's context, or nil if that is not done.
func (c *Call) ContextErr() error { return c.requestCtx.Err() }

// Remote is the client's address.
func (c *Call) Remote() string { return c.conn.remote }

// Decode fills args with the verb's arguments, which the caller owns. It fails with an *Error of
// CodeBadRequest, which the handler should return.
func (c *Call) Decode(args Message) error {
	if err := decode(c.body, args, requestShape); err != nil {
		return BadRequest("arguments", "%v", err)
	}
	return nil
}

// Wanted reports whether the client has granted another part of a stream.
func (c *Call) Wanted() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.credit > 0
}

// Await waits until the client grants a part. It fails with ctx's error.
func (c *Call) Await(ctx context.Context) error {
	for !c.Wanted() {
		select {
		case <-c.more:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// Offer is Send without waiting. It returns false, and sends nothing, if the client has granted no
// part or there is no memory for it.
func (c *Call) Offer(part Message) (bool, error) {
	if !c.Wanted() {
		return false, nil
	}
	f, err := c.partFrame(part)
	if err != nil {
		return false, err
	}
	if f.hold = c.requestCtx.hold.TrySendPart(f.size()); f.hold == nil {
		f.recycle()
		return false, nil
	}
	c.spend()
	c.conn.out.push(f)
	return true, nil
}

// Send sends a part of a stream, waiting until the client grants one and there is memory for it.
// part is encoded before Send returns. It fails with ctx's error, or, if the part is too long, with
// an *Error that the handler should return.
func (c *Call) Send(ctx context.Context, part Message) error {
	if err := c.Await(ctx); err != nil {
		return err
	}
	f, err := c.partFrame(part)
	if err != nil {
		return err
	}
	if f.hold, err = c.requestCtx.hold.SendPart(ctx, f.size()); err != nil {
		return err
	}
	c.spend()
	c.conn.out.push(f)
	return nil
}

func (c *Call) partFrame(part Message) (outgoing, error) {
	if err := c.CheckLineage(); err != nil {
		return outgoing{}, err
	}
	return c.conn.answerFrame(answerHead{ID: c.id, More: true, GroupID: c.servedBy}, part)
}

func (c *Call) spend() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.credit-- // Only this goroutine spends credit.
}

// grant adds to the parts that may be sent. REQUIRES: the connection's lock.
func (c *Call) grant(parts uint32) {
	c.mu.Lock()
	c.credit += uint64(parts)
	c.mu.Unlock()
	select {
	case c.more <- struct{}{}:
	default:
	}
	if c.requestCtx.wake != nil {
		c.requestCtx.wake()
	}
}
