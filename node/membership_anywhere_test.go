package node_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// twoLeaders starts three nodes with a store that n1 leads and a log that n2 leads.
func twoLeaders(t *testing.T, c *testCluster) {
	for _, p := range c.peers {
		if c.nodes[p.ID] == nil {
			c.start(p.ID)
		}
	}
	require.NoError(t, c.leader("kv").Transfer(testContext(t), "n1"))
	require.NoError(t, c.leader("log").Transfer(testContext(t), "n2"))
	time.Sleep(time.Second)
}

func (c *testCluster) changeAll(on node.NodeID, seen *node.EntryID, changes ...node.MemberChange) error {
	ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Second)
	defer cancel()
	_, err := node.ChangeMembers(ctx, c.nodes[on].Groups(), changes, seen)
	return err
}

func (c *testCluster) requireVoters(on node.NodeID, want ...node.NodeID) {
	c.t.Helper()
	for _, g := range c.nodes[on].Groups() {
		require.Equal(c.t, want, g.Members().Configuration.Voters(), g.Name())
	}
}

func TestAFollowerChangesTheMembersOfAllGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, storeGroup(), logGroup())
		twoLeaders(t, c)
		add := node.MemberChange{Kind: raft.AddLearner, ID: "n4", Address: "memory:n4", Promote: true}
		err := c.changeAll("n3", nil, add)
		require.ErrorContains(t, err, "n4 at memory:n4 could not be invited")
		require.NotErrorIs(t, err, node.ErrUncertain)

		c.join("n4")
		require.NoError(t, c.changeAll("n3", nil, add))
		_, err = c.nodes["n1"].Group("log").ChangeMembers(testContext(t), []node.MemberChange{add}, nil)
		require.NoError(t, err, "a program that goes on to change each group")
		time.Sleep(time.Second)
		c.requireVoters("n3", "n1", "n2", "n3", "n4")

		c.stop("n1") // the call waits for the next leader
		time.Sleep(time.Millisecond)
		require.NoError(t, c.changeAll("n3", nil, remove("n1")))
		c.requireVoters("n3", "n2", "n3", "n4")

		require.NoError(t, c.changeAll("n3", nil, remove("n3")))
		require.NoError(t, c.changeAll("n3", nil, remove("n3")), "on the node that is gone")
		time.Sleep(5 * time.Second)
		c.requireVoters("n2", "n2", "n4")
		require.ErrorContains(t, c.changeAll("n3", nil, remove("n2")), "only a member")
	})
}

func TestForwardedRefusalsKeepTheirTypes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, storeGroup(), logGroup())
		twoLeaders(t, c)
		stale := c.nodes["n3"].Group("kv").Members().ID
		require.NoError(t, c.changeAll("n3", &stale, node.MemberChange{Kind: raft.SetPriority, ID: "n3"}))
		require.ErrorAs(t, c.changeAll("n3", &stale, demote("n2")), new(*raft.ConfigurationChangedError))

		var refused *raft.ChangeError
		require.ErrorAs(t, c.changeAll("n3", nil, demote("n2"), demote("n9")), &refused)
		require.Equal(t, raft.ChangeError{Position: 1, Change: demote("n9"), Reason: refused.Reason}, *refused)
		require.ErrorIs(t, c.changeAll("n3", nil, remove("n1"), remove("n2"), remove("n3")), raft.ErrNoVoterLeft)
		c.requireVoters("n3", "n1", "n2", "n3")

		c.stop("n3")
		_, err := c.nodes["n2"].Group("kv").ChangeMembers(testContext(t), []node.MemberChange{remove("n2")}, nil)
		require.ErrorIs(t, err, node.ErrNoMajority)
		require.ErrorContains(t, err, "no answer from n3")
	})
}

func TestARefusalByOneGroupChangesNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, storeGroup(), logGroup())
		twoLeaders(t, c)
		changeMember(testContext(t), t, c.nodes["n1"].Group("log"), remove("n3"))
		err := c.changeAll("n1", nil, demote("n3"))
		require.ErrorContains(t, err, `group "log"`)
		require.NotErrorIs(t, err, node.ErrUncertain)
		require.True(t, c.nodes["n1"].Group("kv").Members().Configuration.IsVoter("n3"))

		// n3 is in one group only, and finds the other one's leader among its peers.
		require.NoError(t, c.changeAll("n3", nil, node.MemberChange{Kind: raft.AddVoter, ID: "n3", Address: "memory:n3"}))
		c.requireVoters("n2", "n1", "n2", "n3")
	})
}

// A new node replays configurations from before it was added. They don't mean that it was removed.
func TestANodeThatIsCatchingUpCanRemoveItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := logGroup()
		log.AppendBytes, log.UnsyncedBytes = 4096, 64<<10
		c := newTestCluster(t, 3, log)
		c.startAll()
		leader := c.leader("log")
		changeMember(testContext(t), t, leader, node.MemberChange{Kind: raft.SetPriority, ID: "n1", Priority: 1})
		for range 128 {
			c.propose("log", strings.Repeat("x", 8<<10))
		}
		small, opts := disk.New(9), c.options("n4")
		small.SetCapacity(512 << 10)
		opts.Join, opts.Peers, opts.FS = true, nil, small
		g := c.startWith(opts).Group("log")
		changeMember(testContext(t), t, leader, node.MemberChange{Kind: raft.AddLearner, ID: "n4", Address: "memory:n4"})
		time.Sleep(time.Second)
		require.Equal(t, 3, len(g.Members().Configuration.Members), "n4 has no room for the entry that adds it")
		require.Len(t, leader.Members().Configuration.Members, 4)

		changeMember(testContext(t), t, g, remove("n4"))
		require.Len(t, leader.Members().Configuration.Members, 3)
	})
}

// afterFirstChange is a context that ends once a group has lost a voter.
type afterFirstChange struct {
	context.Context
	first *node.Group
}

func (c afterFirstChange) Err() error {
	if len(c.first.Members().Configuration.Voters()) < 3 {
		return context.Canceled
	}
	return nil
}

func TestAPartialChangeNamesItsGroupsAndCanBeRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, storeGroup(), logGroup())
		twoLeaders(t, c)
		groups := c.nodes["n1"].Groups()
		seen := groups[0].Members().ID
		ctx := afterFirstChange{t.Context(), groups[0]}
		_, err := node.ChangeMembers(ctx, groups, []node.MemberChange{demote("n3")}, &seen)
		require.ErrorIs(t, err, node.ErrUncertain)
		require.ErrorContains(t, err, `changed in "kv" but not yet in "log"`)
		require.NotContains(t, err.Error(), "nothing was done")

		require.NoError(t, c.changeAll("n1", &seen, demote("n3")))
		c.requireVoters("n1", "n1", "n2")
	})
}

func TestANodeThatIsOnlyInvitedCannotAddItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := ledByFirst(t, 3)
		c.join("n4")
		_, err := c.nodes["n1"].Invite(testContext(t), "n4", "memory:n4")
		require.NoError(t, err)
		time.Sleep(time.Second) // Invite returns after the first connection; the refusal may need another.
		err = c.changeAll("n4", nil, node.MemberChange{Kind: raft.AddVoter, ID: "n4", Address: "memory:n4"})
		require.ErrorContains(t, err, "only a member")
		c.requireVoters("n1", "n1", "n2", "n3")
	})
}
