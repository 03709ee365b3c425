package handover

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// handOverTimeout limits Leadership.
const handOverTimeout = 2 * time.Second

// Leadership tries to transfer each group that the node leads to another voter, and logs the outcome.
func Leadership(ctx context.Context, n *instance.Node, log *slog.Logger) {
	ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
	defer cancel()
	var transfers sync.WaitGroup
	cluster := sync.OnceValue(n.Cluster)
	for _, g := range n.Groups() {
		transfers.Go(func() { handOverGroup(ctx, n, g, cluster, log) })
	}
	transfers.Wait()
}

// handOverGroup tries the other voters in turn until one takes over. Each gets a share of the time,
// and the three round trips that a transfer takes, because the next attempt cancels it.
func handOverGroup(
	ctx context.Context, n *instance.Node, g *replica.Group, cluster func() node.Cluster, log *slog.Logger,
) {
	status, err := g.Status(ctx)
	if err != nil {
		return // it has stopped
	}
	log = log.With("group", g.Name())
	targets := successors(status, n.Peers())
	var errs []error
	for _, to := range targets {
		share := handOverTimeout / time.Duration(len(targets))
		attempt, cancel := context.WithTimeout(ctx, share+3*LongestRoundTrip(n))
		err := g.Transfer(attempt, to)
		cancel()
		if now := g.Role().Leader; err == nil || (now != "" && now != n.ID()) {
			log.Info("leadership was handed over", "to", now)
			return
		}
		errs = append(errs, err)
	}
	if len(errs) > 0 && majorityStays(status.Members.Configuration.Voters(), cluster().Nodes) {
		log.Warn("leadership was not handed over; the others will elect a leader", "err", errors.Join(errs...))
	}
}

// majorityStays reports whether a group goes on once the leaving nodes have stopped, and so needs a leader.
func majorityStays(voters []node.NodeID, nodes []node.ClusterNode) bool {
	staying := len(voters)
	for _, x := range nodes {
		if x.Leaving && slices.Contains(voters, x.ID) {
			staying--
		}
	}
	return staying > len(voters)/2
}

// LongestRoundTrip returns the round trip to a node's most distant peer, or 0 if none is known.
func LongestRoundTrip(n *instance.Node) (longest time.Duration) {
	for _, p := range n.Peers() {
		longest = max(longest, p.RoundTrip)
	}
	return longest
}

// successors returns the connected voters of a group that this node leads, in the order of replica.CompareSuccessors.
// It includes voters that have acknowledged nothing, as this node may have only just become the leader. It is empty
// when this node doesn't lead.
func successors(s replica.Status, links []node.PeerState) []node.NodeID {
	peers := slices.Clone(s.Peers) // only a leader has them
	slices.SortStableFunc(peers, func(a, b raft.PeerStatus) int {
		return cmp.Or(replica.CompareSuccessors(a, b), cmp.Compare(b.Heard, a.Heard))
	})
	var voters []node.NodeID
	for _, peer := range peers {
		connected := slices.ContainsFunc(links, func(l node.PeerState) bool { return l.ID == peer.ID && l.Connected })
		if connected && s.Members.Configuration.IsVoter(peer.ID) {
			voters = append(voters, peer.ID)
		}
	}
	return voters
}
