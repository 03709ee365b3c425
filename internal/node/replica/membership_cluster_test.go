package replica_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/raft"
)

// awaitCatalog waits until every running node can read and change the catalog.
func awaitCatalog(c *clustertest.Cluster) {
	c.T.Helper()
	for id, n := range c.Nodes {
		_, err := n.ReadCluster(clustertest.Context(c.T))
		require.NoError(c.T, err, id)
	}
}

// requireRefused checks that changes are refused for a reason, and that the group is unharmed.
func requireRefused(t *testing.T, g *replica.Group, reason string, changes ...raft.MemberChange) {
	t.Helper()
	before := g.Members()
	_, err := g.ChangeMembers(clustertest.Context(t), changes, nil)
	require.ErrorContains(t, err, reason)
	require.ErrorContains(t, err, "Force")
	require.NotErrorIs(t, err, config.ErrUncertain)
	require.Equal(t, before, g.Members())
	_, err = g.Append(clustertest.Context(t), replica.AppendOptions{}, []byte("still writable"))
	require.NoError(t, err)
}

func TestAChangeThatLeavesNoReachableMajorityIsRefused(t *testing.T) {
	for name, c := range map[string]struct {
		size int
		// before and after are how long the group is idle before and after the last node stops.
		before, after time.Duration
		changes       []raft.MemberChange
	}{
		"remove":            {3, 0, 5 * time.Second, []raft.MemberChange{clustertest.Remove("n2")}},
		"demote":            {3, 0, 5 * time.Second, []raft.MemberChange{clustertest.Demote("n2")}},
		"the leader itself": {3, 0, 5 * time.Second, []raft.MemberChange{clustertest.Remove("n1")}},
		"just died":         {3, 0, 0, []raft.MemberChange{clustertest.Remove("n2")}},
		"quiet group":       {3, time.Minute, 0, []raft.MemberChange{clustertest.Remove("n2")}},
		"joint": {5, 0, 0, []raft.MemberChange{clustertest.Remove("n2"), clustertest.Demote("n3"),
			clustertest.Remove("n4")}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster, g := clustertest.LedByFirst(t, c.size)
				awaitCatalog(cluster) // It begins only while all nodes run.
				dead := cluster.Peers[c.size-1].ID
				time.Sleep(c.before)
				cluster.Stop(dead)
				time.Sleep(c.after)
				requireRefused(t, g, "no answer from "+string(dead), c.changes...)

				// A removal also waits for the catalog, which may still be replacing the dead node as its leader.
				awaitCatalog(cluster)
				began := time.Now()
				entry, err := g.ChangeMembers(clustertest.Context(t), []raft.MemberChange{clustertest.Remove(dead)},
					nil)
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
		c, g := clustertest.LedByFirst(t, 3)
		c.Stop("n3")
		require.NoError(t, g.Transfer(clustertest.Context(t), "n2"))
		requireRefused(t, c.Leader("log"), "no answer from n3", clustertest.Remove("n1"))
	})
}

func TestAQuietGroupAcceptsASafeChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, g := clustertest.LedByFirst(t, 3)
		time.Sleep(time.Minute)
		entry, err := g.ChangeMembers(clustertest.Context(t), []raft.MemberChange{clustertest.Remove("n1")}, nil)
		require.NoError(t, err)
		require.Equal(t, []raft.NodeID{"n2", "n3"}, entry.Configuration.Voters())
	})
}

func TestAVoteIsGivenOnlyToANodeThatAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, g := clustertest.LedByFirst(t, 1)
		add := raft.MemberChange{Kind: raft.AddVoter, ID: "n2", Address: "memory:n2",
			Directory: c.Join("n2").Directory()}
		_, err := c.Nodes["n1"].Invite(clustertest.Context(t), "n2", add.Address)
		require.NoError(t, err)
		c.Stop("n2")
		requireRefused(t, g, "no answer from n2", add)

		learner := add
		learner.Kind = raft.AddLearner
		_, err = g.ChangeMembers(clustertest.Context(t), []raft.MemberChange{learner}, nil)
		require.NoError(t, err, "a learner need not answer")
		requireRefused(t, g, "no answer from n2", raft.MemberChange{Kind: raft.PromoteMember, ID: "n2"})

		// It is not invited: the change names its directory.
		add = raft.MemberChange{Kind: raft.AddVoter, ID: "n3", Address: "memory:n3",
			Directory: c.Join("n3").Directory()}
		entry, err := g.ChangeMembers(clustertest.Context(t), []raft.MemberChange{add}, nil)
		require.NoError(t, err)
		require.Equal(t, []raft.NodeID{"n1", "n3"}, entry.Configuration.Voters())
	})
}

func TestAMemberWithAFullDiskDoesNotCountForAChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, g := clustertest.LedByFirst(t, 3)
		c.Disks["n3"].SetCapacity(1)
		for full := false; !full; full, _ = c.Nodes["n3"].Group("log").NoSpace() {
			_, err := g.Append(clustertest.Context(t), replica.AppendOptions{}, make([]byte, 8000))
			require.NoError(t, err)
			time.Sleep(20 * time.Millisecond)
		}
		requireRefused(t, g, "no disk space on n3", clustertest.Remove("n2"))
		_, err := g.ChangeMembers(clustertest.Context(t), []raft.MemberChange{clustertest.Remove("n3")}, nil)
		require.NoError(t, err)
	})
}
