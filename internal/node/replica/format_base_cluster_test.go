package replica_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/ledger"
)

func settledFormat(c *clustertest.Cluster, group string) uint32 {
	c.Leader(group)
	time.Sleep(time.Second)
	return c.Leader(group).Format()
}

func TestANewClusterStartsAtTheBaseFormatWithAMemberDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.StoreGroup())
		c.StartAll()
		for _, n := range c.Nodes {
			require.NoError(t, n.WaitAdmitted(clustertest.Context(t)))
		}
		c.Stop("n3") // before the first election
		require.EqualValues(t, datadir.BaseFormat, settledFormat(c, "kv"))
	})
}

// Data in a low format: the first upgraded leader raises it, although a member is down. A plain log stays as it is.
func TestALeaderRaisesOldDataToTheBaseFormat(t *testing.T) {
	for _, old := range []uint32{1, 4, 7} {
		synctest.Test(t, func(t *testing.T) {
			c := clustertest.New(t, 3, clustertest.StoreGroup(), clustertest.LogGroup())
			for _, p := range c.Peers {
				startAs(c, p.ID, old)
			}
			c.Propose("kv", "before")
			c.CaughtUp("kv")
			require.Equal(t, old, settledFormat(c, "kv"))
			for _, p := range c.Peers {
				c.Stop(p.ID)
			}
			c.Start("n1")
			c.Start("n2")
			require.EqualValues(t, datadir.BaseFormat, settledFormat(c, "kv"))
			require.EqualValues(t, ledger.FormatInitial, settledFormat(c, "log"))

			c.Start("n3")
			c.Propose("kv", "after")
			c.CaughtUp("kv")
			require.EqualValues(t, datadir.BaseFormat, c.Nodes["n3"].Group("kv").Format())
		})
	}
}

// A format that the previous release lacks waits for a request, or no cluster could go back to that release.
func TestALeaderStopsAtTheBaseFormat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.StoreGroup())
		for _, p := range c.Peers {
			startAs(c, p.ID, datadir.BaseFormat+1)
		}
		require.EqualValues(t, datadir.BaseFormat, settledFormat(c, "kv"))
	})
}

func TestRaisingANewClusterToALowerFormatDoesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.StoreGroup())
		c.StartAll()
		require.EqualValues(t, datadir.BaseFormat, settledFormat(c, "kv"))
		committed := c.Leader("kv").Committed()
		for to := uint32(1); to <= datadir.BaseFormat; to++ {
			active, err := c.Leader("kv").RaiseFormat(clustertest.Context(t), to)
			require.NoError(t, err, "format %d", to)
			require.EqualValues(t, datadir.BaseFormat, active)
		}
		require.Equal(t, committed, c.Leader("kv").Committed())
	})
}

func TestTheCatalogKeepsTheInitialFormat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.NewSeeded(t, "n1", "n2", "n3")
		c.WaitJoined()
		require.EqualValues(t, datadir.BaseFormat, settledFormat(c.Cluster, "kv"))
		for _, n := range c.Nodes {
			require.EqualValues(t, ledger.FormatInitial, n.Harness().CatalogReplica().Format())
		}
	})
}
