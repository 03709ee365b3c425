package replica_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/raft"
)

// retainingCluster has three members, which retain the log from entry 60 on and have trimmed most
// of the rest. Its leader is n1.
func retainingCluster(t *testing.T) (*clustertest.Cluster, *replica.Group) {
	c := clustertest.New(t, 3, replica.RetainingStore(60))
	c.StartAll()
	require.NoError(t, c.Leader("kv").Transfer(clustertest.Context(t), "n1"))
	for range 150 {
		c.Propose("kv", strings.Repeat("x", 4000))
	}
	time.Sleep(time.Second)
	g := c.Nodes["n1"].Group("kv")
	require.Greater(t, g.First(), raft.Index(30))
	return c, g
}

func TestTheRetainedLogOutlivesEveryOriginalMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, g := retainingCluster(t)
		want, err := g.Record(60)
		require.NoError(t, err)
		for i, id := range []raft.NodeID{"n4", "n5", "n6"} {
			old, added := c.Peers[i].ID, c.Join(id).Group("kv")
			change := raft.MemberChange{
				Kind: raft.AddLearner, ID: id, Address: "memory:" + string(id), Promote: true, Replaces: old,
			}
			_, err := c.Leader("kv").ChangeMembers(clustertest.Context(t), []raft.MemberChange{change}, nil)
			require.NoError(t, err)
			time.Sleep(10 * time.Second)
			require.False(t, slices.Contains(added.Members().Configuration.Voters(), old))
			c.Stop(old)
		}
		c.Propose("kv", "after")
		c.CaughtUp("kv")
		for _, n := range c.Nodes {
			require.EqualValues(t, 60, n.Group("kv").RetainedFrom())
			require.EqualValues(t, 60, n.Group("kv").First(), "nothing else was fetched")
			got, err := n.Group("kv").Record(60)
			require.NoError(t, err)
			require.Equal(t, want.Raw, got.Raw)
		}
	})
}

func TestALearnerWithoutTheRetainedLogIsNotPromoted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, g := retainingCluster(t)
		ctx, learner := clustertest.Context(t), c.Join("n4").Group("kv")
		time.Sleep(time.Second)
		disk := c.Disks["n4"]
		disk.SetCapacity(disk.Used() + 200<<10)
		add := raft.MemberChange{Kind: raft.AddLearner, ID: "n4", Address: "memory:n4", Promote: true, Replaces: "n3"}
		_, err := g.ChangeMembers(ctx, []raft.MemberChange{add}, nil)
		require.NoError(t, err)
		time.Sleep(10 * time.Second)

		status, err := learner.Status(ctx)
		require.NoError(t, err)
		require.Greater(t, status.FetchingTo, status.Synced)
		require.ErrorIs(t, status.StateLost, config.ErrStateLost)
		_, err = learner.Read(ctx)
		require.ErrorIs(t, err, config.ErrStateLost)
		requireRefused(t, g, "has not fetched the retained log", raft.MemberChange{Kind: raft.PromoteMember, ID: "n4"})

		require.NoError(t, g.Transfer(ctx, "n2"))
		disk.SetCapacity(0)
		time.Sleep(20 * time.Second)
		require.Equal(t, []raft.NodeID{"n1", "n2", "n4"}, learner.Members().Configuration.Voters())
		require.EqualValues(t, 60, learner.RetainedFrom())
	})
}

func TestAFullMajorityAcceptsTheEntryThatReleasesTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, g := retainingCluster(t)
		for _, d := range c.Disks {
			d.SetCapacity(d.Used())
		}
		// No time passes, so the prepared space is used up before the followers report that they are full.
		var err error
		for err == nil {
			synctest.Wait()
			_, err = c.Leader("kv").Append(clustertest.Context(t), replica.AppendOptions{}, make([]byte, 1000))
		}
		require.ErrorIs(t, err, config.ErrDiskFull)
		time.Sleep(2 * time.Second)
		require.LessOrEqual(t, g.First(), raft.Index(60))
		// The entry is too large for the space that the followers have left outside their reserve.
		_, err = c.Leader("kv").Append(clustertest.Context(t), replica.AppendOptions{},
			[]byte("release"+strings.Repeat(".", 2000)))
		require.NoError(t, err)
		time.Sleep(10 * time.Second)
		c.Propose("kv", strings.Repeat("x", 4000))
		for _, n := range c.Nodes {
			require.Greater(t, n.Group("kv").First(), raft.Index(100))
		}
	})
}
