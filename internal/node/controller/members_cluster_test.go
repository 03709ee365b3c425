package controller_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/admission"
	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

func byInvitation(o *config.Options) {
	o.Seeds = nil
	o.Join = true
}

func changeGroup(c *clustertest.Seeded, name string, changes ...raft.MemberChange) {
	c.T.Helper()
	_, err := c.Leader(name).ChangeMembers(clustertest.Context(c.T), changes, nil)
	require.NoError(c.T, err)
}

func requireGroupVoters(c *clustertest.Seeded, group string, want ...raft.NodeID) {
	c.T.Helper()
	require.Equal(c.T, want, c.Leader(group).Members().Configuration.Voters())
}

func declareLog(c *clustertest.Seeded) {
	c.Groups = append(c.Groups, clustertest.LogGroup())
	for _, n := range c.Nodes {
		_, err := n.OpenGroup(clustertest.LogGroup())
		require.NoError(c.T, err)
	}
	c.Propose("log", "first")
}

func TestALearnerWithSeedsVotesOnlyInPlaceOfTheNodeThatItReplaces(t *testing.T) {
	for replace, third := range map[raft.NodeID]raft.NodeID{"": "n3", "n3": "n4"} {
		clustertest.WithThree(t, clustertest.BySeeds, func(t *testing.T, c *clustertest.Seeded) {
			c.Edit = byInvitation
			c.Run("n4")
			changeGroup(c, "kv", raft.MemberChange{Kind: raft.AddLearner, ID: "n4", Address: "memory:n4"})
			c.Stop("n4")
			c.Stop("n3")
			c.Edit = func(o *config.Options) { o.Replace = replace }
			c.Run("n4")
			c.WaitJoined()
			requireGroupVoters(c, "kv", "n1", "n2", third)
		})
	}
}

func TestAWipedNodeReturnsToItsOwnGroupsWithoutRejoin(t *testing.T) {
	clustertest.WithThree(t, clustertest.ByPeers, func(t *testing.T, c *clustertest.Seeded) {
		declareLog(c)
		changeGroup(c, "log", clustertest.Remove("n3"))
		c.Wipe("n3")
		c.Run("n3")
		time.Sleep(time.Second)
		c.WaitJoined()
		requireGroupVoters(c, "kv", "n1", "n2", c.Nodes["n3"].ID())
		requireGroupVoters(c, "log", "n1", "n2")
	})
}

func TestTheCatalogFollowsAGroupToAllNewNodes(t *testing.T) {
	clustertest.WithThree(t, clustertest.BySeeds, func(t *testing.T, c *clustertest.Seeded) {
		c.Edit = byInvitation
		c.Run("n4")
		add := raft.MemberChange{Kind: raft.AddVoter, ID: "n4", Address: "memory:n4"}
		changeGroup(c, "kv", add, clustertest.Remove("n1"), clustertest.Remove("n2"), clustertest.Remove("n3"))
		c.Wipe("n1", "n2", "n3")
		_, err := c.Nodes["n4"].CreateGroup(clustertest.Context(t), model.NewGroup{Name: "jobs", SegmentSize: 1 << 16})
		require.NoError(t, err)
	})
}

func TestNodesJoinAfterAnOlderReleaseHasReplacedTheCatalogsVoters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.NewSeeded(t)
		c.Groups = []config.GroupOptions{clustertest.StoreGroup()}
		c.Edit = clustertest.ByPeers
		start := func() {
			c.Run("n1", "n2", "n3")
			time.Sleep(4 * time.Second)
		}
		moveFiles := func(from, to string) {
			for _, name := range clustertest.CatalogFiles {
				require.NoError(t, c.Disks["n1"].Rename(from+name, to+name))
			}
		}
		start()
		c.Close()
		moveFiles("data/", "ignored-") // A release without a catalog leaves them as they are.
		c.RemoveCatalogs()
		start()
		for _, name := range []raft.NodeID{"n2", "n3"} {
			c.Wipe(name)
			c.Run(name)
			time.Sleep(time.Second)
			c.WaitJoined()
		}
		c.RemoveCatalogs()
		moveFiles("ignored-", "data/")
		start()
		c.Run("n4")
		c.WaitJoined()
		require.ErrorContains(t, c.Nodes["n1"].Cluster().Unavailable, "remove CLUSTER and catalog")

		c.RemoveCatalogs()
		c.Run("n1", "n2", "n3", "n4")
		declareLog(c)
	})
}

func TestAnUndeletableDirectoryHoldsUpNoOtherGroup(t *testing.T) {
	clustertest.WithThree(t, clustertest.BySeeds, func(t *testing.T, c *clustertest.Seeded) {
		declareLog(c)
		c.Disks["n1"].Inject(disk.Fault{Ops: []disk.OpKind{disk.OpRemove}, Path: "0000000000000002"})
		n := c.Nodes["n1"]
		require.NoError(t, n.DropGroup(clustertest.Context(t), "log"))
		time.Sleep(8 * time.Second)
		require.NoError(t, n.DropGroup(clustertest.Context(t), "kv"))
	})
}

func TestARefusedDeclarationDoesNotKeepItsName(t *testing.T) {
	clustertest.WithThree(t, clustertest.BySeeds, func(t *testing.T, c *clustertest.Seeded) {
		n := c.Nodes["n1"]
		require.NoError(t, n.DropGroup(clustertest.Context(t), "kv"))
		time.Sleep(time.Second)
		_, err := n.OpenGroup(config.GroupOptions{ID: 1, Name: "log", SegmentSize: 1 << 16})
		require.ErrorContains(t, err, "choose another")

		_, err = n.CreateGroup(clustertest.Context(t),
			model.NewGroup{Name: "log", SegmentSize: 1 << 16, Nodes: []raft.NodeID{"n2"}})
		require.NoError(t, err)
		_, err = n.OpenGroup(clustertest.LogGroup())
		require.NoError(t, err)
		c.Stop("n1")
		c.Groups = nil
		c.Run("n1")
		time.Sleep(12 * time.Second)
		id, err := admission.ReadIdentity(c.Disks["n1"], "data")
		require.NoError(t, err)
		require.Empty(t, id.Groups)
	})
}
