package client

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/backup/revisions"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc/retry"
)

// span limits the time of a call to the caller's context and Options.RetryTimeout. It makes a
// context only when one is needed, which most calls don't. It belongs to one goroutine.
type span struct {
	caller context.Context
	until  time.Time
	ctx    context.Context
	cancel context.CancelFunc
}

// context returns a context that ends with the span.
func (s *span) context() context.Context {
	if s.ctx == nil {
		s.ctx, s.cancel = context.WithDeadlineCause(s.caller, s.until, errRetryTimeout)
	}
	return s.ctx
}

// renew restarts the retry timeout if the caller has a deadline.
func (s *span) renew(d time.Duration) {
	if _, limited := s.caller.Deadline(); limited {
		s.end()
		s.until, s.ctx = time.Now().Add(d), nil
	}
}

// over reports whether the span has ended.
func (s *span) over() bool { return s.caller.Err() != nil || !time.Now().Before(s.until) }

// end releases the context.
func (s *span) end() {
	if s.ctx != nil {
		s.cancel()
	}
}

// try makes one attempt at one node, connecting first if necessary. With a connection it needs no
// context.
func (c *Client) try(s *span, call *retry.Call, e *endpoint, r request) error {
	conn := e.usable()
	if conn == nil {
		var err error
		if conn, err = e.connect(s.context()); err != nil {
			return &rpc.CallError{Err: err}
		}
	}
	left := time.Until(s.until)
	if left <= 0 { // A request sent now could only end with an unknown outcome.
		return &rpc.CallError{Err: errRetryTimeout}
	}
	if r.verb.Restores() {
		return c.awaitRestore(s.caller, conn, r)
	}
	if _, limited := s.caller.Deadline(); limited && c.extendRetries {
		left = 0
	}
	c.mu.Lock()
	handOn := call.ShouldForward(&c.routes, c.now())
	c.mu.Unlock()
	if r.verb == rpc.VerbRange {
		revisions.ReportCluster(s.caller, clusterOf(conn))
	}
	group := rpc.Target{Name: r.Group, ID: r.groupID}
	err := conn.AwaitAt(s.caller, call.Timeouts(c.opts.AttemptTimeout, left), handOn, group, r.verb, r.args, r.result)
	if err != nil && !handOn && c.namesHiddenLeader(err) {
		return cmp.Or(c.confirmLeader(s.context(), conn, r), err)
	}
	return err
}

// attempt makes the only attempt of a request that is meant for one node, connecting first if
// necessary.
func (c *Client) attempt(ctx context.Context, e *endpoint, r request) error {
	conn, err := e.connect(ctx)
	if err != nil {
		return &rpc.CallError{Err: err}
	}
	err = c.attemptOn(ctx, conn, r)
	answer, answered := errors.AsType[*rpc.Error](err)
	turnedAway := (answered && answer.Code == rpc.CodeClosed) || (errors.Is(err, rpc.ErrGoingAway) && !rpc.IsSent(err))
	if !turnedAway || clusterOf(conn) != "" || conn.Usable() {
		return err
	}
	// The node may have got its cluster ID, which takes a new handshake.
	if conn, err = e.connect(ctx); err != nil {
		return &rpc.CallError{Err: err}
	}
	return c.attemptOn(ctx, conn, r)
}

func (c *Client) attemptOn(ctx context.Context, conn *rpc.Conn, r request) error {
	if !r.lengthy {
		return conn.CallWithin(ctx, c.opts.AttemptTimeout+r.waits, r.Group, r.verb, r.args, r.result)
	}
	timeouts := rpc.Timeouts{Silence: c.opts.AttemptTimeout, Total: c.opts.RetryTimeout}
	if _, limited := ctx.Deadline(); limited && c.extendRetries {
		timeouts.Total = 0
	}
	return conn.Await(ctx, timeouts, false, r.Group, r.verb, r.args, r.result)
}
