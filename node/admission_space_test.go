package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/node"
)

func TestANodeWithoutSpaceForAPinAcceptsOnlyMembersThatItHasMet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := ledByN1(t), testContext(t)
		c.wipe("n4")
		require.NoError(t, c.rejoin("n4", c.addedByHand).WaitJoined(ctx))
		_, err := c.nodes["n1"].Invite(ctx, "n4", "memory:n4")
		require.NoError(t, err)
		c.disks["n1"].Inject(disk.Fault{Ops: []disk.OpKind{disk.OpWrite}, Path: "NODE.tmp", Err: fs.ErrNoSpace})
		add := node.MemberChange{Kind: node.AddLearner, ID: "n4", Address: "memory:n4"}
		require.NoError(t, c.changeAll("n1", nil, add))

		c.network.Break("n1", "n4")
		time.Sleep(5 * time.Second)
		_, connected := c.nodes["n1"].Internal().Met("n4")
		require.True(t, connected)
		require.EqualValues(t, "n1", c.leader("kv").Role().Leader)

		c.stop("n4")
		c.stop("n1")
		c.start("n1")
		time.Sleep(2 * time.Second)
		require.NoError(t, c.leader("kv").Transfer(ctx, "n1"))
		c.rejoin("n4", c.addedByHand)
		time.Sleep(10 * time.Second)
		_, connected = c.nodes["n1"].Internal().Met("n4")
		require.False(t, connected)
		require.NotEqualValues(t, "n1", c.leader("kv").Role().Leader)
	})
}
