package controller_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/controller"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

func TestAPlacedGroupMovesAndIsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := clustertest.NewSeeded(t, "n1", "n2", "n3", "n4", "n5"), clustertest.Context(t)
		c.WaitJoined()
		spec := model.NewGroup{Name: "jobs", SegmentSize: 1 << 16, Nodes: []raft.NodeID{"n3", "n4", "n5"}}
		g, err := c.Nodes["n1"].CreateGroup(ctx, spec)
		require.NoError(t, err)
		require.Equal(t, spec.Nodes, g.Members.Voters())
		_, err = c.Nodes["n2"].CreateGroup(ctx, spec)
		require.ErrorIs(t, err, controller.ErrGroupExists)
		index := c.AppendTo("n3", "jobs", "kept")

		require.NoError(t, c.Nodes["n2"].ChangeMembers(ctx, []raft.MemberChange{clustertest.Remove("n5")}))
		c.Stop("n5")
		require.Equal(t, []raft.NodeID{"n1", "n3", "n4"}, c.Holders("jobs"))
		c.RequireEntry("jobs", index, "kept")

		// The group leaves n4, and then comes back to it.
		_, err = c.Nodes["n3"].Group("jobs").ChangeMembers(ctx, []raft.MemberChange{clustertest.Remove("n4")}, nil)
		require.NoError(t, err)
		time.Sleep(3 * time.Second)
		require.Equal(t, []raft.NodeID{"n1", "n3"}, c.Holders("jobs"))
		back := raft.MemberChange{Kind: raft.AddLearner, ID: "n4", Address: "memory:n4", Promote: true}
		_, err = c.Nodes["n3"].Group("jobs").ChangeMembers(ctx, []raft.MemberChange{back}, nil)
		require.NoError(t, err)
		time.Sleep(10 * time.Second)
		require.Len(t, c.Nodes["n4"].Group("jobs").Members().Configuration.Voters(), 3)
		c.RequireEntry("jobs", index, "kept")

		old := c.Nodes["n3"].Group("jobs")
		c.Stop("n4")
		require.NoError(t, c.Nodes["n2"].DropGroup(ctx, "jobs"))
		require.ErrorIs(t, old.Role().Err, config.ErrGroupDropped)
		require.ErrorIs(t, c.Nodes["n2"].DropGroup(ctx, "jobs"), controller.ErrNoGroup)
		spec.Nodes = nil
		again := createAgain(c, "n1", spec)
		require.Greater(t, again.ID, g.ID)
		c.Run("n4")
		time.Sleep(10 * time.Second)
		c.RequireEntry("jobs", c.AppendTo("n4", "jobs", "new"), "new")
		for name := range c.Nodes {
			dirs, err := c.Disks[name].List("data/groups")
			require.NoError(t, err)
			require.Len(t, dirs, 2, name)
		}
	})
}

func TestAnUpgradedClusterGainsItsIDAndCatalog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.NewSeeded(t)
		c.Edit = func(o *config.Options) {
			o.Peers = []model.Peer{{ID: "n1", Address: "memory:n1"}}
		}
		c.Run("n1", "n2", "n3")
		c.WaitJoined()
		c.Wipe("n3")
		c.Run("n3")
		c.WaitJoined()
		c.RemoveCatalogs()
		c.Groups = []config.GroupOptions{clustertest.StoreGroup(), clustertest.LogGroup()}
		for _, name := range []raft.NodeID{"n1", "n2", "n3"} {
			c.Run(name)
			time.Sleep(3 * time.Second)
		}
		for _, n := range c.Nodes {
			cluster, err := n.ReadCluster(clustertest.Context(t))
			require.NoError(t, err)
			require.Equal(t, []string{cluster.ID}, c.Nodes["n1"].Lineage())
			require.Len(t, cluster.Nodes, 3)
		}
		require.Len(t, c.Leader("log").Members().Configuration.Voters(), 3, "a group that came with the upgrade")
	})
}

func TestNoNodeWithNewVotersIsReadyWhileAMemberIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.StoreGroup())
		c.StartAll()
		c.Propose("kv", "first")
		startUpgraded := func(id raft.NodeID) {
			opts := c.Options(id)
			opts.Voters = 3
			c.StartWith(opts)
			c.Nodes[id].StartJoin()
		}
		c.RemoveCatalogs()
		startUpgraded("n1")
		startUpgraded("n3")
		for range 300 { // A deployer acts on the first probe that succeeds.
			require.Error(t, c.Nodes["n3"].Joining())
			time.Sleep(10 * time.Millisecond)
		}
		startUpgraded("n2")
		time.Sleep(5 * time.Second)
		require.NoError(t, c.Nodes["n3"].Joining())
	})
}
