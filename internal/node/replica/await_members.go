package replica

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
func (g *Group) AwaitMembers(ctx context.Context) (missing []raft.NodeID) {
	n := g.r.Node
	timeout := max(minAwaitMembers, n.Opts.ElectionTimeout) // A healthy peer can be silent for two heartbeats.
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/2) // The caller needs time to learn the result.
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	began := n.CurrentTick()
	committed := g.Committed()
	for _, m := range g.Members().Configuration.Members {
		missing = append(missing, m.ID)
	}
	missing = append(missing, n.authority.Nodes()...)
	slices.Sort(missing)
	missing = slices.DeleteFunc(slices.Compact(missing), func(id raft.NodeID) bool { return id == n.ID() })
	for len(missing) > 0 && clock.Sleep(ctx, min(n.Opts.HeartbeatInterval, maxAwaitPause)) == nil {
		status, err := g.Status(ctx)
		if err != nil {
			break
		}
		missing = slices.DeleteFunc(missing, func(id raft.NodeID) bool {
			lags := func(p raft.PeerStatus) bool { return p.ID == id && p.Match < committed }
			if slices.ContainsFunc(status.Peers, lags) || n.Links.ReportedApart(status.Role.Leader, id) {
				return false
			}
			return n.Links.HeardSince(id, began)
		})
	}
	return missing
}
