package node_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

func TestANodeJoinsAndIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := newCluster(t, 2, logGroup()), clustertest.Context(t)
		opts := c.options("n1")
		opts.Peers = c.Peers[:1]
		opts.AllowJoin = true
		n1 := c.startWith(opts)
		c.Propose("log", "first")
		require.True(t, n1.Admitted())

		opts = c.options("n2")
		opts.Peers = nil
		opts.Seeds = []string{n1.Addr()}
		n2 := c.startWith(opts)
		require.Error(t, n2.Joining())
		n2.StartJoin()
		require.NoError(t, n2.WaitJoined(ctx))
		require.Equal(t, []string{n1.Cluster().ID}, n2.Lineage())
		require.Len(t, n1.Peers(), 1)
		require.Equal(t, n2.ID(), n1.Peers()[0].ID)

		g := n1.Group("log")
		_, err := g.ChangeMembers(ctx, []raft.MemberChange{clustertest.Demote("n2")}, nil)
		require.NoError(t, err)
		require.Equal(t, []node.NodeID{"n2"}, g.Members().Configuration.Learners())
		require.NoError(t, n1.ChangeMembers(ctx, []raft.MemberChange{clustertest.Remove("n2")}))
		require.Len(t, g.Members().Configuration.Members, 1)
	})
}

func TestAGroupIsCreatedAndDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := cluster{clustertest.NewSeeded(t, "n1", "n2", "n3").Cluster}, clustertest.Context(t)
		n := c.node("n1")
		require.NoError(t, n.WaitJoined(ctx))
		changed := n.ClusterChanged()
		spec := node.NewGroup{Name: "jobs", SegmentSize: 1 << 16}
		created, err := n.CreateGroup(ctx, spec)
		require.NoError(t, err)
		<-changed
		_, err = n.CreateGroup(ctx, spec)
		require.ErrorIs(t, err, node.ErrGroupExists)
		seen, err := c.node("n2").ReadCluster(ctx)
		require.NoError(t, err)
		require.Len(t, seen.Groups, 2)
		require.Equal(t, created.HeldGroup, seen.Groups[1].HeldGroup)

		require.NoError(t, n.DropGroup(ctx, "jobs"))
		require.Nil(t, n.Group("jobs"))
		require.ErrorIs(t, n.DropGroup(ctx, "jobs"), node.ErrNoGroup)
	})
}
