package node_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/node"
)

func n1Alone(o *node.Options) {
	if o.ID == "n1" {
		o.Seeds = nil
		o.Peers = []node.Peer{{ID: "n1", Address: "memory:n1"}}
	}
}

func TestAnEmptyNodeDoesNotStopASingleOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSeeded(t)
		c.edit = n1Alone
		c.run("n1")
		c.edit = byPeers
		c.run("n2")
		time.Sleep(3 * time.Second)
		require.True(t, c.nodes["n1"].Group("kv").Role().Ready)
	})
}

func TestMembersReportAStoppedFounder(t *testing.T) {
	withThree(t, n1Alone, func(t *testing.T, c *seeded) {
		c.wipe("n1")
		c.run("n1")
		time.Sleep(3 * time.Second)
		require.Len(t, c.nodes["n2"].Cluster().Conflicts, 1)
	})
}

func TestAFounderFromBeforeTheUpgradeStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSeeded(t)
		c.edit = n1Alone
		c.run("n1")
		c.propose("kv", "alone")
		c.removeCatalogs()
		old := c.disks["n1"].Clone()
		c.run("n1", "n2", "n3")
		c.waitJoined()
		c.removeCatalogs()
		c.run("n1", "n2", "n3")
		time.Sleep(4 * time.Second)
		c.close()

		c.disks["n1"] = old
		c.run("n1")
		time.Sleep(2 * time.Second)
		c.run("n2")
		time.Sleep(2 * time.Second)
		require.ErrorIs(t, c.nodes["n1"].Group("kv").Role().Err, node.ErrOtherCluster)
	})
}

func TestACallForARejoinedSeedForbidsFounding(t *testing.T) {
	withThree(t, bySeeds, func(t *testing.T, c *seeded) {
		c.run("n4")
		for _, name := range []node.NodeID{"n1", "n2", "n3"} {
			c.wipe(name)
			c.run(name)
			c.waitJoined()
		}
		time.Sleep(3 * time.Second)
		c.wipe("n1", "n2", "n3")
		c.run("n1", "n2", "n3")
		time.Sleep(5 * time.Second)
		require.Nil(t, c.nodes["n1"].Lineage())
	})
}

func TestOnePeerThatExpectsAClusterForbidsFounding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, storeGroup())
		opts := c.options("n1")
		opts.ClusterID = strings.Repeat("1", 32)
		c.startWith(opts)
		c.start("n2")
		c.start("n3")
		time.Sleep(2 * time.Second)
		require.False(t, c.nodes["n2"].Admitted())
	})
}

func TestASeedWithAMembersNameDoesNotRejoin(t *testing.T) {
	withThree(t, bySeeds, func(t *testing.T, c *seeded) {
		const elsewhere = "n2~00000000" // The network ties an address to a name.
		opts := c.options(elsewhere)
		opts.ID = "n2"
		opts.FS = disk.New(9)
		opts.Seeds = []string{"memory:n1", "memory:n2", "memory:" + elsewhere}
		defer c.nodes["n2"].Close()
		n := c.startWith(opts)
		n.StartJoin()
		require.ErrorIs(t, n.WaitJoined(testContext(t)), node.ErrJoinRefused)
	})
}

func TestAnExpectedIDKeepsOutTheDiskOfAnOlderRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1, storeGroup())
		c.start("n1")
		c.removeCatalogs()
		opts := c.options("n1")
		opts.ClusterID = strings.Repeat("1", 32)
		_, err := node.Open(opts)
		require.ErrorIs(t, err, node.ErrOtherCluster)
	})
}

func TestALostClusterFileIsNoticed(t *testing.T) {
	withThree(t, byPeers, func(t *testing.T, c *seeded) {
		require.NoError(t, c.nodes["n1"].DropGroup(testContext(t), "kv"))
		time.Sleep(time.Second)
		c.stop("n1")
		require.NoError(t, c.disks["n1"].LoseName("data/CLUSTER"))
		_, err := node.Open(c.options("n1"))
		require.ErrorContains(t, err, "has lost its file CLUSTER")
	})
}
