package node_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/offline/offlinetest"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// joiner returns the options of a node with an empty disk that joins through a seed.
func (c *lostCluster) joiner(id, seed node.NodeID) node.Options {
	c.disks[id] = disk.New(9)
	opts := c.options(id)
	opts.Peers, opts.Seeds = nil, []string{"memory:" + string(seed)}
	return opts
}

func (c *lostCluster) join(opts node.Options) *node.Node {
	n := c.startWith(opts)
	n.StartJoin()
	require.NoError(c.t, n.WaitJoined(testContext(c.t)))
	return n
}

// recoverAndStart recovers n1 and lets nodes join it.
func (c *lostCluster) recoverAndStart() *node.Node {
	_, err := c.recover(node.RecoverOptions{})
	require.NoError(c.t, err)
	opts := c.options("n1")
	opts.AllowJoin = true
	return c.startWith(opts)
}

// The checksum chain starts from the cluster's name, on the restored node and on those that join it.
func TestARestoreMayRenameTheCluster(t *testing.T) {
	withLostCluster(t, func(t *testing.T, c *lostCluster) {
		c.disks["a"] = disk.New(8)
		_, err := node.Restore(testContext(t), node.RestoreOptions{
			Dir: "data", ID: "a", Cluster: "renamed", FS: c.disks["a"], Replicas: offlinetest.WholeLogs(c.t, c.disk)})
		require.NoError(t, err)
		first, second := c.options("a"), c.joiner("n1", "a")
		first.Peers, first.AllowJoin = []node.Peer{{ID: "a", Address: "memory:a"}}, true
		first.Cluster, second.Cluster = "renamed", "renamed"
		c.startWith(first)
		c.join(second)
		c.stop("n1")
		second.Transport = c.network.Transport("n1")
		n := c.startWith(second)
		c.caughtUp("kv")
		require.Len(t, n.Group("kv").Machine().(*tally).all(), 40)
		for i, e := range c.entries["log"] {
			rec, err := n.Group("log").Ledger().Record(e.Index)
			require.NoError(t, err)
			require.True(t, rec.Position == e.Position && string(rec.Body) == c.bodies[i], "entry %d", i)
		}
	})
}

func TestOldMembersAreRefusedAndStop(t *testing.T) {
	withLostCluster(t, func(t *testing.T, c *lostCluster) {
		c.recoverAndStart()
		n2, n3 := c.start("n2"), c.start("n3")
		time.Sleep(3 * time.Second)
		_, err := n2.Group("log").Append(testContext(t), node.AppendOptions{}, []byte("split"))
		require.ErrorIs(t, err, node.ErrSuperseded)
		require.Empty(t, n3.Group("log").Role().Leader)
		_, met := n3.Internal().Met("n1")
		require.False(t, met)
		c.stop("n2")
		c.stop("n3")
		_, err = node.Open(c.options("n2"))
		require.ErrorIs(t, err, node.ErrSuperseded)

		// If the recovery was a mistake, an old member can begin a still later timeline.
		report, err := node.Recover(testContext(t), node.RecoverOptions{Dir: "data", FS: c.disks["n2"]})
		require.NoError(t, err)
		require.Greater(t, report.Timeline, c.nodes["n1"].Timeline())
	})
}

// A trial restore that is given a production address must not stop production.
func TestACallFromALaterTimelineStopsNoNode(t *testing.T) {
	withLostCluster(t, func(t *testing.T, c *lostCluster) {
		c.disks["a"] = disk.New(8)
		_, err := node.Restore(testContext(t), node.RestoreOptions{
			Dir: "data", ID: "a", FS: c.disks["a"], Replicas: offlinetest.WholeLogs(c.t, c.disk)})
		require.NoError(t, err)
		c.startAll()
		opts := c.options("a")
		opts.Peers = append(opts.Peers, node.Peer{ID: "a", Address: "memory:a"})
		trial := c.startWith(opts)
		require.NoError(t, trial.Internal().StartInvite("n1", "memory:n1"))
		require.NoError(t, c.nodes["n2"].Internal().StartInvite("a", "memory:a"))
		time.Sleep(3 * time.Second)
		c.stop("a")
		c.propose("log", "production")
		c.caughtUp("log")
	})
}

func TestATrialRestoreInAMembersPlaceStopsNoNode(t *testing.T) {
	withLostCluster(t, func(t *testing.T, c *lostCluster) {
		c.disks["n1"] = disk.New(8)
		lineage := c.start("n2").Lineage()
		c.stop("n2")
		_, err := node.Restore(testContext(t), node.RestoreOptions{
			Dir: "data", FS: c.disks["n1"], Replicas: offlinetest.WholeLogs(c.t, c.disk), Lineage: lineage})
		require.NoError(t, err)
		c.startAll()
		time.Sleep(3 * time.Second)
		c.stop("n1")
		c.propose("log", "production")
		c.disks["n1"] = c.disk
		c.start("n1")
		c.caughtUp("log")
	})
}

// The members know the new learner's directory, and then find it in a later timeline.
func TestANewMemberThatMeetsATrialRestoreStopsNoNode(t *testing.T) {
	withLostCluster(t, func(t *testing.T, c *lostCluster) {
		c.disks["a"] = disk.New(8)
		_, err := node.Restore(testContext(t), node.RestoreOptions{
			Dir: "data", ID: "a", FS: c.disks["a"], Replicas: offlinetest.WholeLogs(c.t, c.disk)})
		require.NoError(t, err)
		c.startAll()
		leader := c.leader("log")
		n4 := c.testCluster.join("n4")
		directory, err := c.nodes[leader.Role().Leader].Invite(testContext(t), "n4", "memory:n4")
		require.NoError(t, err)

		opts := c.options("a")
		opts.Peers = []node.Peer{{ID: "a", Address: "memory:a"}}
		trial := c.startWith(opts)
		for _, p := range c.peers {
			c.network.Cut(p.ID, "n4")
		}
		changeMember(testContext(t), t, leader,
			node.MemberChange{Kind: raft.AddLearner, ID: "n4", Address: "memory:n4", Directory: directory})
		short, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		_, err = trial.Invite(short, "n4", "memory:n4")
		require.Error(t, err, "the first invitation has bound it")
		require.Equal(t, c.nodes["n1"].Lineage(), n4.Lineage())

		c.network.HealAll()
		time.Sleep(10 * time.Second)
		for _, p := range c.peers {
			require.NoError(t, c.nodes[p.ID].Group("log").Role().Err)
		}
		c.stop("a")
		c.stop("n4")
		c.propose("log", "production")
		c.caughtUp("log")
	})
}

// The old members call the survivor by the ID that it got when it rejoined.
func TestOldMembersStopAtASurvivorThatHadRejoined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &lostCluster{testCluster: runningCluster(t)}
		c.wipe("n1")
		require.NoError(t, c.rejoin("n1").WaitJoined(testContext(t)))
		c.requireRunningVote()
		for _, p := range c.peers {
			c.stop(p.ID)
		}
		c.disk = c.disks["n1"]
		c.recoverAndStart()
		c.propose("log", "recovered")
		n2, n3 := c.start("n2"), c.start("n3")
		time.Sleep(3 * time.Second)
		require.ErrorIs(t, n2.Group("log").Role().Err, node.ErrSuperseded)
		require.ErrorIs(t, n3.Group("log").Role().Err, node.ErrSuperseded)
	})
}

// The old members call the address of a new node before the new cluster does.
func TestOldMembersDoNotCaptureANodeThatJoins(t *testing.T) {
	withLostCluster(t, func(t *testing.T, c *lostCluster) {
		first := c.recoverAndStart()
		c.network.Cut("n3", "n1")
		c.start("n3")
		n2 := c.startWith(c.joiner("n2", "n1"))
		time.Sleep(2 * time.Second)
		n2.StartJoin()
		require.NoError(t, n2.WaitJoined(testContext(t)))
		require.Equal(t, first.Timeline(), n2.Timeline())
		time.Sleep(10 * time.Second)
		require.Empty(t, c.nodes["n3"].Group("log").Role().Leader)
		c.network.HealAll()
		time.Sleep(10 * time.Second)
		require.ErrorIs(t, c.nodes["n3"].Group("log").Role().Err, node.ErrSuperseded)
		c.stop("n3")
		c.join(c.joiner("n3", "n1"))
	})
}

func TestAGroupCanBeAddedToARecoveredCluster(t *testing.T) {
	withLostCluster(t, func(t *testing.T, c *lostCluster) {
		c.groups = append(c.groups, node.GroupOptions{ID: 3, Name: "new", SegmentSize: 1 << 16})
		first := c.recoverAndStart()
		c.join(c.joiner("n2", "n1"))
		require.Greater(t, c.propose("new", "entry").Term, first.Timeline())
		c.caughtUp("new")
	})
}

// An old member whose disk was emptied keeps its settings, as a pod does.
func TestAnEmptiedMemberRejoinsARecoveredCluster(t *testing.T) {
	withLostCluster(t, func(t *testing.T, c *lostCluster) {
		first := c.recoverAndStart()
		c.disks["n2"] = disk.New(9)
		opts := c.options("n2")
		opts.Rejoin = true
		require.Equal(t, first.Timeline(), c.join(opts).Timeline())
	})
}
