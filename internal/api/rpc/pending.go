package rpc

import (
	"context"
	"math"
	"sync/atomic"
	"time"
)

// pendingCall is a request that has no answer yet.
type pendingCall struct {
	claim atomic.Uint32
	// groupID is Target.ID, and stream is true if the answer comes in parts.
	groupID *atomic.Uint64
	stream  bool
	// timeouts bound the wait for the answer. deadline is when Total has passed, zero without one.
	timeouts Timeouts
	deadline time.Time
	// began is when the call began, if it has timeouts, and heard the connection's count of answers
	// then.
	began time.Time
	heard uint64
	// slow gets a token when Timeouts.Slow has passed.
	slow chan struct{}
	// answers can buffer everything that the node may send: one answer, or, for a stream, the
	// granted parts and the final answer.
	answers chan answer
}

// newPendingCall returns a call that expects credit parts and a final answer.
func (c *Conn) newPendingCall(credit uint32) *pendingCall {
	if credit > 0 {
		return &pendingCall{answers: make(chan answer, credit+1), stream: true}
	}
	if p, ok := c.idleCalls.Get().(*pendingCall); ok {
		return p
	}
	return &pendingCall{answers: make(chan answer, 1), slow: make(chan struct{}, 1)}
}

// recycle returns a call that has its answer to the pool. It doesn't if the request was not written
// yet: a hostile node may have answered it early, and the outbox still refers to the call.
func (c *Conn) recycle(p *pendingCall) {
	if p.claim.CompareAndSwap(claimWritten, claimWaiting) {
		select {
		case <-p.slow: // it came with the answer
		default:
		}
		p.deadline = time.Time{}
		c.idleCalls.Put(p)
	}
}

// millis returns the milliseconds from now until the earlier of deadline and ctx's deadline. A zero
// deadline means none. It returns 0 if there is no limit.
func millis(ctx context.Context, deadline, now time.Time) uint32 {
	by, limited := ctx.Deadline()
	if !limited && deadline.IsZero() {
		return 0
	}
	if !limited || (!deadline.IsZero() && deadline.Before(by)) {
		by = deadline
	}
	return uint32(min(max(by.Sub(now).Milliseconds(), 1), math.MaxUint32))
}

// answer is the response to a request, or the reason why none will arrive.
type answer struct {
	head answerHead
	body []byte
	err  error
}

// decode decodes the answer into result, or returns its error.
func (a answer) decode(result Message) error {
	if a.head.Code == CodeOK {
		if err := decode(a.body, result, answerShape); err != nil {
			return &CallError{Sent: true, Err: err}
		}
		return nil
	}
	e := &Error{}
	if err := decode(a.body, e, answerShape); err != nil {
		return &CallError{Sent: true, Err: err}
	}
	e.Code = a.head.Code
	return e
}
