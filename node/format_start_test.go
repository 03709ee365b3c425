package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/node"
)

func newestStore() node.GroupOptions {
	g := storeGroup()
	g.NewestFormat = true
	return g
}

func (c *testCluster) settledFormat(group string) uint32 {
	c.leader(group)
	time.Sleep(time.Second)
	return c.leader(group).Format()
}

func TestANewClusterStartsAtTheNewestFormatWithAMemberDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, newestStore())
		c.startAll()
		for _, n := range c.nodes {
			require.NoError(t, n.WaitAdmitted(testContext(t)))
		}
		c.stop("n3") // before the first election
		require.EqualValues(t, node.HighestFormat, c.settledFormat("kv"))
	})
}

func TestANewClusterStartsAtTheFormatOfItsOldestMember(t *testing.T) {
	for _, oldest := range []uint32{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			c := newTestCluster(t, 3, newestStore())
			c.start("n1")
			c.start("n2")
			c.startAs("n3", oldest)
			require.Equal(t, oldest, c.settledFormat("kv"))

			c.stop("n3")
			c.start("n3")
			for _, to := range []node.NodeID{"n1", "n2", "n3"} {
				time.Sleep(time.Second)
				require.NoError(t, c.leader("kv").Transfer(testContext(t), to))
				require.Equal(t, oldest, c.settledFormat("kv"), "the upgrade of n3 can be rolled back")
			}
		})
	}
}

func TestAnUpgradedClusterKeepsItsFormatInNewGroupsToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1, newestStore())
		c.startAs("n1", 2)
		require.EqualValues(t, 2, c.settledFormat("kv"))
		c.stop("n1")
		added := logGroup()
		added.NewestFormat = true
		_, err := c.start("n1").OpenGroup(added)
		require.NoError(t, err)
		require.EqualValues(t, 2, c.settledFormat("kv"))
		require.EqualValues(t, 2, c.settledFormat("log"))
	})
}

func TestRaisingANewClusterToALowerFormatDoesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, newestStore())
		c.startAll()
		require.EqualValues(t, node.HighestFormat, c.settledFormat("kv"))
		committed := c.leader("kv").Committed()
		for to := uint32(1); to <= node.HighestFormat; to++ {
			active, err := c.leader("kv").RaiseFormat(testContext(t), to)
			require.NoError(t, err, "format %d", to)
			require.EqualValues(t, node.HighestFormat, active)
		}
		require.Equal(t, committed, c.leader("kv").Committed())
	})
}
