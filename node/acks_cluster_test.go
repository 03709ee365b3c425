package node_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/node"
)

// TestAppendsByEveryLevel: through any replica, one by one and together.
func TestAppendsByEveryLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, logGroup())
		c.startAll()
		ctx := testContext(t)
		leader, err := c.leader("log").WaitReady(ctx)
		require.NoError(t, err)
		bodies := [][]byte{[]byte("a"), []byte("b"), []byte("c")}
		for id, n := range c.nodes {
			g := n.Group("log")
			require.NoError(t, n.WaitAdmitted(ctx))
			for _, ack := range []node.Ack{node.AckQuorum, node.AckLeader, node.AckAll} {
				o := node.AppendOptions{Ack: ack, Forward: true}
				at, err := g.Append(ctx, o, []byte("x"))
				require.NoError(t, err)
				batch, err := g.Append(ctx, o, bodies...)
				require.NoError(t, err)
				all := []node.Proposed{batch.Entry(0), batch.Entry(1), batch.Entry(2)}
				require.Equal(t, []node.Ack{ack, ack}, []node.Ack{at.Ack, all[2].Ack}, "through %s", id)
				require.NoError(t, g.WaitApplied(ctx, all[2].Index))
				for i, want := range append([][]byte{[]byte("x")}, bodies...) {
					said := append([]node.Proposed{at.Proposed}, all...)[i]
					record, err := g.Record(at.Index + node.Index(i))
					require.NoError(t, err)
					require.Equal(t, fmt.Sprint(said.Index, said.Position, string(want)),
						fmt.Sprint(record.ID.Index, record.Position, string(record.Body)))
				}
			}
		}
		require.Equal(t, leader.Leader, c.leader("log").Role().Leader)
	})
}
