package rpc

import (
	"context"
	"fmt"
	"time"
)

// Timeouts bound the wait for an answer. With zero values, only the context bounds it.
type Timeouts struct {
	// Silence is how long the node may send nothing at all on the connection. A silent node is asked
	// for keep-alives before that.
	Silence time.Duration
	// Total bounds the whole wait.
	Total time.Duration
	// Slow is the time after which Await returns *Unfinished if the node is alive. It requires
	// Silence, and must not be shorter than that.
	Slow time.Duration
}

// maxProbes is how many keep-alives a silent node is asked for before the call fails.
const maxProbes = 3

// Check decides what to do about a node that has been silent for quiet: give up (over), or ask it
// for a keep-alive (ask). next is when to check again.
func (p Timeouts) Check(quiet time.Duration) (over, ask bool, next time.Duration) {
	pause := p.Silence / maxProbes
	switch {
	case quiet >= p.Silence:
		return true, false, 0
	case quiet < pause:
		return false, false, pause - quiet
	}
	return false, true, min(pause, p.Silence-quiet)
}

// silentError is the error of a call whose node was silent for too long.
type silentError struct{ after time.Duration }

func (e *silentError) Error() string {
	return fmt.Sprintf("the node gave no sign of life for %v", e.after)
}

// Unwrap makes it a time-out.
func (e *silentError) Unwrap() error { return context.DeadlineExceeded }

// Unfinished is the error of a request that has taken longer than Timeouts.Slow at a live node. The
// request is still running, so call Wait or Drop.
type Unfinished struct {
	conn *Conn
	id   uint64
	call *pendingCall
}

func (u *Unfinished) Error() string { return "the node is still processing the request" }

// Wait continues to wait, as Await does.
func (u *Unfinished) Wait(ctx context.Context, result Message) error {
	return u.conn.wait(ctx, u.id, u.call, result)
}

// Drop abandons the request.
func (u *Unfinished) Drop() { _ = u.conn.abandon(u.id, u.call, context.Canceled) }

// watch starts a call's timeouts. It returns the milliseconds that remain under them and ctx, or 0
// for no limit.
func (p *pendingCall) watch(ctx context.Context, patience Timeouts) uint32 {
	p.timeouts = patience
	if patience == (Timeouts{}) {
		if _, limited := ctx.Deadline(); !limited {
			return 0
		}
	}
	p.began = time.Now()
	if patience.Total > 0 {
		p.deadline = p.began.Add(patience.Total)
	}
	return millis(ctx, p.deadline, p.began)
}

// firstCheck is when to check the call for the first time, zero for never.
func (p *pendingCall) firstCheck() time.Time {
	if p.timeouts.Silence == 0 {
		return p.deadline
	}
	first := p.began.Add(p.timeouts.Silence / maxProbes)
	if !p.deadline.IsZero() && p.deadline.Before(first) {
		return p.deadline
	}
	return first
}

// check decides what to do about a call now: ask the node for a keep-alive, check again at next
// (zero for never), or end the call with an error. heard is when the last answer, or a part of one,
// arrived. arriving is when the last such part did.
func (p *pendingCall) check(now, heard, arriving time.Time) (ask bool, next time.Time, end error) {
	next = p.deadline
	if !next.IsZero() && !next.After(now) {
		return false, next, context.DeadlineExceeded
	}
	sooner := func(d time.Duration) {
		if t := now.Add(d); next.IsZero() || t.Before(next) {
			next = t
		}
	}
	if p.timeouts.Silence > 0 {
		quiet := min(now.Sub(p.began), now.Sub(heard))
		over, asks, wait := p.timeouts.Check(quiet)
		if over {
			return false, next, &silentError{p.timeouts.Silence}
		}
		ask = asks
		sooner(wait)
	}
	if p.timeouts.Slow > 0 {
		// While a long answer arrives, it is the link that is slow. Asking another node would add to its load.
		if left := max(p.timeouts.Slow-now.Sub(p.began), p.timeouts.Slow/maxProbes-now.Sub(arriving)); left > 0 {
			sooner(left)
		} else {
			p.timeouts.Slow = 0
			p.slow <- struct{}{}
		}
	}
	return ask, next, nil
}
