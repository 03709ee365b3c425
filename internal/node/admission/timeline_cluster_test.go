package admission_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/controller"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/offline/offlinetest"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// joinerOptions returns the options of a node with an empty disk that joins through a seed.
func joinerOptions(c *clustertest.Lost, id, seed raft.NodeID) config.Options {
	c.Disks[id] = disk.New(9)
	opts := c.Options(id)
	opts.Peers, opts.Seeds = nil, []string{"memory:" + string(seed)}
	return opts
}

func joinWith(c *clustertest.Lost, opts config.Options) *instance.Node {
	n := c.StartWith(opts)
	n.StartJoin()
	require.NoError(c.T, n.WaitJoined(clustertest.Context(c.T)))
	return n
}

// The checksum chain starts from the cluster's name, on the restored node and on those that join it.
func TestARestoreMayRenameTheCluster(t *testing.T) {
	clustertest.WithLost(t, func(t *testing.T, c *clustertest.Lost) {
		c.Disks["a"] = disk.New(8)
		_, err := controller.Restore(clustertest.Context(t), model.RestoreOptions{
			Dir: "data", ID: "a", Cluster: "renamed", FS: c.Disks["a"], Replicas: offlinetest.WholeLogs(c.T, c.Disk)})
		require.NoError(t, err)
		first, second := c.Options("a"), joinerOptions(c, "n1", "a")
		first.Peers, first.AllowJoin = []model.Peer{{ID: "a", Address: "memory:a"}}, true
		first.Cluster, second.Cluster = "renamed", "renamed"
		c.StartWith(first)
		joinWith(c, second)
		c.Stop("n1")
		second.Transport = c.Network.Transport("n1")
		n := c.StartWith(second)
		c.CaughtUp("kv")
		require.Len(t, n.Group("kv").Machine().(*clustertest.Tally).All(), 40)
		for i, e := range c.Entries["log"] {
			rec, err := n.Group("log").Ledger().Record(e.Index)
			require.NoError(t, err)
			require.True(t, rec.Position == e.Position && string(rec.Body) == c.Bodies[i], "entry %d", i)
		}
	})
}

func TestOldMembersAreRefusedAndStop(t *testing.T) {
	clustertest.WithLost(t, func(t *testing.T, c *clustertest.Lost) {
		c.RecoverAndStart()
		n2, n3 := c.Start("n2"), c.Start("n3")
		time.Sleep(3 * time.Second)
		_, err := n2.Group("log").Append(clustertest.Context(t), replica.AppendOptions{}, []byte("split"))
		require.ErrorIs(t, err, config.ErrSuperseded)
		require.Empty(t, n3.Group("log").Role().Leader)
		_, met := n3.Harness().Met("n1")
		require.False(t, met)
		c.Stop("n2")
		c.Stop("n3")
		_, err = instance.Open(c.Options("n2"))
		require.ErrorIs(t, err, config.ErrSuperseded)

		// If the recovery was a mistake, an old member can begin a still later timeline.
		report, err := controller.Recover(clustertest.Context(t),
			controller.RecoverOptions{Dir: "data", FS: c.Disks["n2"]})
		require.NoError(t, err)
		require.Greater(t, report.Timeline, c.Nodes["n1"].Timeline())
	})
}

// A trial restore that is given a production address must not stop production.
func TestACallFromALaterTimelineStopsNoNode(t *testing.T) {
	clustertest.WithLost(t, func(t *testing.T, c *clustertest.Lost) {
		c.Disks["a"] = disk.New(8)
		_, err := controller.Restore(clustertest.Context(t), model.RestoreOptions{
			Dir: "data", ID: "a", FS: c.Disks["a"], Replicas: offlinetest.WholeLogs(c.T, c.Disk)})
		require.NoError(t, err)
		c.StartAll()
		opts := c.Options("a")
		opts.Peers = append(opts.Peers, model.Peer{ID: "a", Address: "memory:a"})
		trial := c.StartWith(opts)
		require.NoError(t, trial.Harness().StartInvite("n1", "memory:n1"))
		require.NoError(t, c.Nodes["n2"].Harness().StartInvite("a", "memory:a"))
		time.Sleep(3 * time.Second)
		c.Stop("a")
		c.Propose("log", "production")
		c.CaughtUp("log")
	})
}

func TestATrialRestoreInAMembersPlaceStopsNoNode(t *testing.T) {
	clustertest.WithLost(t, func(t *testing.T, c *clustertest.Lost) {
		c.Disks["n1"] = disk.New(8)
		lineage := c.Start("n2").Lineage()
		c.Stop("n2")
		_, err := controller.Restore(clustertest.Context(t), model.RestoreOptions{
			Dir: "data", FS: c.Disks["n1"], Replicas: offlinetest.WholeLogs(c.T, c.Disk), Lineage: lineage})
		require.NoError(t, err)
		c.StartAll()
		time.Sleep(3 * time.Second)
		c.Stop("n1")
		c.Propose("log", "production")
		c.Disks["n1"] = c.Disk
		c.Start("n1")
		c.CaughtUp("log")
	})
}

// The members know the new learner's directory, and then find it in a later timeline.
func TestANewMemberThatMeetsATrialRestoreStopsNoNode(t *testing.T) {
	clustertest.WithLost(t, func(t *testing.T, c *clustertest.Lost) {
		c.Disks["a"] = disk.New(8)
		_, err := controller.Restore(clustertest.Context(t), model.RestoreOptions{
			Dir: "data", ID: "a", FS: c.Disks["a"], Replicas: offlinetest.WholeLogs(c.T, c.Disk)})
		require.NoError(t, err)
		c.StartAll()
		leader := c.Leader("log")
		n4 := c.Cluster.Join("n4")
		directory, err := c.Nodes[leader.Role().Leader].Invite(clustertest.Context(t), "n4", "memory:n4")
		require.NoError(t, err)

		opts := c.Options("a")
		opts.Peers = []model.Peer{{ID: "a", Address: "memory:a"}}
		trial := c.StartWith(opts)
		for _, p := range c.Peers {
			c.Network.Cut(p.ID, "n4")
		}
		clustertest.ChangeMember(clustertest.Context(t), t, leader,
			raft.MemberChange{Kind: raft.AddLearner, ID: "n4", Address: "memory:n4", Directory: directory})
		short, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		_, err = trial.Invite(short, "n4", "memory:n4")
		require.Error(t, err, "the first invitation has bound it")
		require.Equal(t, c.Nodes["n1"].Lineage(), n4.Lineage())

		c.Network.HealAll()
		time.Sleep(10 * time.Second)
		for _, p := range c.Peers {
			require.NoError(t, c.Nodes[p.ID].Group("log").Role().Err)
		}
		c.Stop("a")
		c.Stop("n4")
		c.Propose("log", "production")
		c.CaughtUp("log")
	})
}

// The old members call the survivor by the ID that it got when it rejoined.
func TestOldMembersStopAtASurvivorThatHadRejoined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &clustertest.Lost{Cluster: clustertest.Running(t)}
		c.Wipe("n1")
		require.NoError(t, c.Rejoin("n1").WaitJoined(clustertest.Context(t)))
		c.RequireRunningVote()
		for _, p := range c.Peers {
			c.Stop(p.ID)
		}
		c.Disk = c.Disks["n1"]
		c.RecoverAndStart()
		c.Propose("log", "recovered")
		n2, n3 := c.Start("n2"), c.Start("n3")
		time.Sleep(3 * time.Second)
		require.ErrorIs(t, n2.Group("log").Role().Err, config.ErrSuperseded)
		require.ErrorIs(t, n3.Group("log").Role().Err, config.ErrSuperseded)
	})
}

// The old members call the address of a new node before the new cluster does.
func TestOldMembersDoNotCaptureANodeThatJoins(t *testing.T) {
	clustertest.WithLost(t, func(t *testing.T, c *clustertest.Lost) {
		first := c.RecoverAndStart()
		c.Network.Cut("n3", "n1")
		c.Start("n3")
		n2 := c.StartWith(joinerOptions(c, "n2", "n1"))
		time.Sleep(2 * time.Second)
		n2.StartJoin()
		require.NoError(t, n2.WaitJoined(clustertest.Context(t)))
		require.Equal(t, first.Timeline(), n2.Timeline())
		time.Sleep(10 * time.Second)
		require.Empty(t, c.Nodes["n3"].Group("log").Role().Leader)
		c.Network.HealAll()
		time.Sleep(10 * time.Second)
		require.ErrorIs(t, c.Nodes["n3"].Group("log").Role().Err, config.ErrSuperseded)
		c.Stop("n3")
		joinWith(c, joinerOptions(c, "n3", "n1"))
	})
}

func TestAGroupCanBeAddedToARecoveredCluster(t *testing.T) {
	clustertest.WithLost(t, func(t *testing.T, c *clustertest.Lost) {
		c.Groups = append(c.Groups, config.GroupOptions{ID: 3, Name: "new", SegmentSize: 1 << 16})
		first := c.RecoverAndStart()
		joinWith(c, joinerOptions(c, "n2", "n1"))
		require.Greater(t, c.Propose("new", "entry").Term, first.Timeline())
		c.CaughtUp("new")
	})
}

// An old member whose disk was emptied keeps its settings, as a pod does.
func TestAnEmptiedMemberRejoinsARecoveredCluster(t *testing.T) {
	clustertest.WithLost(t, func(t *testing.T, c *clustertest.Lost) {
		first := c.RecoverAndStart()
		c.Disks["n2"] = disk.New(9)
		opts := c.Options("n2")
		opts.Rejoin = true
		require.Equal(t, first.Timeline(), joinWith(c, opts).Timeline())
	})
}
