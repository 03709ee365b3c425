package monitor

import (
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node"
)

// linkWait is for how long after it was opened a node waits for connections in both directions. It outlasts a DNS
// cache of 30 s and a dial to the old address. A lasting fault of the network must not keep the node unready.
const linkWait = 40 * time.Second

// awaitsLinks names a running voter that is connected to a starting node in only one direction, as when it still
// dials the node's old address. The two can't form a majority, so the deployer must not stop another node yet.
func awaitsLinks(m *Monitor) string {
	n := m.node.Load()
	due := m.linksDue.Load()
	if n == nil || due == nil || time.Now().After(*due) || !n.Admitted() {
		return ""
	}
	isStarting := func(r *observed) bool { return !r.late && !r.empty.Load() && !r.caughtUp.Load() }
	started := m.established() && !slices.ContainsFunc(m.replicas.all(), isStarting)
	for _, p := range n.Peers() {
		switch {
		case p.Connected && !p.Accepted && isVoter(n, p.ID):
			return fmt.Sprintf("the node is starting: %s runs, but has yet to connect to this node", p.ID)
		case p.Accepted && p.Heard && !p.Recognised && isVoter(n, p.ID):
			return fmt.Sprintf("the node is starting: %s runs, but this node has yet to connect to it", p.ID)
		}
	}
	if started { // From here on, another node's start must not take this one out of service.
		m.linksDue.CompareAndSwap(due, nil)
	}
	return ""
}

// isVoter reports whether a peer is a voter of one of a node's groups.
func isVoter(n *instance.Node, peer node.NodeID) bool {
	return slices.ContainsFunc(n.Groups(), func(g *replica.Group) bool {
		return g.Members().Configuration.IsVoter(peer)
	})
}
