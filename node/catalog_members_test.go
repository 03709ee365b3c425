package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/node"
)

// withThree runs a test on three nodes that have founded a cluster with the given settings.
func withThree(t *testing.T, edit func(*node.Options), test func(*testing.T, *seeded)) {
	synctest.Test(t, func(t *testing.T) {
		c := newSeeded(t)
		c.edit = edit
		c.run("n1", "n2", "n3")
		c.leader("kv")
		c.waitJoined()
		test(t, c)
	})
}

func bySeeds(*node.Options) {}

func byPeers(o *node.Options) {
	if o.ID <= "n3" {
		o.Seeds = nil
		o.Peers = []node.Peer{{ID: "n1", Address: "memory:n1"}, {ID: "n2", Address: "memory:n2"},
			{ID: "n3", Address: "memory:n3"}}
	}
}

func byInvitation(o *node.Options) {
	o.Seeds = nil
	o.Join = true
}

func (c *seeded) changeGroup(name string, changes ...node.MemberChange) {
	c.t.Helper()
	_, err := c.leader(name).ChangeMembers(testContext(c.t), changes, nil)
	require.NoError(c.t, err)
}

func (c *seeded) requireVoters(group string, want ...node.NodeID) {
	c.t.Helper()
	require.Equal(c.t, want, c.leader(group).Members().Configuration.Voters())
}

func (c *seeded) declareLog() {
	c.groups = append(c.groups, logGroup())
	for _, n := range c.nodes {
		_, err := n.OpenGroup(logGroup())
		require.NoError(c.t, err)
	}
	c.propose("log", "first")
}

func TestALearnerWithSeedsVotesOnlyInPlaceOfTheNodeThatItReplaces(t *testing.T) {
	for replace, third := range map[node.NodeID]node.NodeID{"": "n3", "n3": "n4"} {
		withThree(t, bySeeds, func(t *testing.T, c *seeded) {
			c.edit = byInvitation
			c.run("n4")
			c.changeGroup("kv", node.MemberChange{Kind: node.AddLearner, ID: "n4", Address: "memory:n4"})
			c.stop("n4")
			c.stop("n3")
			c.edit = func(o *node.Options) { o.Replace = replace }
			c.run("n4")
			c.waitJoined()
			c.requireVoters("kv", "n1", "n2", third)
		})
	}
}

func TestAWipedNodeReturnsToItsOwnGroupsWithoutRejoin(t *testing.T) {
	withThree(t, byPeers, func(t *testing.T, c *seeded) {
		c.declareLog()
		c.changeGroup("log", remove("n3"))
		c.wipe("n3")
		c.run("n3")
		time.Sleep(time.Second)
		c.waitJoined()
		c.requireVoters("kv", "n1", "n2", c.nodes["n3"].ID())
		c.requireVoters("log", "n1", "n2")
	})
}

func TestTheCatalogFollowsAGroupToAllNewNodes(t *testing.T) {
	withThree(t, bySeeds, func(t *testing.T, c *seeded) {
		c.edit = byInvitation
		c.run("n4")
		add := node.MemberChange{Kind: node.AddVoter, ID: "n4", Address: "memory:n4"}
		c.changeGroup("kv", add, remove("n1"), remove("n2"), remove("n3"))
		c.wipe("n1", "n2", "n3")
		_, err := c.nodes["n4"].CreateGroup(testContext(t), node.NewGroup{Name: "jobs", SegmentSize: 1 << 16})
		require.NoError(t, err)
	})
}

func TestNodesJoinAfterAnOlderReleaseHasReplacedTheCatalogsVoters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSeeded(t)
		c.groups = []node.GroupOptions{storeGroup()}
		c.edit = byPeers
		start := func() {
			c.run("n1", "n2", "n3")
			time.Sleep(4 * time.Second)
		}
		moveFiles := func(from, to string) {
			for _, name := range catalogFiles {
				require.NoError(t, c.disks["n1"].Rename(from+name, to+name))
			}
		}
		start()
		c.close()
		moveFiles("data/", "ignored-") // A release without a catalog leaves them as they are.
		c.removeCatalogs()
		start()
		for _, name := range []node.NodeID{"n2", "n3"} {
			c.wipe(name)
			c.run(name)
			time.Sleep(time.Second)
			c.waitJoined()
		}
		c.removeCatalogs()
		moveFiles("ignored-", "data/")
		start()
		c.run("n4")
		c.waitJoined()
		require.ErrorContains(t, c.nodes["n1"].Cluster().Unavailable, "remove CLUSTER and catalog")

		c.removeCatalogs()
		c.run("n1", "n2", "n3", "n4")
		c.declareLog()
	})
}

func TestAnUndeletableDirectoryHoldsUpNoOtherGroup(t *testing.T) {
	withThree(t, bySeeds, func(t *testing.T, c *seeded) {
		c.declareLog()
		c.disks["n1"].Inject(disk.Fault{Ops: []disk.OpKind{disk.OpRemove}, Path: "0000000000000002"})
		n := c.nodes["n1"]
		require.NoError(t, n.DropGroup(testContext(t), "log"))
		time.Sleep(8 * time.Second)
		require.NoError(t, n.DropGroup(testContext(t), "kv"))
	})
}

func TestARefusedDeclarationDoesNotKeepItsName(t *testing.T) {
	withThree(t, bySeeds, func(t *testing.T, c *seeded) {
		n := c.nodes["n1"]
		require.NoError(t, n.DropGroup(testContext(t), "kv"))
		time.Sleep(time.Second)
		_, err := n.OpenGroup(node.GroupOptions{ID: 1, Name: "log", SegmentSize: 1 << 16})
		require.ErrorContains(t, err, "choose another")

		_, err = n.CreateGroup(testContext(t), node.NewGroup{Name: "log", SegmentSize: 1 << 16, Nodes: []node.NodeID{"n2"}})
		require.NoError(t, err)
		_, err = n.OpenGroup(logGroup())
		require.NoError(t, err)
		c.stop("n1")
		c.groups = nil
		c.run("n1")
		time.Sleep(12 * time.Second)
		id, err := node.ReadIdentity(c.disks["n1"], "data")
		require.NoError(t, err)
		require.Empty(t, id.Groups)
	})
}
