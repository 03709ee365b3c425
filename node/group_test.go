package node_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

func TestStatusThatIsGivenUpIsTheCallers(t *testing.T) {
	c := newCluster(t, 1, logGroup())
	c.StartAll()
	g := c.leader("log")
	gone, cancel := context.WithCancel(clustertest.Context(t))
	cancel()
	for range 1000 { // under -race: the Raft loop must not write to what was returned
		s, err := g.Status(gone)
		if err != nil {
			require.ErrorIs(t, err, context.Canceled)
			require.Empty(t, s.Members.Configuration.Members)
		}
		require.Equal(t, "log", s.Name)
	}
}

func TestFollowersReadAndDoNotWrite(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, storeGroup())
		c.StartAll()
		leader := c.leader("kv")
		c.Propose("kv", "x")
		c.CaughtUp("kv")
		for id, n := range c.nodes() {
			if n.Group("kv").Role().Role == raft.Leader {
				continue
			}
			var notLeader *node.NotLeaderError
			_, err := n.Group("kv").Append(clustertest.Context(t), node.AppendOptions{}, []byte("y"))
			require.ErrorAs(t, err, &notLeader, "%s", id)
			require.Equal(t, leader.Role().Leader, notLeader.Leader)
			index, err := n.Group("kv").Read(clustertest.Context(t))
			require.NoError(t, err, "its leader tells it what is committed")
			require.GreaterOrEqual(t, n.Group("kv").Applied(), index)
		}
	})
}

func TestTransferMovesTheLeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, storeGroup())
		c.StartAll()
		leader := c.leader("kv")
		c.Propose("kv", "x")
		from := leader.Role().Leader
		to := node.NodeID("n1")
		if from == to {
			to = "n2"
		}
		require.NoError(t, leader.Transfer(clustertest.Context(t), to))
		require.Equal(t, to, c.leader("kv").Role().Leader)
		err := leader.Transfer(clustertest.Context(t), to)
		var notLeader *node.NotLeaderError
		require.ErrorAs(t, err, &notLeader)
	})
}

// TestAFailedMachineStopsTheReplica: a reader that finds the machine broken takes the replica out
// of service, and the others go on.
func TestAFailedMachineStopsTheReplica(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, storeGroup())
		c.StartAll()
		c.Propose("kv", "before")
		leader := c.leader("kv")
		id := leader.Role().Leader
		cause := errors.New("broken")
		var failed *node.FailedError
		require.ErrorAs(t, leader.Fail(cause), &failed)
		require.ErrorIs(t, failed, cause)
		require.Same(t, failed, leader.Fail(errors.New("another cause")), "the first cause stays")
		_, err := leader.Append(clustertest.Context(t), node.AppendOptions{}, []byte("after"))
		require.ErrorIs(t, err, cause)
		stopped := c.node(id)
		delete(c.Nodes, id)
		c.Propose("kv", "elsewhere")
		require.NoError(t, stopped.Close())
	})
}

func TestAGroupDescribesItsLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opts := logGroup()
		opts.Lease = 200 * time.Millisecond
		c, ctx := newCluster(t, 1, opts), clustertest.Context(t)
		c.StartAll()
		at := c.Propose("log", "order")
		g := c.leader("log")
		require.Equal(t, opts.ID, g.ID())
		require.Equal(t, opts.Name, g.Name())
		require.NoError(t, g.Starting())
		require.NoError(t, g.Serving())
		require.NoError(t, g.WaitReplayed(ctx))
		require.Equal(t, []node.NodeID{"n1"}, g.Members().Configuration.Voters())
		require.EqualValues(t, 1, g.First())
		require.Equal(t, at.Index, g.Synced())
		require.Equal(t, at.Index, g.Ledger().Last().Index)

		body, err := g.ReadAt(ctx, at.Position+raft.RecordHeaderSize, len("order"))
		require.NoError(t, err)
		require.Equal(t, "order", string(body))
		index, leased := g.LeaseRead()
		require.True(t, leased)
		require.Equal(t, at.Index, index)
		index, err = g.Barrier(ctx)
		require.NoError(t, err)
		require.GreaterOrEqual(t, index, at.Index)
		status, err := g.Status(ctx)
		require.NoError(t, err)
		require.Equal(t, []node.Index{g.Committed(), g.First()}, []node.Index{status.Commit, status.First})
	})
}

func TestALogIsTrimmedOnRequestAndByItsRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, g := ledByFirst(t, 1)
		ctx := clustertest.Context(t)
		for range 40 {
			c.Propose("log", strings.Repeat("x", 10_000))
		}
		require.NoError(t, g.Trim(ctx, 15))
		require.NoError(t, g.WaitTrims(ctx, g.Committed()))
		requested := g.First()
		require.Greater(t, requested, node.Index(1))
		require.LessOrEqual(t, requested, node.Index(15))

		opts := logGroup()
		opts.KeepBytes = 1 << 16
		require.NoError(t, g.SetRetention(opts))
		c.Propose("log", "later")
		time.Sleep(5 * time.Second)
		require.Greater(t, g.First(), requested)
	})
}

func TestAStoreReportsItsFormatAndItsSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opts := storeGroup()
		opts.ImageEveryEntries = 1
		c := newCluster(t, 1, opts)
		n := c.start("n1")
		c.Propose("kv", "a")
		g := c.leader("kv")
		format, err := g.RaiseFormat(clustertest.Context(t), 0)
		require.NoError(t, err)
		require.Equal(t, []uint32{format, format}, []uint32{n.Format(), g.Format()})
		time.Sleep(time.Second)
		require.Positive(t, g.SnapshotBytes())
		require.NoError(t, n.AwaitRepair(clustertest.Context(t), g.ID()), "nothing is damaged")
	})
}
