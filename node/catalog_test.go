package node_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/node"
)

// seeded is a cluster whose nodes all have the same settings, and open the groups that are placed on them.
type seeded struct {
	*testCluster
	edit func(*node.Options)
}

func newSeeded(t *testing.T, names ...node.NodeID) *seeded {
	c := &seeded{newTestCluster(t, 0, storeGroup()), func(*node.Options) {}}
	c.run(names...)
	return c
}

func (c *seeded) run(names ...node.NodeID) {
	for _, name := range names {
		if c.disks[name] == nil {
			c.disks[name] = disk.New(uint64(len(c.disks)))
		}
		opts := c.options(name)
		opts.Seeds = []string{"memory:n1", "memory:n2", "memory:n3"}
		opts.AllowJoin = true
		opts.KeepDropped = 5 * time.Second
		c.edit(&opts)
		n := c.startWith(opts)
		n.StartJoin()
		go openPlacedGroups(c.t.Context(), n)
	}
}

func openPlacedGroups(ctx context.Context, n *node.Node) {
	for {
		changed := n.ClusterChanged()
		for _, g := range n.Cluster().Groups {
			if g.Local && g.Placement != nil && n.Group(g.Name) == nil {
				// The group may have been dropped meanwhile. Any other failure shows as a missing replica.
				_, _ = n.OpenGroup(node.GroupOptions{ID: g.ID, Name: g.Name, SegmentSize: g.SegmentSize})
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

func (c *seeded) waitJoined() {
	c.t.Helper()
	for _, n := range c.nodes {
		require.NoError(c.t, n.WaitJoined(testContext(c.t)))
	}
	time.Sleep(time.Second)
}

func (c *seeded) wipe(names ...node.NodeID) {
	for _, name := range names {
		c.stop(name)
		delete(c.disks, name)
	}
}

// holders returns the nodes that have a group open.
func (c *seeded) holders(group string) (names []node.NodeID) {
	for name, n := range c.nodes {
		if n.Group(group) != nil {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

func (c *seeded) appendTo(at node.NodeID, group, body string) node.Index {
	c.t.Helper()
	out, err := c.nodes[at].Group(group).Append(testContext(c.t), node.AppendOptions{Forward: true}, []byte(body))
	require.NoError(c.t, err)
	return out.Index
}

func (c *seeded) requireEntry(group string, index node.Index, body string) {
	c.t.Helper()
	for _, name := range c.holders(group) {
		g := c.nodes[name].Group(group)
		require.NoError(c.t, g.WaitApplied(testContext(c.t), index))
		record, err := g.Record(index)
		require.NoError(c.t, err)
		require.Equal(c.t, body, string(record.Body))
	}
}

func TestTheSameSeedsFoundRejoinAndGrow(t *testing.T) {
	for _, rejoin := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := newSeeded(t)
			c.edit = func(o *node.Options) { o.Rejoin = rejoin }
			c.run("n1", "n2", "n4")
			time.Sleep(5 * time.Second)
			require.Nil(t, c.nodes["n1"].Lineage())
			require.ErrorContains(t, c.nodes["n1"].Cluster().Waiting, "memory:n3")

			c.run("n3")
			c.waitJoined()
			id, index := c.nodes["n1"].Lineage(), c.propose("kv", "first").Index
			require.EqualValues(t, node.HighestFormat, c.leader("kv").Format())
			for _, name := range []node.NodeID{"n1", "n4", "n1", "n2", "n3"} {
				c.wipe(name)
				c.run(name)
				c.waitJoined()
				require.Equal(t, id, c.nodes[name].Lineage())
			}
			c.requireEntry("kv", index, "first")
			require.Len(t, c.leader("kv").Members().Configuration.Members, 4)
			require.Equal(t, c.leader("kv").Members().Configuration.Voters(), c.nodes["n1"].Cluster().Catalog.Voters())
		})
	}
}

func TestAnExpectedIDForbidsFounding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSeeded(t, "n1", "n2", "n3")
		c.waitJoined()
		id := c.nodes["n1"].Cluster().ID
		c.edit = func(o *node.Options) { o.ClusterID = id }
		c.wipe("n1")
		c.run("n1")
		c.waitJoined()

		c.stop("n2")
		opts := c.options("n2")
		opts.ClusterID = strings.Repeat("1", 32)
		_, err := node.Open(opts)
		require.ErrorIs(t, err, node.ErrOtherCluster)

		delete(c.disks, "n2")
		c.wipe("n1", "n3")
		c.run("n1", "n2", "n3")
		time.Sleep(10 * time.Second)
		require.ErrorContains(t, c.nodes["n1"].Joining(), "expects cluster "+id)
		require.Nil(t, c.nodes["n1"].Lineage())
	})
}

func TestAPlacedGroupMovesAndIsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := newSeeded(t, "n1", "n2", "n3", "n4", "n5"), testContext(t)
		c.waitJoined()
		spec := node.NewGroup{Name: "jobs", SegmentSize: 1 << 16, Nodes: []node.NodeID{"n3", "n4", "n5"}}
		g, err := c.nodes["n1"].CreateGroup(ctx, spec)
		require.NoError(t, err)
		require.Equal(t, spec.Nodes, g.Members.Voters())
		_, err = c.nodes["n2"].CreateGroup(ctx, spec)
		require.ErrorIs(t, err, node.ErrGroupExists)
		index := c.appendTo("n3", "jobs", "kept")

		require.NoError(t, c.nodes["n2"].ChangeMembers(ctx, []node.MemberChange{remove("n5")}))
		c.stop("n5")
		require.Equal(t, []node.NodeID{"n1", "n3", "n4"}, c.holders("jobs"))
		c.requireEntry("jobs", index, "kept")

		// The group leaves n4, and then comes back to it.
		_, err = c.nodes["n3"].Group("jobs").ChangeMembers(ctx, []node.MemberChange{remove("n4")}, nil)
		require.NoError(t, err)
		time.Sleep(3 * time.Second)
		require.Equal(t, []node.NodeID{"n1", "n3"}, c.holders("jobs"))
		back := node.MemberChange{Kind: node.AddLearner, ID: "n4", Address: "memory:n4", Promote: true}
		_, err = c.nodes["n3"].Group("jobs").ChangeMembers(ctx, []node.MemberChange{back}, nil)
		require.NoError(t, err)
		time.Sleep(10 * time.Second)
		require.Len(t, c.nodes["n4"].Group("jobs").Members().Configuration.Voters(), 3)
		c.requireEntry("jobs", index, "kept")

		old := c.nodes["n3"].Group("jobs")
		c.stop("n4")
		require.NoError(t, c.nodes["n2"].DropGroup(ctx, "jobs"))
		require.ErrorIs(t, old.Role().Err, node.ErrGroupDropped)
		require.ErrorIs(t, c.nodes["n2"].DropGroup(ctx, "jobs"), node.ErrNoGroup)
		spec.Nodes = nil
		again := c.createAgain("n1", spec)
		require.Greater(t, again.ID, g.ID)
		c.run("n4")
		time.Sleep(10 * time.Second)
		c.requireEntry("jobs", c.appendTo("n4", "jobs", "new"), "new")
		for name := range c.nodes {
			dirs, err := c.disks[name].List("data/groups")
			require.NoError(t, err)
			require.Len(t, dirs, 2, name)
		}
	})
}

func TestALoneFounderStopsWhenItsClusterCalls(t *testing.T) {
	for _, reset := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := newSeeded(t)
			c.edit = func(o *node.Options) {
				if o.ID == "n1" {
					o.Seeds = nil
					o.Peers = []node.Peer{{ID: "n1", Address: "memory:n1"}}
				}
			}
			c.run("n1")
			c.propose("kv", "alone")
			c.stop("n1")
			old := c.disks["n1"].Clone()
			c.run("n1", "n2", "n3")
			c.waitJoined()
			c.wipe("n1")
			if reset {
				c.disks["n1"] = old
			}
			c.run("n1")
			time.Sleep(3 * time.Second)
			require.ErrorIs(t, c.nodes["n1"].Group("kv").Role().Err, node.ErrOtherCluster)
			c.stop("n1")
			_, err := node.Open(c.options("n1"))
			require.ErrorIs(t, err, node.ErrOtherCluster)

			require.NoError(t, node.Reinstate(c.disks["n1"], "data"))
			c.run("n1")
			time.Sleep(3 * time.Second)
			require.True(t, c.nodes["n1"].Group("kv").Role().Ready)
			if !reset {
				require.Len(t, c.nodes["n2"].Cluster().Conflicts, 1)
			}
		})
	}
}

// catalogFiles are what a directory from before release 0.4 lacks.
var catalogFiles = []string{"CLUSTER", "catalog"}

// removeCatalogs stops all nodes, and leaves their disks as a release without a catalog would have.
func (c *testCluster) removeCatalogs() {
	c.close()
	for _, d := range c.disks {
		for _, name := range catalogFiles {
			require.NoError(c.t, d.RemoveAll("data/"+name))
		}
	}
}

func TestAnUpgradedClusterGainsItsIDAndCatalog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSeeded(t)
		c.edit = func(o *node.Options) {
			o.Peers = []node.Peer{{ID: "n1", Address: "memory:n1"}}
		}
		c.run("n1", "n2", "n3")
		c.waitJoined()
		c.wipe("n3")
		c.run("n3")
		c.waitJoined()
		c.removeCatalogs()
		c.groups = []node.GroupOptions{storeGroup(), logGroup()}
		for _, name := range []node.NodeID{"n1", "n2", "n3"} {
			c.run(name)
			time.Sleep(3 * time.Second)
		}
		for _, n := range c.nodes {
			cluster, err := n.ReadCluster(testContext(t))
			require.NoError(t, err)
			require.Equal(t, []string{cluster.ID}, c.nodes["n1"].Lineage())
			require.Len(t, cluster.Nodes, 3)
		}
		require.Len(t, c.leader("log").Members().Configuration.Voters(), 3, "a group that came with the upgrade")
	})
}

func TestNoNodeWithNewVotersIsReadyWhileAMemberIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, storeGroup())
		c.startAll()
		c.propose("kv", "first")
		startUpgraded := func(id node.NodeID) {
			opts := c.options(id)
			opts.Voters = 3
			c.startWith(opts)
			c.nodes[id].StartJoin()
		}
		c.removeCatalogs()
		startUpgraded("n1")
		startUpgraded("n3")
		for range 300 { // A deployer acts on the first probe that succeeds.
			require.Error(t, c.nodes["n3"].Joining())
			time.Sleep(10 * time.Millisecond)
		}
		startUpgraded("n2")
		time.Sleep(5 * time.Second)
		require.NoError(t, c.nodes["n3"].Joining())
	})
}
