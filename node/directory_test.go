package node_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/offline/offlinetest"
	"github.com/ledgerkv/ledgerkv/node"
)

func TestARestoredDirectoryDescribesItself(t *testing.T) {
	clustertest.WithLost(t, func(t *testing.T, lost *clustertest.Lost) {
		c, files := cluster{lost.Cluster}, disk.New(8)
		_, err := node.ReadIdentity(files, "data")
		require.ErrorIs(t, err, fs.ErrNotExist)
		timeline, err := node.Restore(clustertest.Context(t), node.RestoreOptions{
			Dir: "data", FS: files, Replicas: offlinetest.WholeLogs(t, lost.Disk), Rehearsal: true,
		})
		require.NoError(t, err)
		require.ErrorContains(t, node.Reinstate(files, "data"), "no peer has stopped the node")

		id, err := node.ReadIdentity(files, "data")
		require.NoError(t, err)
		require.Equal(t, node.ClusterID("ledgerkv"), id.Cluster)
		require.Equal(t, node.NodeID("n1"), id.MemberID())
		require.Equal(t, timeline, id.Timeline)
		require.True(t, id.Admitted)
		require.Equal(t, []node.HeldGroup{
			{ID: 1, Name: "kv", Machine: true, SegmentSize: 1 << 16}, {ID: 2, Name: "log", SegmentSize: 1 << 16},
		}, id.Groups)

		c.Disks["n1"] = files
		n := c.start("n1")
		require.Equal(t, timeline, n.Timeline())
		require.True(t, n.Rehearsal())
	})
}

func TestARejoinedDirectoryIsAMemberUnderAnotherID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Running(t)
		c.Wipe("n2")
		n := c.Rejoin("n2")
		require.NoError(t, n.WaitJoined(clustertest.Context(t)))
		id, err := node.ReadIdentity(c.Disks["n2"], "data")
		require.NoError(t, err)
		require.True(t, id.Rejoined && id.Joined)
		require.Equal(t, node.NodeID("n2"), id.Node)
		require.Equal(t, n.Directory(), id.Directory)
		require.Equal(t, n.ID(), id.MemberID())
	})
}
