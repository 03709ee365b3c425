package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/ledger"
)

func (c *testCluster) settledFormat(group string) uint32 {
	c.leader(group)
	time.Sleep(time.Second)
	return c.leader(group).Format()
}

func TestANewClusterStartsAtTheBaseFormatWithAMemberDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, storeGroup())
		c.startAll()
		for _, n := range c.nodes {
			require.NoError(t, n.WaitAdmitted(testContext(t)))
		}
		c.stop("n3") // before the first election
		require.EqualValues(t, datadir.BaseFormat, c.settledFormat("kv"))
	})
}

// Data in a low format: the first upgraded leader raises it, although a member is down. A plain log stays as it is.
func TestALeaderRaisesOldDataToTheBaseFormat(t *testing.T) {
	for _, old := range []uint32{1, 4, 7} {
		synctest.Test(t, func(t *testing.T) {
			c := newTestCluster(t, 3, storeGroup(), logGroup())
			for _, p := range c.peers {
				c.startAs(p.ID, old)
			}
			c.propose("kv", "before")
			c.caughtUp("kv")
			require.Equal(t, old, c.settledFormat("kv"))
			for _, p := range c.peers {
				c.stop(p.ID)
			}
			c.start("n1")
			c.start("n2")
			require.EqualValues(t, datadir.BaseFormat, c.settledFormat("kv"))
			require.EqualValues(t, ledger.FormatInitial, c.settledFormat("log"))

			c.start("n3")
			c.propose("kv", "after")
			c.caughtUp("kv")
			require.EqualValues(t, datadir.BaseFormat, c.nodes["n3"].Group("kv").Format())
		})
	}
}

// A format that the previous release lacks waits for a request, or no cluster could go back to that release.
func TestALeaderStopsAtTheBaseFormat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, storeGroup())
		for _, p := range c.peers {
			c.startAs(p.ID, datadir.BaseFormat+1)
		}
		require.EqualValues(t, datadir.BaseFormat, c.settledFormat("kv"))
	})
}

func TestRaisingANewClusterToALowerFormatDoesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, storeGroup())
		c.startAll()
		require.EqualValues(t, datadir.BaseFormat, c.settledFormat("kv"))
		committed := c.leader("kv").Committed()
		for to := uint32(1); to <= datadir.BaseFormat; to++ {
			active, err := c.leader("kv").RaiseFormat(testContext(t), to)
			require.NoError(t, err, "format %d", to)
			require.EqualValues(t, datadir.BaseFormat, active)
		}
		require.Equal(t, committed, c.leader("kv").Committed())
	})
}

func TestTheCatalogKeepsTheInitialFormat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSeeded(t, "n1", "n2", "n3")
		c.waitJoined()
		require.EqualValues(t, datadir.BaseFormat, c.settledFormat("kv"))
		for _, n := range c.nodes {
			require.EqualValues(t, ledger.FormatInitial, n.Internal().CatalogReplica().Format())
		}
	})
}
