package rpc

import (
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
)

// answerMargin is the part of the client's timeout that is reserved for the answer, so that the
// client still learns that nothing was done.
const answerMargin = 100 * time.Millisecond

// requestContext is the context of a request. Unlike the standard library's it needs no timer and
// no registration with its parent: the connection ends it.
type requestContext struct {
	// deadline is zero when there is none.
	deadline time.Time
	done     chan struct{}
	// err is set before done is closed, under the connection's lock.
	err error
	// wake, if set, is called when it ends. It is guarded by the connection's lock.
	wake func()
	// hold is the request's memory.
	hold budget.Hold
}

// newRequestContext starts the timeout. millis is the client's, 0 for none.
func newRequestContext(millis uint32) requestContext {
	l := requestContext{done: make(chan struct{})}
	if limit := time.Duration(millis) * time.Millisecond; limit > 0 {
		l.deadline = time.Now().Add(limit - min(answerMargin, limit/10))
	}
	return l
}

// end cancels the context. The first reason is kept. REQUIRES: the connection's lock.
func (l *requestContext) end(err error) {
	if l.err == nil {
		l.err = err
		close(l.done)
		if l.wake != nil {
			l.wake()
		}
	}
}

// Deadline is when the request ends.
func (l *requestContext) Deadline() (time.Time, bool) { return l.deadline, !l.deadline.IsZero() }

// Done is closed when the request has ended.
func (l *requestContext) Done() <-chan struct{} { return l.done }

// Err is nil until Done is closed.
func (l *requestContext) Err() error {
	select {
	case <-l.done:
		return l.err
	default:
		return nil
	}
}

// Value returns the request's *budget.Hold, which is its only value.
func (l *requestContext) Value(key any) any {
	if key == (budget.Key{}) {
		return &l.hold
	}
	return nil
}
