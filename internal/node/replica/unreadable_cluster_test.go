package replica_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/raft"
)

// newDamagedCluster returns a stopped cluster whose third node lacks most of a group's log. The
// other two nodes, or only the first, have lost an entry of that log on their disks.
func newDamagedCluster(t *testing.T, g config.GroupOptions, both bool) *clustertest.Cluster {
	c := clustertest.New(t, 3, g)
	c.StartAll()
	c.Propose(g.Name, "first")
	c.CaughtUp(g.Name)
	c.Stop("n3")
	body := strings.Repeat("x", 4000)
	for range 60 {
		c.Propose(g.Name, body)
	}
	c.CaughtUp(g.Name)
	for _, id := range []raft.NodeID{"n1", "n2"} {
		// What the next start reads of the log again must not be what is lost.
		require.Eventually(t, func() bool {
			_, err := c.Disks[id].Stat(fmt.Sprintf("data/groups/%016x/ledger-00000001/%016x.idx", uint64(g.ID), 1))
			return err == nil && (g.Factory == nil || len(snapshotFiles(c, id)) > 0)
		}, time.Minute, 5*time.Millisecond)
	}
	for _, id := range []raft.NodeID{"n1", "n2"} {
		c.Stop(id)
		if id == "n1" || both {
			require.NoError(t, c.Disks[id].Flip(
				fmt.Sprintf("data/groups/%016x/ledger-00000001/%016x.seg", uint64(g.ID), 1), 30_000, 1))
		}
	}
	return c
}

// requireRecovery starts the nodes, the first one leading, and waits until all hold the same.
func requireRecovery(c *clustertest.Cluster, group string) {
	c.T.Helper()
	c.Start("n1")
	c.Start("n2")
	if leader := c.Leader(group); leader.Role().Leader != "n1" {
		_ = leader.Transfer(clustertest.Context(c.T), "n1") // the damage is hit if n1 ends up leading
	}
	c.Start("n3")
	c.Propose(group, "last")
	c.CaughtUp(group)
	for id, n := range c.Nodes {
		require.NoError(c.T, n.Group(group).Role().Err, id)
	}
}

// A leader whose disk has lost an entry that a follower needs goes on, and hands leadership to one
// that has the entry.
func TestALeaderThatLostAnEntryHandsOver(t *testing.T) {
	t.Parallel()
	c := newDamagedCluster(t, clustertest.LogGroup(), false)
	met := make(chan struct{}, 1000)
	opts := c.Options("n1")
	opts.Hooks.Damaged = func(raft.GroupID, string, error) { met <- struct{}{} }
	opts.ScrubBytesPerSecond = -1
	c.StartWith(opts)
	c.Start("n3")
	select { // only n1 can win while n2 is down
	case <-met:
	case <-clustertest.Context(t).Done():
		require.Fail(t, "the leader never needed what it has lost")
	}
	c.Start("n2")
	c.Propose("log", "last")
	c.CaughtUp("log")
	for id, n := range c.Nodes {
		require.NoError(t, n.Group("log").Role().Err, id)
	}
	l, whole := c.Nodes["n3"].Group("log").Ledger(), c.Nodes["n2"].Group("log").Ledger()
	for i := l.Base().ID.Index + 1; i <= l.Last().Index; i++ {
		want, err := whole.Record(i)
		require.NoError(t, err)
		got, err := l.Record(i)
		require.NoError(t, err)
		require.Equal(t, want.Raw, got.Raw)
	}
	require.Zero(t, l.Base().ID.Index, "it needed no new base")
}

// If every replica has lost the entry, but the machines have applied it, the follower gets a
// snapshot. Nothing stops.
func TestAFollowerGetsAnImageInPlaceOfALostEntry(t *testing.T) {
	t.Parallel()
	g := clustertest.StoreGroup()
	g.ImageEveryEntries = 50
	c := newDamagedCluster(t, g, true)
	requireRecovery(c, "kv")
	require.Equal(t, c.Nodes["n1"].Group("kv").Machine().(*clustertest.Tally).All(),
		c.Nodes["n3"].Group("kv").Machine().(*clustertest.Tally).All())
	require.NotZero(t, c.Nodes["n3"].Group("kv").Ledger().Base().ID.Index)
}

// A log-only group has no snapshot: the follower that needs the lost entry waits for a node that
// has it, and the leader continues with the others.
func TestALeaderDoesNotStopForAFollowerThatNobodyCanServe(t *testing.T) {
	t.Parallel()
	c := newDamagedCluster(t, clustertest.LogGroup(), true)
	seen := make(chan raft.NodeID, 1000)
	for _, id := range []raft.NodeID{"n1", "n2", "n3"} {
		opts := c.Options(id)
		opts.Hooks.Damaged = func(raft.GroupID, string, error) { seen <- id }
		opts.ScrubBytesPerSecond = -1
		c.StartWith(opts)
	}
	for both := map[raft.NodeID]bool{}; len(both) < 2; {
		select {
		case id := <-seen:
			both[id] = true
		case <-clustertest.Context(t).Done():
			require.Fail(t, "not both have met the damage", "%v", both)
		}
	}
	for range 20 {
		c.Propose("log", "more")
	}
	for id, n := range c.Nodes {
		require.NoError(t, n.Group("log").Role().Err, id)
	}
}
