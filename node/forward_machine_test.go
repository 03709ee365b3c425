package node_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/node"
)

func TestAFollowerSaysWhyItCannotServeAMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, storeGroup())
		c.startAll()
		name := storeGroup().Name
		leader := c.leader(name)
		require.ErrorIs(t, leader.Trim(t.Context(), 1), node.ErrLogOnly)
		for id, n := range c.nodes {
			if id != leader.Role().Leader {
				_, err := n.Groups()[0].Append(testContext(t), node.AppendOptions{Forward: true}, []byte("entry"))
				require.ErrorIs(t, err, node.ErrNotLeader)
				require.ErrorContains(t, err, "statemachine.ResultCodec")
			}
		}
	})
}
