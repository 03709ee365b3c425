package admission_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/raft"
)

func TestANodeWithoutSpaceForAPinAcceptsOnlyMembersThatItHasMet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := ledByN1(t), clustertest.Context(t)
		c.Wipe("n4")
		require.NoError(t, c.Rejoin("n4", c.AddedByHand).WaitJoined(ctx))
		_, err := c.Nodes["n1"].Invite(ctx, "n4", "memory:n4")
		require.NoError(t, err)
		c.Disks["n1"].Inject(disk.Fault{Ops: []disk.OpKind{disk.OpWrite}, Path: "NODE.tmp", Err: fs.ErrNoSpace})
		add := raft.MemberChange{Kind: raft.AddLearner, ID: "n4", Address: "memory:n4"}
		require.NoError(t, c.ChangeAll("n1", nil, add))

		c.Network.Break("n1", "n4")
		time.Sleep(5 * time.Second)
		_, connected := c.Nodes["n1"].Harness().Met("n4")
		require.True(t, connected)
		require.EqualValues(t, "n1", c.Leader("kv").Role().Leader)

		c.Stop("n4")
		c.Stop("n1")
		c.Start("n1")
		time.Sleep(2 * time.Second)
		require.NoError(t, c.Leader("kv").Transfer(ctx, "n1"))
		c.Rejoin("n4", c.AddedByHand)
		time.Sleep(10 * time.Second)
		_, connected = c.Nodes["n1"].Harness().Met("n4")
		require.False(t, connected)
		require.NotEqualValues(t, "n1", c.Leader("kv").Role().Leader)
	})
}

// A node that lost its directory must not vote again under its old name: not while all others are
// up, and not while only one is.
func TestWipedNodeStaysOut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.StoreGroup())
		c.StartAll()
		c.Propose("kv", "x")
		c.CaughtUp("kv")
		c.Stop("n1")
		c.Disks["n1"] = disk.New(99)
		wiped := c.Start("n1")
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		require.ErrorIs(t, wiped.WaitAdmitted(ctx), config.ErrNotAdmitted)
		_, err := wiped.Group("kv").Append(clustertest.Context(t), replica.AppendOptions{}, []byte("y"))
		require.ErrorIs(t, err, config.ErrNotAdmitted)
		require.Equal(t, raft.None, wiped.Group("kv").Role().Leader)
		c.Stop("n1")
		c.Propose("kv", "y") // the two others are a quorum

		// One survivor and the wiped node are no quorum: the survivor alone can't elect, whatever the
		// wiped one does.
		c.Stop("n2")
		wiped = c.Start("n1")
		survivor := c.Nodes["n3"].Group("kv")
		ctx, cancel = context.WithTimeout(context.Background(), 2*time.Second)
		defer cancel()
		s := survivor.Role()
		for {
			if s, err = survivor.AwaitRole(ctx, s.Seq); err != nil {
				break
			}
			require.False(t, s.Role == raft.Leader && s.Seq > 0 && s.Leader == "n3" && ctx.Err() == nil && s.Ready &&
				wiped.Admitted())
		}
		require.False(t, wiped.Admitted())
		require.NotEqual(t, raft.Leader, survivor.Role().Role)
	})
}
