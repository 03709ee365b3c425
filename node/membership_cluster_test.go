package node_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// ledByFirst starts a cluster whose log group is led by n1, and returns n1's replica.
func ledByFirst(t *testing.T, size int) (*testCluster, *node.Group) {
	c := newTestCluster(t, size, logGroup())
	c.startAll()
	require.NoError(t, c.leader("log").Transfer(testContext(t), "n1"))
	c.propose("log", "first")
	c.caughtUp("log")
	return c, c.nodes["n1"].Group("log")
}

// awaitCatalog waits until every running node can read and change the catalog.
func (c *testCluster) awaitCatalog() {
	c.t.Helper()
	for id, n := range c.nodes {
		_, err := n.ReadCluster(testContext(c.t))
		require.NoError(c.t, err, id)
	}
}

// join starts a node that is no member yet.
func (c *testCluster) join(id raft.NodeID) *node.Node {
	opts := c.options(id)
	opts.Join, opts.Peers, opts.FS = true, []node.Peer{{ID: id, Address: "memory:" + string(id)}}, disk.New(9)
	c.disks[id] = opts.FS.(*disk.Disk)
	return c.startWith(opts)
}

func remove(id raft.NodeID) node.MemberChange {
	return node.MemberChange{Kind: raft.RemoveMember, ID: id}
}
func demote(id raft.NodeID) node.MemberChange {
	return node.MemberChange{Kind: raft.DemoteMember, ID: id}
}

// requireRefused checks that changes are refused for a reason, and that the group is unharmed.
func requireRefused(t *testing.T, g *node.Group, reason string, changes ...node.MemberChange) {
	t.Helper()
	before := g.Members()
	_, err := g.ChangeMembers(testContext(t), changes, nil)
	require.ErrorContains(t, err, reason)
	require.ErrorContains(t, err, "Force")
	require.NotErrorIs(t, err, node.ErrUncertain)
	require.Equal(t, before, g.Members())
	_, err = g.Append(testContext(t), node.AppendOptions{}, []byte("still writable"))
	require.NoError(t, err)
}

func TestAChangeThatLeavesNoReachableMajorityIsRefused(t *testing.T) {
	for name, c := range map[string]struct {
		size int
		// before and after are how long the group is idle before and after the last node stops.
		before, after time.Duration
		changes       []node.MemberChange
	}{
		"remove":            {3, 0, 5 * time.Second, []node.MemberChange{remove("n2")}},
		"demote":            {3, 0, 5 * time.Second, []node.MemberChange{demote("n2")}},
		"the leader itself": {3, 0, 5 * time.Second, []node.MemberChange{remove("n1")}},
		"just died":         {3, 0, 0, []node.MemberChange{remove("n2")}},
		"quiet group":       {3, time.Minute, 0, []node.MemberChange{remove("n2")}},
		"joint":             {5, 0, 0, []node.MemberChange{remove("n2"), demote("n3"), remove("n4")}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster, g := ledByFirst(t, c.size)
				cluster.awaitCatalog() // It begins only while all nodes run.
				dead := cluster.peers[c.size-1].ID
				time.Sleep(c.before)
				cluster.stop(dead)
				time.Sleep(c.after)
				requireRefused(t, g, "no answer from "+string(dead), c.changes...)

				// A removal also waits for the catalog, which may still be replacing the dead node as its leader.
				cluster.awaitCatalog()
				began := time.Now()
				entry, err := g.ChangeMembers(testContext(t), []node.MemberChange{remove(dead)}, nil)
				require.NoError(t, err)
				require.False(t, slices.Contains(entry.Configuration.Voters(), dead))
				require.Less(t, time.Since(began), raft.DefaultHeartbeatInterval, "a safe change waits for no timer")
			})
		})
	}
}

// A new leader has heard from no peer yet, and must not assume that they are alive or dead.
func TestANewLeaderChecksAChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, g := ledByFirst(t, 3)
		c.stop("n3")
		require.NoError(t, g.Transfer(testContext(t), "n2"))
		requireRefused(t, c.leader("log"), "no answer from n3", remove("n1"))
	})
}

func TestAQuietGroupAcceptsASafeChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, g := ledByFirst(t, 3)
		time.Sleep(time.Minute)
		entry, err := g.ChangeMembers(testContext(t), []node.MemberChange{remove("n1")}, nil)
		require.NoError(t, err)
		require.Equal(t, []raft.NodeID{"n2", "n3"}, entry.Configuration.Voters())
	})
}

func TestAVoteIsGivenOnlyToANodeThatAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, g := ledByFirst(t, 1)
		add := node.MemberChange{Kind: raft.AddVoter, ID: "n2", Address: "memory:n2", Directory: c.join("n2").Directory()}
		_, err := c.nodes["n1"].Invite(testContext(t), "n2", add.Address)
		require.NoError(t, err)
		c.stop("n2")
		requireRefused(t, g, "no answer from n2", add)

		learner := add
		learner.Kind = raft.AddLearner
		_, err = g.ChangeMembers(testContext(t), []node.MemberChange{learner}, nil)
		require.NoError(t, err, "a learner need not answer")
		requireRefused(t, g, "no answer from n2", node.MemberChange{Kind: raft.PromoteMember, ID: "n2"})

		// It is not invited: the change names its directory.
		add = node.MemberChange{Kind: raft.AddVoter, ID: "n3", Address: "memory:n3", Directory: c.join("n3").Directory()}
		entry, err := g.ChangeMembers(testContext(t), []node.MemberChange{add}, nil)
		require.NoError(t, err)
		require.Equal(t, []raft.NodeID{"n1", "n3"}, entry.Configuration.Voters())
	})
}

func TestAMemberWithAFullDiskDoesNotCountForAChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, g := ledByFirst(t, 3)
		c.disks["n3"].SetCapacity(1)
		for full := false; !full; full, _ = c.nodes["n3"].Group("log").NoSpace() {
			_, err := g.Append(testContext(t), node.AppendOptions{}, make([]byte, 8000))
			require.NoError(t, err)
			time.Sleep(20 * time.Millisecond)
		}
		requireRefused(t, g, "no disk space on n3", remove("n2"))
		_, err := g.ChangeMembers(testContext(t), []node.MemberChange{remove("n3")}, nil)
		require.NoError(t, err)
	})
}
