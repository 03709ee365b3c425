package node_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

func TestABrokerHandsOverAndDrainsBeforeItCloses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := newCluster(t, 3, logGroup()), clustertest.Context(t)
		nodes := map[node.NodeID]*node.Node{}
		for _, p := range c.Peers {
			opts := c.options(p.ID)
			opts.Client = string(p.ID) + ":9000"
			nodes[p.ID] = c.startWith(opts)
		}
		c.Propose("log", "first")
		n := nodes[c.Leader("log").Role().Leader]
		g := n.Group("log")

		require.NoError(t, n.Leave(ctx), "without Voters there is no vote to move")
		n.DeclineLeadership(true)
		role := g.Role()
		for role.Leader == n.ID() || role.Leader == raft.None {
			var err error
			role, err = g.AwaitRole(ctx, role.Seq)
			require.NoError(t, err)
		}
		require.Equal(t, string(role.Leader)+":9000", n.ClientOf(role.Leader))

		require.NoError(t, n.Drain(ctx))
		_, err := g.Append(ctx, node.AppendOptions{Forward: true}, []byte("late"))
		require.ErrorIs(t, err, node.ErrClosed)
		require.NotErrorIs(t, err, node.ErrUncertain)
	})
}
