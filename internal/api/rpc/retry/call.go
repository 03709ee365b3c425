package retry

import (
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
)

// Request has the properties of a request that the retry rules depend on.
type Request struct {
	Group string
	// Writes is true if the request may change state, and Repeatable if it is idempotent.
	Writes, Repeatable bool
	// AnyReplica is true if any replica may serve it. PreferNearest also prefers the nearest replica to the
	// leader.
	AnyReplica, PreferNearest bool
}

// Status is how an attempt ended.
type Status uint8

// The ways in which an attempt can end.
const (
	// Served means that the request succeeded.
	Served Status = iota
	// Answered means that the node returned an error; see Outcome.Code.
	Answered
	// Lost means that the request was sent and may have been executed, but no response arrived.
	Lost
	// Unsent means that the request was not sent.
	Unsent
	// Slow means that the node is alive but has not responded in time (see Call.Timeouts). It may
	// still respond.
	Slow
)

// Outcome is the result of an attempt.
type Outcome struct {
	Status Status
	// Code is the error code that the node returned.
	Code rpc.Code
	// Leader is the endpoint of the leader that the node named with CodeNotLeader, or NoEndpoint.
	Leader Endpoint
	// LeaderNamed is true if the node named a leader, even one for which the client has no endpoint.
	LeaderNamed bool
	// LeaderHidden is true if the client has failed to connect to Leader for at least ForwardAfter.
	LeaderHidden bool
	// Canceled is true if the caller stopped waiting. That is no evidence against the node.
	Canceled bool
}

// Step is what to do after an attempt.
type Step uint8

// The steps after an attempt.
const (
	// Finish ends the call. It was served or refused, or its outcome is unknown (see Call.Uncertain).
	Finish Step = iota
	// RetryAfterPause retries after a pause.
	RetryAfterPause
	// FollowLeader retries immediately at the leader that the node named, or through that node if the leader is hidden.
	FollowLeader
	// RetryElsewhere retries immediately at another endpoint, because the data is damaged or trimmed at
	// this one.
	RetryElsewhere
)

// maxRedirects is how many redirects in a row are followed without a pause. Nodes may disagree about
// the leader.
const maxRedirects = 3

// Call is the retry state of one request. To begin a call, set only Request.
type Call struct {
	Request Request
	// redirects counts consecutive redirects to a leader.
	redirects int
	pause     time.Duration
	// leaderUnreachable is true if a leader that a node named was unreachable. unreachableSince is
	// when that first happened.
	leaderUnreachable bool
	unreachableSince  time.Duration
	// untilForwarding, if positive, is the rest of ForwardAfter. It limits the next pause.
	untilForwarding time.Duration
	// forwarded is true if the current attempt asks its node to forward the request.
	forwarded bool
	// failed are the endpoints at which an attempt has failed.
	failed []Endpoint
	// uncertain is true if an attempt may have executed the write, or may still execute it.
	uncertain bool
	// excluded are the endpoints that must not be tried again, because the data is damaged or trimmed
	// there, or their nodes are too old for the request.
	excluded []Endpoint
	// slow is true if an attempt was Slow.
	slow bool
	// removed is true if a replica has trimmed the data from its log, or its node does not support
	// the request. Another node may still serve it, because the log of a replica that received a
	// snapshot begins later than others. But the call does not wait for such a node.
	removed bool
}

// Target returns the endpoint to try next, or NoEndpoint if none is left that may have the data
// intact. now is a monotonic time, from the same clock for all calls that share the routes.
func (c *Call) Target(t *Routes, now time.Duration) Endpoint {
	return t.target(&c.Request, now, c.excluded)
}

// Timeouts returns the timeouts of an attempt. silence is how long a node may show no sign of life.
// left is the time that remains for the call, or 0 if only its context limits it.
//
// A write is awaited as long as its node is alive, because the outcome of an abandoned write is
// unknown. The first time that a read takes longer than silence, it is also sent to another node.
// The first node may be stuck waiting for its disk, or for entries that others have.
func (c *Call) Timeouts(silence, left time.Duration) rpc.Timeouts {
	p := rpc.Timeouts{Silence: silence, Total: left}
	switch {
	case c.Request.Writes:
	case !c.slow:
		p.Slow = silence
	case left == 0 || silence < left:
		p.Total = silence
	}
	return p
}

// After returns what to do after an attempt at an endpoint.
func (c *Call) After(t *Routes, at Endpoint, o Outcome, now time.Duration) Step {
	r := &c.Request
	c.uncertain = c.uncertain ||
		(r.Writes && (o.Status == Lost || (o.Status == Answered && o.Code == rpc.CodeUncertain)))
	if o.Status != Served && !slices.Contains(c.failed, at) {
		c.failed = append(c.failed, at)
	}
	step := Finish
	switch o.Status {
	case Served:
		if !r.AnyReplica {
			t.setLeader(r.Group, at)
		}
		if !r.AnyReplica && !c.forwarded {
			delete(t.unaddressed, r.Group)
		}
	case Answered:
		step = c.answered(t, at, o, now)
	case Slow:
		c.slow = true
		t.avoid(r, at, now)
		step = RetryAfterPause
	case Lost, Unsent:
		if o.Status == Unsent && !o.Canceled && c.redirects > 0 {
			c.noteLeaderUnreachable(t, now)
		}
		if !o.Canceled {
			t.avoid(r, at, now)
		}
		if o.Status == Unsent || r.Repeatable {
			step = RetryAfterPause
		}
	}
	if step == RetryAfterPause && c.removed && o.Code != rpc.CodeBusy {
		c.exclude(at)
		step = RetryElsewhere
	}
	if step == RetryAfterPause {
		c.redirects = 0
	}
	if c.leaderUnreachable {
		c.untilForwarding = c.unreachableSince + ForwardAfter - now
	}
	return step
}

// ForwardAfter is how long a call tries to reach a leader that nodes name. It is longer than they
// need to elect another one.
const ForwardAfter = time.Second

// noteLeaderUnreachable records that the leader which a node named is unreachable.
func (c *Call) noteLeaderUnreachable(t *Routes, now time.Duration) {
	if !c.leaderUnreachable {
		c.leaderUnreachable, c.unreachableSince = true, now
	} else if now-c.unreachableSince >= ForwardAfter {
		if now >= t.forwardUntil[c.Request.Group] {
			c.pause = 0 // The first forwarded attempt is likely to succeed.
		}
		t.startForwarding(c.Request.Group, now)
	}
}

// ShouldForward reports whether the next node should forward the request to the leader, because the client
// can't reach the leader. now is as in Target. Call it before each attempt, because After uses the result.
func (c *Call) ShouldForward(t *Routes, now time.Duration) bool {
	c.forwarded = now < t.forwardUntil[c.Request.Group]
	return c.forwarded
}

// answered is After for an error that a node returned.
func (c *Call) answered(t *Routes, at Endpoint, o Outcome, now time.Duration) Step {
	r := &c.Request
	switch o.Code {
	case rpc.CodeNotLeader:
		if o.LeaderHidden {
			return c.forwardThrough(t, at, now)
		}
		if !t.redirect(r, at, o.Leader, now) {
			if o.LeaderNamed && !c.leaderUnreachable {
				c.noteLeaderUnreachable(t, t.noteUnaddressed(r.Group, now))
			}
			// Forwarding begins only once no untried endpoint can be the leader's.
			if o.LeaderNamed && c.hasTriedAll(t) {
				c.noteLeaderUnreachable(t, now)
			}
			return RetryAfterPause
		}
		if slices.Contains(c.excluded, t.target(r, now, nil)) {
			c.exclude(at) // it would only redirect the read to a node with damage
		}
		if c.redirects++; c.redirects <= maxRedirects {
			return FollowLeader
		}
		return RetryAfterPause
	case rpc.CodeClosed, rpc.CodeUnavailable:
		t.avoid(r, at, now)
		return RetryAfterPause
	case rpc.CodeBusy, rpc.CodeTimeout, rpc.CodeConfigurationPending:
		if r.AnyReplica { // another replica may be less busy, or further ahead
			t.avoid(r, at, now)
		}
		return RetryAfterPause
	case rpc.CodeUncertain:
		t.avoid(r, at, now) // it may be a former leader that is cut off
		if r.Repeatable {
			return RetryAfterPause
		}
	case rpc.CodeCorrupt, rpc.CodeCompacted, rpc.CodeUnsupported:
		if !r.Writes {
			c.removed = c.removed || o.Code != rpc.CodeCorrupt
			c.exclude(at)
			return RetryElsewhere
		}
	}
	return Finish
}

// forwardThrough asks the node that has named a hidden leader to forward the group's requests.
func (c *Call) forwardThrough(t *Routes, at Endpoint, now time.Duration) Step {
	if c.forwarded { // Only the leader serves this request, or the node has no replica.
		t.avoid(&c.Request, at, now)
		return RetryAfterPause
	}
	c.forwarded = true // Streams never call ShouldForward, and must move on too.
	t.startForwarding(c.Request.Group, now)
	t.setLeader(c.Request.Group, at)
	return FollowLeader
}

// hasTriedAll reports whether an attempt has failed at each endpoint that is present.
func (c *Call) hasTriedAll(t *Routes) bool {
	untried := t.next(0, c.failed)
	return untried == NoEndpoint || t.Standing(untried) != Present
}

func (c *Call) exclude(at Endpoint) {
	if !slices.Contains(c.excluded, at) {
		c.excluded = append(c.excluded, at)
	}
}

// Uncertain reports whether an attempt may have executed the write, or may still execute it. If so, the
// caller must not report that nothing was done, however the last attempt failed.
func (c *Call) Uncertain() bool { return c.uncertain }

// Limits bound the pauses between attempts.
type Limits struct{ MinPause, MaxPause time.Duration }

// Source is a source of random numbers.
type Source interface {
	// Int64N returns a number in [0, n).
	Int64N(n int64) int64
}

// Pause returns the backoff before an attempt after RetryAfterPause. The limit doubles each time. The
// pause is a random time between half of the limit and all of it, so that clients that failed
// together don't retry together.
func (c *Call) Pause(l Limits, random Source) time.Duration {
	c.pause = clock.Backoff{First: l.MinPause, Max: l.MaxPause}.After(c.pause)
	pause := c.pause/2 + time.Duration(random.Int64N(int64(c.pause/2+1)))
	if c.untilForwarding > 0 {
		return min(pause, c.untilForwarding)
	}
	return pause
}

// NoteAlive records that the node serving a streaming request is alive, which resets the backoff. moved
// is true if it sent new data, so that the stream is past any damaged entry.
func (c *Call) NoteAlive(moved bool) {
	c.pause = 0
	if moved {
		c.excluded, c.removed = nil, false
	}
}
