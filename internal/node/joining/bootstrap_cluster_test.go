package joining_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/admission"
	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

func TestTheSameSeedsFoundRejoinAndGrow(t *testing.T) {
	for _, rejoin := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := clustertest.NewSeeded(t)
			c.Edit = func(o *config.Options) { o.Rejoin = rejoin }
			c.Run("n1", "n2", "n4")
			time.Sleep(5 * time.Second)
			require.Nil(t, c.Nodes["n1"].Lineage())
			require.ErrorContains(t, c.Nodes["n1"].Cluster().Waiting, "memory:n3")

			c.Run("n3")
			c.WaitJoined()
			id, index := c.Nodes["n1"].Lineage(), c.Propose("kv", "first").Index
			require.EqualValues(t, datadir.BaseFormat, c.Leader("kv").Format())
			for _, name := range []raft.NodeID{"n1", "n4", "n1", "n2", "n3"} {
				c.Wipe(name)
				c.Run(name)
				c.WaitJoined()
				require.Equal(t, id, c.Nodes[name].Lineage())
			}
			c.RequireEntry("kv", index, "first")
			require.Len(t, c.Leader("kv").Members().Configuration.Members, 4)
			require.Equal(t, c.Leader("kv").Members().Configuration.Voters(), c.Nodes["n1"].Cluster().Catalog.Voters())
		})
	}
}

func TestAnExpectedIDForbidsFounding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.NewSeeded(t, "n1", "n2", "n3")
		c.WaitJoined()
		id := c.Nodes["n1"].Cluster().ID
		c.Edit = func(o *config.Options) { o.ClusterID = id }
		c.Wipe("n1")
		c.Run("n1")
		c.WaitJoined()

		c.Stop("n2")
		opts := c.Options("n2")
		opts.ClusterID = strings.Repeat("1", 32)
		_, err := instance.Open(opts)
		require.ErrorIs(t, err, config.ErrOtherCluster)

		delete(c.Disks, "n2")
		c.Wipe("n1", "n3")
		c.Run("n1", "n2", "n3")
		time.Sleep(10 * time.Second)
		require.ErrorContains(t, c.Nodes["n1"].Joining(), "expects cluster "+id)
		require.Nil(t, c.Nodes["n1"].Lineage())
	})
}

func TestALoneFounderStopsWhenItsClusterCalls(t *testing.T) {
	for _, reset := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := clustertest.NewSeeded(t)
			c.Edit = func(o *config.Options) {
				if o.ID == "n1" {
					o.Seeds = nil
					o.Peers = []model.Peer{{ID: "n1", Address: "memory:n1"}}
				}
			}
			c.Run("n1")
			c.Propose("kv", "alone")
			c.Stop("n1")
			old := c.Disks["n1"].Clone()
			c.Run("n1", "n2", "n3")
			c.WaitJoined()
			c.Wipe("n1")
			if reset {
				c.Disks["n1"] = old
			}
			c.Run("n1")
			time.Sleep(3 * time.Second)
			require.ErrorIs(t, c.Nodes["n1"].Group("kv").Role().Err, config.ErrOtherCluster)
			c.Stop("n1")
			_, err := instance.Open(c.Options("n1"))
			require.ErrorIs(t, err, config.ErrOtherCluster)

			require.NoError(t, admission.Reinstate(c.Disks["n1"], "data"))
			c.Run("n1")
			time.Sleep(3 * time.Second)
			require.True(t, c.Nodes["n1"].Group("kv").Role().Ready)
			if !reset {
				require.Len(t, c.Nodes["n2"].Cluster().Conflicts, 1)
			}
		})
	}
}

func n1Alone(o *config.Options) {
	if o.ID == "n1" {
		o.Seeds = nil
		o.Peers = []model.Peer{{ID: "n1", Address: "memory:n1"}}
	}
}

func TestAnEmptyNodeDoesNotStopASingleOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.NewSeeded(t)
		c.Edit = n1Alone
		c.Run("n1")
		c.Edit = clustertest.ByPeers
		c.Run("n2")
		time.Sleep(3 * time.Second)
		require.True(t, c.Nodes["n1"].Group("kv").Role().Ready)
	})
}

func TestMembersReportAStoppedFounder(t *testing.T) {
	clustertest.WithThree(t, n1Alone, func(t *testing.T, c *clustertest.Seeded) {
		c.Wipe("n1")
		c.Run("n1")
		time.Sleep(3 * time.Second)
		require.Len(t, c.Nodes["n2"].Cluster().Conflicts, 1)
	})
}

func TestAFounderFromBeforeTheUpgradeStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.NewSeeded(t)
		c.Edit = n1Alone
		c.Run("n1")
		c.Propose("kv", "alone")
		c.RemoveCatalogs()
		old := c.Disks["n1"].Clone()
		c.Run("n1", "n2", "n3")
		c.WaitJoined()
		c.RemoveCatalogs()
		c.Run("n1", "n2", "n3")
		time.Sleep(4 * time.Second)
		c.Close()

		c.Disks["n1"] = old
		c.Run("n1")
		time.Sleep(2 * time.Second)
		c.Run("n2")
		time.Sleep(2 * time.Second)
		require.ErrorIs(t, c.Nodes["n1"].Group("kv").Role().Err, config.ErrOtherCluster)
	})
}

func TestACallForARejoinedSeedForbidsFounding(t *testing.T) {
	clustertest.WithThree(t, clustertest.BySeeds, func(t *testing.T, c *clustertest.Seeded) {
		c.Run("n4")
		for _, name := range []raft.NodeID{"n1", "n2", "n3"} {
			c.Wipe(name)
			c.Run(name)
			c.WaitJoined()
		}
		time.Sleep(3 * time.Second)
		c.Wipe("n1", "n2", "n3")
		c.Run("n1", "n2", "n3")
		time.Sleep(5 * time.Second)
		require.Nil(t, c.Nodes["n1"].Lineage())
	})
}

func TestOnePeerThatExpectsAClusterForbidsFounding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.StoreGroup())
		opts := c.Options("n1")
		opts.ClusterID = strings.Repeat("1", 32)
		c.StartWith(opts)
		c.Start("n2")
		c.Start("n3")
		time.Sleep(2 * time.Second)
		require.False(t, c.Nodes["n2"].Admitted())
	})
}

func TestASeedWithAMembersNameDoesNotRejoin(t *testing.T) {
	clustertest.WithThree(t, clustertest.BySeeds, func(t *testing.T, c *clustertest.Seeded) {
		const elsewhere = "n2~00000000" // The network ties an address to a name.
		opts := c.Options(elsewhere)
		opts.ID = "n2"
		opts.FS = disk.New(9)
		opts.Seeds = []string{"memory:n1", "memory:n2", "memory:" + elsewhere}
		defer c.Nodes["n2"].Close()
		n := c.StartWith(opts)
		n.StartJoin()
		require.ErrorIs(t, n.WaitJoined(clustertest.Context(t)), config.ErrJoinRefused)
	})
}

func TestAnExpectedIDKeepsOutTheDiskOfAnOlderRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 1, clustertest.StoreGroup())
		c.Start("n1")
		c.RemoveCatalogs()
		opts := c.Options("n1")
		opts.ClusterID = strings.Repeat("1", 32)
		_, err := instance.Open(opts)
		require.ErrorIs(t, err, config.ErrOtherCluster)
	})
}

func TestALostClusterFileIsNoticed(t *testing.T) {
	clustertest.WithThree(t, clustertest.ByPeers, func(t *testing.T, c *clustertest.Seeded) {
		require.NoError(t, c.Nodes["n1"].DropGroup(clustertest.Context(t), "kv"))
		time.Sleep(time.Second)
		c.Stop("n1")
		require.NoError(t, c.Disks["n1"].LoseName("data/CLUSTER"))
		_, err := instance.Open(c.Options("n1"))
		require.ErrorContains(t, err, "has lost its file CLUSTER")
	})
}
