package node

import (
	"context"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/raft"
)

const (
	// minAwaitMembers is how long AwaitMembers waits with a short election timeout, as nodes may just have started.
	minAwaitMembers = 5 * time.Second
	// maxAwaitPause bounds the time between two of its checks.
	maxAwaitPause = 100 * time.Millisecond
)

// AwaitMembers blocks until a new message has arrived from every other member of the group and of the cluster. On the
// leader, the group's members must also have all entries that were committed before the call. AwaitMembers
// gives up after 5 s or an election timeout, whichever is longer, or when half of ctx's time has passed. It then
// returns the members that it still waits for, sorted.
//
// AwaitMembers is exported for LedgerKV's own packages. Applications don't need it.
func (g *Group) AwaitMembers(ctx context.Context) (missing []NodeID) {
	n := g.r.node
	timeout := max(minAwaitMembers, n.opts.ElectionTimeout) // A healthy peer can be silent for two heartbeats.
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/2) // The caller needs time to learn the result.
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	began := n.ticks.Load()
	committed := g.Committed()
	for _, m := range g.Members().Configuration.Members {
		missing = append(missing, m.ID)
	}
	for _, m := range n.Cluster().Nodes {
		missing = append(missing, m.ID)
	}
	slices.Sort(missing)
	missing = slices.DeleteFunc(slices.Compact(missing), func(id NodeID) bool { return id == n.ID() })
	for len(missing) > 0 && clock.Sleep(ctx, min(n.opts.HeartbeatInterval, maxAwaitPause)) == nil {
		status, err := g.Status(ctx)
		if err != nil {
			break
		}
		missing = slices.DeleteFunc(missing, func(id NodeID) bool {
			lags := func(p raft.PeerStatus) bool { return p.ID == id && p.Match < committed }
			if slices.ContainsFunc(status.Peers, lags) || n.reportedApart(status.Role.Leader, id) {
				return false
			}
			return n.heardSince(id, began)
		})
	}
	return missing
}

// heardSince reports whether a peer is connected, and has sent something after a tick. A peer that was cut off a
// moment ago still counts as alive, so only a new message proves anything.
func (n *Node) heardSince(id NodeID, tick uint64) bool {
	x := n.peers.find(id)
	return x != nil && x.lastContact.Load() > tick && n.announcedFormat(id) > 0
}

// reportedApart reports whether one of two peers says that it misses the other.
func (n *Node) reportedApart(a, b NodeID) bool {
	says := func(who, missed NodeID) bool {
		x := n.peers.find(who)
		return x != nil && slices.Contains(n.reachOf(x).misses, missed)
	}
	return says(a, b) || says(b, a)
}
