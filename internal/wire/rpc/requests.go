package rpc

import (
	"context"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/wire"
)

const (
	// requestOverhead is what a request under way counts beside its frame, in bytes.
	requestOverhead = 4 << 10
	// ElementBytes is what each comparison and operation of a transaction, each change of members, and
	// each entry of a batch counts beside its frame, in bytes: about what it takes once it is decoded
	// and handed on.
	ElementBytes = 512
	// freeBodyBytes is the longest body of a request that may take its time to arrive; see
	// ServerOptions.BodyTimeout.
	freeBodyBytes = 64 << 10
	// streamBodyBytes is the longest body of a request with many answers: it stays as long as they
	// come, and counts nowhere. Those of a watch may have two keys.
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
			err = &wire.FrameError{Part: wire.PartKind, Offset: c.reader.Offset(), Expected: uint64(kindRequest), Found: uint64(f.Kind)}
		}
		if err != nil {
			return err
		}
	}
}

// reservation is the memory that is reserved for a request while it is served.
type reservation struct {
	conn *serverConn
	own  int // of the connection's budget
	port int // of the port's
}

func (h reservation) release() {
	h.conn.inflight.give(h.own)
	h.conn.server.requests.give(h.port)
}

// add reserves n more bytes, waiting for the connection's other requests. It returns an *Error if
// all connections together use too much, and the cause if the connection has ended. REQUIRES: the
// reading goroutine, so that only one waits.
func (h *reservation) add(n int) (*Error, error) {
	share := min(n, h.conn.inflight.size-h.own)
	own, ok := h.conn.inflight.try(share)
	if !ok {
		stop := h.conn.sendKeepAlives()
		own, ok = h.conn.inflight.take(share, h.conn.ctx.Done(), nil)
		stop()
	}
	if !ok {
		return nil, context.Cause(h.conn.ctx)
	}
	h.own += own
	requests := &h.conn.server.requests
	port, ok := requests.try(n)
	if !ok {
		return &Error{Code: CodeBusy, Message: fmt.Sprintf("the requests under way of all clients of this node take %d MiB", requests.size>>20)}, nil
	}
	h.port += port
	return nil, nil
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
	var head requestHead
	if err := decode(f.Head, &head, requestShape); err != nil {
		return err
	}
	if head.Verb.Streams() && bodyBytes > streamBodyBytes {
		c.refuse(head.Verb, head.ID, &Error{Code: CodeTooLarge, Field: "request", Problem: fmt.Sprintf("expected at most %d bytes, found %d", streamBodyBytes, bodyBytes)})
		return c.reader.Skip()
	}
	held := reservation{conn: c}
	busy, err := held.add(bodyBytes + requestOverhead)
	switch {
	case err != nil:
	case busy != nil:
		err = c.reader.Skip()
	default:
		if err = c.body(&f, bodyBytes); err == nil && head.Verb.hasLists() {
			busy, err = c.reserveDecoded(&held, f.Body)
		}
	}
	if busy == nil && err == nil {
		return c.begin(&head, f.Body, held)
	}
	held.release()
	if err == nil {
		c.refuse(head.Verb, head.ID, busy)
	}
	return err
}

// reserveDecoded reserves the memory for the decoded lists of a request before they are allocated.
func (c *serverConn) reserveDecoded(held *reservation, body []byte) (*Error, error) {
	listed, err := requestShape.count(body)
	if err != nil {
		return nil, nil // Decode will say so.
	}
	if decoded := len(body) + listed*ElementBytes; decoded > c.server.opts.MaxDecodedBytes {
		return &Error{Code: CodeTooLarge, Field: "request", Problem: fmt.Sprintf("expected at most %d bytes in memory, found %d bytes with lists of %d elements together, %d more for each",
			c.server.opts.MaxDecodedBytes, len(body), listed, ElementBytes)}, nil
	}
	return held.add(listed * ElementBytes)
}

// body reads a request's body. A long one has a deadline, since memory is reserved for it.
func (c *serverConn) body(f *wire.Frame, bytes int) error {
	if bytes <= freeBodyBytes {
		return c.reader.Body(f)
	}
	c.setReadDeadline(time.Now().Add(c.server.opts.BodyTimeout + time.Duration(bytes>>20)*time.Second))
	defer c.setReadDeadline(time.Time{})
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

// begin starts to serve a request, which then releases its reservation.
func (c *serverConn) begin(head *requestHead, body []byte, held reservation) error {
	call := newCall(c, head, body, held)
	refusal, err := c.admit(call)
	if err != nil || refusal != nil {
		held.release()
		if refusal != nil {
			c.refuse(call.Verb, call.id, refusal)
		}
		return err
	}
	if call.stream { // Streams stay; they are counted, and their requests are small.
		held.release()
		call.held = reservation{conn: c}
	}
	c.server.workers.serve(call)
	return nil
}

// admit registers a call or returns why it is refused.
func (c *serverConn) admit(call *Call) (*Error, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.failure != nil:
		return nil, c.failure
	case c.calls[call.id] != nil:
		return nil, fmt.Errorf("%w: request %d is under way already", ErrMalformed, call.id)
	case c.draining:
		return &Error{Code: CodeClosed, Message: "the node closes the connection"}, nil
	case call.Verb == VerbWatch:
		if _, ok := c.server.watches.try(1); !ok || c.watches >= c.server.opts.MaxWatches {
			if ok {
				c.server.watches.give(1)
			}
			return &Error{Code: CodeBusy, Message: fmt.Sprintf("this connection has %d watches, and all of this node have %d", c.watches, c.server.watches.used.Load())}, nil
		}
		c.watches++
	case call.stream && c.streams-c.watches >= c.server.opts.MaxStreams:
		return &Error{Code: CodeBusy, Message: fmt.Sprintf("%d streams are open on this connection", c.streams-c.watches)}, nil
	}
	c.calls[call.id] = call
	c.timer.set(call.life.deadline)
	c.requests++
	if call.stream {
		c.streams++
	}
	c.handlers.Add(1)
	return nil, nil
}
