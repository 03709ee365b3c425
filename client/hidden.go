package client

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc/retry"
)

// This file handles nodes that run, but that a tunnel, a load balancer or a firewall hides from the client.

// failureLasts is how long a failed attempt to connect counts. While a client forwards, it tries more often than that.
const failureLasts = 20 * time.Second

// isHidden reports whether connecting has failed for longer than an election usually takes. It locks Client.mu.
func (e *endpoint) isHidden() bool {
	tunneled := e.isUnproven() && e.client.isBehindOneAddress()
	e.mu.Lock()
	defer e.mu.Unlock()
	if !tunneled && time.Since(e.lastDial) > failureLasts {
		return false // The node may only have been restarting.
	}
	wait := retry.ForwardAfter
	if e.node != "" { // The address has worked before, so a crash is more likely.
		wait = max(wait, 2*e.client.opts.DialTimeout)
	}
	return !e.unreachedSince.IsZero() && time.Since(e.unreachedSince) >= wait
}

// namesHiddenLeader reports whether an error is a redirect to a hidden endpoint.
func (c *Client) namesHiddenLeader(err error) bool {
	answer, ok := errors.AsType[*rpc.Error](err)
	if !ok || answer.Code != rpc.CodeNotLeader {
		return false
	}
	at := c.leaderOf(answer)
	return at != retry.NoEndpoint && c.known()[at].isHidden()
}

// confirmLeader makes an empty linearizable read at a follower, before forwarding begins. The leader may be dead
// rather than hidden, and a write that is forwarded to a dead leader has an unknown outcome.
func (c *Client) confirmLeader(ctx context.Context, conn *rpc.Conn, r request) error {
	read := newRequest(r.Group, rpc.VerbTxn, &rpc.TxnArgs{}, &rpc.Empty{})
	switch r.verb {
	case rpc.VerbAppend, rpc.VerbAppendBatch, rpc.VerbTrim, rpc.VerbLogGet:
		read = newRequest(r.Group, rpc.VerbLogGet, &rpc.LogGetArgs{Index: math.MaxUint64}, &rpc.Empty{})
	}
	err := conn.Await(ctx, rpc.Timeouts{Total: c.opts.AttemptTimeout}, true, r.Group, read.verb, read.args, read.result)
	if transient(err) {
		return &rpc.CallError{Err: err} // The caller's own request was not executed.
	}
	return nil
}

// isUnproven reports whether the address is a discovered one at which no node has ever answered.
func (e *endpoint) isUnproven() bool { return int(e.number) >= e.client.configured && e.isNode("") }

// isBehindOneAddress reports whether nodes have answered at exactly one address.
func (c *Client) isBehindOneAddress() bool {
	return len(slices.DeleteFunc(c.known(), func(e *endpoint) bool { return e.isNode("") })) == 1
}

// unprovenWait is how long a client behind one address waits for a connection to another. The default leaves time
// for TCP to resend a lost first packet after a second, and a slow link gets more.
func (c *Client) unprovenWait() time.Duration {
	return c.opts.DialTimeout/5*3 + time.Duration(c.lastHandshake.Load())
}

// probeUnproven dials all unproven endpoints at once, so that a call does not wait for each in turn. If the client
// has a connection, calls skip them until they answer.
func (c *Client) probeUnproven() {
	known := c.known()
	connected := slices.ContainsFunc(known, func(e *endpoint) bool { return e.usable() != nil })
	for _, e := range known {
		if !e.isUnproven() || c.standing(e) != retry.Present {
			continue
		}
		if connected {
			c.setStanding(e, retry.Unreachable)
		}
		e.probe()
	}
}
