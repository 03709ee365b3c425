package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// This file binds a client to one cluster. A lineage is a cluster's ID, followed by those of its ancestors.

const (
	// Before its first request, a client gives its other endpoints twice the time of its first handshake to name
	// their cluster, within these limits.
	minCompareWait = 25 * time.Millisecond
	maxCompareWait = 250 * time.Millisecond
	// electionWait is how long a cluster may have no leader before its clients move to a successor.
	electionWait = 3 * time.Second
	electionPoll = 250 * time.Millisecond
)

// foreignError refuses a node of another cluster. Calls continue at other endpoints, unless it comes with
// ErrWrongCluster.
type foreignError struct{ text string }

func (e *foreignError) Error() string { return e.text }

// clusterOf returns the ID of a node's cluster, or "" if the node has none.
func clusterOf(conn *rpc.Conn) string {
	if lineage := conn.Welcome().Lineage; len(lineage) > 0 {
		return lineage[0]
	}
	return ""
}

// boundCluster is the cluster to which a client is bound.
type boundCluster struct{ client *Client }

// Lineage returns nil until the client is bound.
func (b boundCluster) Lineage() []string {
	if own := b.client.lineage.Load(); own != nil {
		return own.Lineage
	}
	return nil
}

// replaces reports whether a node's cluster is a successor of the client's, or a later one of a common ancestor, as
// when a backup is restored for the second time.
func replaces(found, own *rpc.Welcome) bool {
	shared := func(id string) bool { return slices.Contains(own.Lineage, id) }
	if len(found.Lineage) == 0 || shared(found.Lineage[0]) {
		return false
	}
	return slices.Contains(found.Lineage, own.Lineage[0]) ||
		(found.Timeline > own.Timeline && slices.ContainsFunc(found.Lineage, shared))
}

// mayUse reports whether a node is not known to be of another cluster.
func (c *Client) mayUse(conn *rpc.Conn) bool {
	own := c.lineage.Load()
	return clusterOf(conn) == "" || (own != nil && own.Lineage[0] == clusterOf(conn))
}

// admit decides whether the client may use a new connection. It may bind the client to the node's cluster.
func (c *Client) admit(e *endpoint, conn *rpc.Conn, handshake time.Duration) error {
	if c.node != nil {
		return c.admitForNode(conn)
	}
	found := new(conn.Welcome())
	for len(found.Lineage) > 0 {
		var err error
		switch own := c.lineage.Load(); {
		case own == nil:
			err = c.bind(e, found, min(max(2*handshake, minCompareWait), maxCompareWait))
		case own.Lineage[0] == found.Lineage[0]:
			if len(found.Lineage) > len(own.Lineage) { // Options.ClusterID has no ancestors.
				c.lineage.CompareAndSwap(own, found)
			}
			return nil
		case replaces(found, own):
			err = c.moveToSuccessor(e, own, found)
		default:
			err = c.refuse(e, own, found.Lineage[0])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// bind binds the client to its first cluster, unless a configured endpoint is of an unrelated one, or
// two related clusters both have a leader.
func (c *Client) bind(e *endpoint, found *rpc.Welcome, wait time.Duration) error {
	c.binding <- struct{}{}
	defer func() { <-c.binding }()
	if c.lineage.Load() != nil {
		return nil
	}
	configured := c.known()[:c.configured]
	isOther := func(id string) bool { return id != "" && id != found.Lineage[0] }
	var mixed atomic.Bool
	conflict := c.findNode(configured, e, wait, func(_ context.Context, conn *rpc.Conn) bool {
		if isOther(clusterOf(conn)) {
			mixed.Store(true)
		}
		other := conn.Welcome().Lineage
		return len(other) > 0 && !slices.Contains(other, found.Lineage[0]) && !slices.Contains(found.Lineage, other[0])
	})
	if conflict == nil && mixed.Load() {
		ledIn := func(matches func(string) bool) *rpc.Conn {
			return c.findNode(configured, nil, wait+electionPoll, func(ctx context.Context, conn *rpc.Conn) bool {
				return matches(clusterOf(conn)) && c.findsLeader(ctx, conn)
			})
		}
		if ledIn(func(id string) bool { return id == found.Lineage[0] }) != nil {
			conflict = ledIn(isOther)
		}
	}
	if conflict != nil {
		return fmt.Errorf("%w: %s is of cluster %q, but %s is of cluster %q; list the nodes of one cluster",
			ErrWrongCluster, e.address, found.Lineage[0], conflict.Address(), clusterOf(conflict))
	}
	c.lineage.Store(found)
	return nil
}

// moveToSuccessor leaves the client's cluster, unless that still has a leader. The successor may be a mere trial.
func (c *Client) moveToSuccessor(e *endpoint, own, found *rpc.Welcome) error {
	if c.stillServes(e, own) {
		return &foreignError{fmt.Sprintf("cluster %q is to replace %q, which still serves",
			found.Lineage[0], own.Lineage[0])}
	}
	if c.lineage.CompareAndSwap(own, found) {
		for _, other := range c.known() {
			other.closeForeign()
		}
	}
	return nil
}

// stillServes reports whether the client's cluster has a leader within electionWait. If the client has used that
// cluster, it also waits for unreachable nodes, which may be restarting.
func (c *Client) stillServes(except *endpoint, own *rpc.Welcome) bool {
	for deadline := time.Now().Add(electionWait); ; {
		var others atomic.Int64
		serves := func(ctx context.Context, conn *rpc.Conn) bool {
			if clusterOf(conn) != own.Lineage[0] {
				others.Add(1)
				return false
			}
			return c.findsLeader(ctx, conn)
		}
		known := c.known()
		if c.findNode(known, except, max(electionWait, c.opts.DialTimeout), serves) != nil {
			return true
		}
		if own.Node == "" || int(others.Load()) >= len(known)-1 || !time.Now().Before(deadline) {
			return false
		}
		if clock.Sleep(c.ctx, electionPoll) != nil {
			return false
		}
	}
}

// findsLeader waits until a node knows a leader of the client's store, or else of the node's first group.
func (c *Client) findsLeader(ctx context.Context, conn *rpc.Conn) bool {
	for {
		var status rpc.NodeStatus
		err := conn.Call(ctx, "", rpc.VerbStatus, &rpc.Empty{}, &status)
		if errors.As(err, new(*rpc.CallError)) {
			return false
		}
		i := slices.IndexFunc(status.Groups, func(g model.GroupStatus) bool { return g.Name == c.opts.Group })
		if len(status.Groups) > 0 && status.Groups[max(i, 0)].Leader != "" {
			return true
		}
		if answer, ok := errors.AsType[*rpc.Error](err); ok && answer.Code == rpc.CodeDenied {
			return true // A node denies a request only after it has asked a leader.
		}
		if clock.Sleep(ctx, electionPoll) != nil {
			return false
		}
	}
}

// refuse returns the error for a node of an ancestor or an unrelated cluster. It ends the call if the endpoint is a
// configured one, and the client can't expect to find its cluster at another.
func (c *Client) refuse(e *endpoint, own *rpc.Welcome, found string) error {
	err := &foreignError{fmt.Sprintf("expected cluster %q, found %q", own.Lineage[0], found)}
	ancestor := slices.Contains(own.Lineage, found)
	if ancestor {
		err.text += ", which it has replaced"
	}
	if int(e.number) >= c.configured {
		return err
	}
	known := c.known()
	var answers atomic.Int64
	usable := c.findNode(known, e, c.opts.DialTimeout, func(_ context.Context, conn *rpc.Conn) bool {
		answers.Add(1)
		return c.mayUse(conn) || replaces(new(conn.Welcome()), own)
	})
	// An old member that comes back must not end the calls that wait for the successor to restart.
	if usable != nil || (ancestor && int(answers.Load()) < len(known)-1) {
		return err
	}
	return fmt.Errorf("%w: %s: %w", ErrWrongCluster, e.address, err)
}

// findNode connects to all endpoints but one in parallel, and returns the first connection that matches within
// the time, or nil. All connections are closed.
func (c *Client) findNode(
	endpoints []*endpoint, except *endpoint, wait time.Duration, matches func(context.Context, *rpc.Conn) bool,
) *rpc.Conn {
	ctx, cancel := context.WithTimeout(c.ctx, wait)
	defer cancel()
	var found atomic.Pointer[rpc.Conn]
	var probes sync.WaitGroup
	for _, e := range endpoints {
		if e == except {
			continue
		}
		probes.Go(func() {
			conn, err := e.handshake(ctx)
			if err != nil {
				return
			}
			defer conn.Close()
			if matches(ctx, conn) {
				found.CompareAndSwap(nil, conn)
				cancel()
			}
		})
	}
	c.loops.Go(func() { // Options.Dial may be slow to give up.
		probes.Wait()
		cancel()
	})
	<-ctx.Done()
	return found.Load()
}
