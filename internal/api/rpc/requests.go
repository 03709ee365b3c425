package rpc

import (
	"cmp"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/base/wire"
)

const (
	// requestCopies is the number of copies of a request in memory: the frame, the decoded form,
	// and the entry. answerCopies is the same for an answer: the store's result, and the frame.
	requestCopies = 3
	answerCopies  = 2
	// watchBytes is the memory of a watch, in addition to its request. Other streams keep a goroutine.
	watchBytes = 768
	// ElementBytes is the memory charged, in addition to the frame, for each comparison and
	// operation of a transaction, each membership change, and each entry of a batch. It is roughly
	// their size once they are decoded and passed on.
	ElementBytes = 512
	// freeBodyBytes is the longest request body that is read without a deadline; see
	// ServerOptions.BodyTimeout.
	freeBodyBytes = 64 << 10
	// streamBodyBytes is the longest body of a streaming request, which stays in memory as long as
	// the stream runs. A watch's body may have two keys.
	streamBodyBytes = 9 << 10
)

// read handles incoming frames until the connection ends.
func (c *serverConn) read() error {
	for {
		f, bodyBytes, err := c.reader.Head()
		if err != nil {
			return err
		}
		switch f.Kind {
		case kindRequest:
			err = c.request(f, bodyBytes)
		case kindCredit:
			var head creditHead
			if err = decode(f.Head, &head, requestShape); err == nil {
				c.credit(head)
				err = c.reader.Skip()
			}
		case kindCancel:
			var head cancelHead
			if err = decode(f.Head, &head, requestShape); err == nil {
				c.cancelCall(head.ID)
				err = c.reader.Skip()
			}
		default:
			err = &wire.FrameError{
				Part: wire.PartKind, Offset: c.reader.Offset(), Expected: uint64(kindRequest),
				Found: uint64(f.Kind),
			}
		}
		if err != nil {
			return err
		}
	}
}

// keepAliveInterval is how often a node sends a keep-alive while it reads nothing.
const keepAliveInterval = time.Second

// sendKeepAlives sends keep-alives until stop is called, as the node reads no requests meanwhile. A
// keep-alive is an answer to request 0, which doesn't exist, so that clients ignore it otherwise.
func (c *serverConn) sendKeepAlives() (stop func()) {
	stopped := make(chan struct{})
	go func() {
		ticker := time.NewTicker(keepAliveInterval)
		defer ticker.Stop()
		for {
			select {
			case <-ticker.C:
				c.out.push(newFrame(kindAnswer, &answerHead{}, nil))
			case <-stopped:
				return
			}
		}
	}()
	return func() { close(stopped) }
}

// request serves a request once there is memory for it.
func (c *serverConn) request(f wire.Frame, bodyBytes int) error {
	c.head = requestHead{}
	if err := decode(f.Head, &c.head, requestShape); err != nil {
		return err
	}
	call := newCall(c, &c.head)
	refusal, err := c.receive(call, &f, bodyBytes)
	if refusal == nil && err == nil {
		refusal, err = c.admit(call)
	}
	switch {
	case err != nil:
		call.requestCtx.hold.Release()
	case refusal != nil:
		call.body = nil
		c.refuse(call, refusal)
	default:
		c.server.workers.serve(call)
	}
	return err
}

// receive reserves the memory of a request and reads its body. It returns an *Error if the request
// is refused, and an error if the connection has to end.
func (c *serverConn) receive(call *Call, f *wire.Frame, bodyBytes int) (refusal *Error, err error) {
	hold, bytes := &call.requestCtx.hold, requestCopies*bodyBytes
	if call.stream && bodyBytes > streamBodyBytes {
		bytes, refusal = 0, &Error{Code: CodeTooLarge, Field: "request",
			Problem: fmt.Sprintf("expected at most %d bytes, found %d", streamBodyBytes, bodyBytes)}
	}
	if c.onlyStatus && (call.Verb != VerbStatus || bodyBytes > streamBodyBytes) {
		bytes, refusal = 0, BadRequest("verb", "expected only short requests for the status, as the hello has said")
	}
	if refusal = cmp.Or(c.reserve(hold, bytes, 0), refusal); refusal != nil {
		return refusal, c.reader.Skip()
	}
	if err := c.body(hold, f, bodyBytes); err != nil {
		return nil, err
	}
	call.body = f.Body
	switch {
	case call.Verb == VerbWatch:
		return busy(hold.Keep(watchBytes + bytes)), nil
	case call.stream:
		return busy(hold.Keep(budget.Overhead + bytes)), nil
	case call.Verb.hasLists():
		return c.reserveDecoded(hold, f.Body), nil
	}
	return nil, nil
}

// reserve is Hold.Reserve. The client gets keep-alives while it waits.
func (c *serverConn) reserve(hold *budget.Hold, bytes, occupied int) *Error {
	if hold.TryReserve(bytes) {
		return nil
	}
	defer c.sendKeepAlives()()
	return busy(hold.Reserve(c.ctx, bytes, occupied))
}

// busy converts a refusal of the budget, which may be nil.
func busy(err error) *Error {
	if err == nil {
		return nil
	}
	return &Error{Code: CodeBusy, Message: err.Error()}
}

// reserveDecoded reserves the memory for the decoded lists of a request before they are allocated.
func (c *serverConn) reserveDecoded(hold *budget.Hold, body []byte) *Error {
	listed, err := requestShape.count(body)
	if err != nil {
		return nil // Decode will report the error.
	}
	if limit := c.server.opts.MaxDecodedBytes; len(body)+listed*ElementBytes > limit {
		return &Error{Code: CodeTooLarge, Field: "request", Problem: fmt.Sprintf(
			"expected at most %d bytes in memory, found %d bytes with lists of %d elements together, %d more for each",
			limit, len(body), listed, ElementBytes)}
	}
	return c.reserve(hold, requestCopies*len(body)+listed*ElementBytes, len(body))
}

// body reads a request's body. A long one has a deadline, since memory is reserved for it.
func (c *serverConn) body(hold *budget.Hold, f *wire.Frame, bytes int) error {
	if bytes > c.reader.Buffered() {
		hold.BeginTransfer()
		defer hold.EndTransfer()
	}
	if bytes > freeBodyBytes {
		c.setReadDeadline(time.Now().Add(timeoutFor(bytes, c.server.opts.BodyTimeout)))
		defer c.setReadDeadline(time.Time{})
		defer c.sendKeepAlives()() // The client's requests for them wait behind the body.
	}
	return c.reader.Body(f)
}

// setReadDeadline sets the read deadline, zero for none, unless the connection is draining, which
// has its own.
func (c *serverConn) setReadDeadline(by time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.draining {
		c.conn.SetReadDeadline(by)
	}
}

// maxExports bounds the backup reads on a connection. Unlike a watch or a follower, each may keep files open.
const maxExports = 64

func (c *serverConn) streamLimit(verb Verb) int {
	if verb == VerbExport {
		return maxExports
	}
	return c.server.opts.MaxStreams
}

// admit registers a call or returns why it is refused.
func (c *serverConn) admit(call *Call) (*Error, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.failure != nil:
		return nil, c.failure
	case c.calls[call.id] != nil:
		return nil, fmt.Errorf("%w: request %d is already in progress", ErrMalformed, call.id)
	case c.draining:
		return &Error{Code: CodeClosed, Message: "the node closes the connection"}, nil
	case call.stream && c.streamsByVerb[call.Verb] >= c.streamLimit(call.Verb):
		return &Error{
			Code:    CodeBusy,
			Message: fmt.Sprintf("this connection has its limit of %d open %s calls", c.streamLimit(call.Verb), call.Verb),
		}, nil
	}
	c.calls[call.id] = call
	c.timer.set(call.requestCtx.deadline)
	c.requests++
	if call.stream {
		c.streams++
		c.streamsByVerb[call.Verb]++
	}
	c.handlers.Add(1)
	return nil, nil
}
