package replica_test

import (
	"path"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// followerID is a node that doesn't lead the store.
func followerID(c *clustertest.Cluster) raft.NodeID {
	c.T.Helper()
	leader := c.Leader("kv").Role().Leader
	for _, p := range c.Peers {
		if p.ID != leader {
			return p.ID
		}
	}
	panic("no follower")
}

// snapshotFiles returns the files of a node's snapshots of the store.
func snapshotFiles(c *clustertest.Cluster, id raft.NodeID) (files []string) {
	dir := "data/groups/0000000000000001/images"
	names, err := c.Disks[id].List(dir)
	require.NoError(c.T, err)
	for _, name := range names {
		if strings.HasSuffix(name, ".img") {
			files = append(files, path.Join(dir, name))
		}
	}
	return files
}

// spoil damages the chunks of every snapshot of a stopped node.
func spoil(c *clustertest.Cluster, id raft.NodeID) {
	c.T.Helper()
	files := snapshotFiles(c, id)
	require.NotEmpty(c.T, files)
	for _, name := range files {
		size, err := c.Disks[id].Stat(name)
		require.NoError(c.T, err)
		require.NoError(c.T, c.Disks[id].Flip(name, size/2, 1))
	}
}

// awaitServing waits until a node has the state of its store.
func awaitServing(c *clustertest.Cluster, id raft.NodeID) {
	c.T.Helper()
	require.Eventually(c.T, func() bool {
		return c.Nodes[id].Group("kv").Serving() == nil
	}, time.Minute, 10*time.Millisecond)
}

// A follower with corrupt snapshots and a trimmed log restarts, keeps its log, serves nothing, and
// gets the state from the leader.
func TestAReplicaThatLostItsStateGetsAnImage(t *testing.T) {
	t.Parallel()
	for _, missing := range []bool{false, true} {
		c := clustertest.New(t, 3, clustertest.TrimmedStore())
		c.StartAll()
		c.TrimLogs()
		id := followerID(c)
		c.Stop(id)
		if missing {
			for _, name := range snapshotFiles(c, id) {
				require.NoError(t, c.Disks[id].Remove(name))
			}
		} else {
			spoil(c, id)
		}
		c.Propose("kv", "meanwhile")
		n := c.Start(id)
		log := n.Group("kv").Ledger()
		base, epoch := log.BaseID(), log.EngineEpoch()
		require.NotZero(t, base.Index)
		awaitServing(c, id)
		c.CaughtUp("kv")
		require.Equal(t, c.Leader("kv").Machine().(*clustertest.Tally).All(),
			n.Group("kv").Machine().(*clustertest.Tally).All())
		require.Equal(t, epoch, log.EngineEpoch(), "the log was not replaced")
		require.Eventually(t, func() bool { // A trim may have waited for the new snapshot.
			return log.BaseID() == base || log.BaseID() == c.Leader("kv").Ledger().BaseID()
		}, time.Minute, 10*time.Millisecond, "only committed trims have removed entries")
		require.NoError(t, n.Group("kv").Role().Err)
		c.Stop(id)
		c.Start(id)
		require.NoError(t, c.Nodes[id].Group("kv").Serving(), "it has an image of its own again")
	}
}

// Where only two of three are left and the one that has lost its state is needed for every vote and
// commit, the group works, and it does not lead.
func TestAReplicaThatLostItsStateVotesAndAcknowledges(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, 3, clustertest.TrimmedStore())
	c.StartAll()
	c.TrimLogs()
	lost := followerID(c)
	var others []raft.NodeID
	for _, p := range c.Peers {
		if p.ID != lost {
			others = append(others, p.ID)
		}
	}
	for _, p := range c.Peers {
		c.Stop(p.ID)
	}
	spoil(c, lost)
	alone := c.Start(lost).Group("kv")
	require.ErrorIs(t, alone.Serving(), config.ErrStateLost)
	_, err := alone.Read(clustertest.Context(t))
	require.ErrorIs(t, err, config.ErrStateLost)
	require.ErrorIs(t, alone.WaitApplied(clustertest.Context(t), 1), config.ErrStateLost)
	require.Zero(t, alone.Applied())

	c.Start(others[0])
	out := c.Propose("kv", "with its vote")
	require.Equal(t, others[0], c.Leader("kv").Role().Leader)
	awaitServing(c, lost)
	c.CaughtUp("kv")
	require.GreaterOrEqual(t, alone.Applied(), out.Index)
	all := alone.Machine().(*clustertest.Tally).All()
	require.Equal(t, "with its vote", all[len(all)-1])
}

// The whole log is kept, including the entries after the snapshot: a snapshot does not replace it.
func TestWhatWasAcknowledgedOutlivesTheLossOfTheState(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, 3, clustertest.TrimmedStore())
	c.StartAll()
	c.TrimLogs()
	lost := followerID(c)
	last := c.Propose("kv", "last")
	c.CaughtUp("kv")
	c.Stop(lost)
	spoil(c, lost)
	n := c.Start(lost)
	awaitServing(c, lost)
	c.CaughtUp("kv")
	record, err := n.Group("kv").Ledger().Record(last.Index)
	require.NoError(t, err)
	require.Equal(t, "last", string(record.Body))
	_, err = n.Group("kv").Ledger().Record(1)
	require.ErrorAs(t, err, new(*ledger.CompactedError))
}
