package replica_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/raft"
)

func TestAFollowerChangesTheMembersOfAllGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.StoreGroup(), clustertest.LogGroup())
		clustertest.TwoLeaders(t, c)
		add := raft.MemberChange{Kind: raft.AddLearner, ID: "n4", Address: "memory:n4", Promote: true}
		err := c.ChangeAll("n3", nil, add)
		require.ErrorContains(t, err, "n4 at memory:n4 could not be invited")
		require.NotErrorIs(t, err, config.ErrUncertain)

		c.Join("n4")
		require.NoError(t, c.ChangeAll("n3", nil, add))
		_, err = c.Nodes["n1"].Group("log").ChangeMembers(clustertest.Context(t), []raft.MemberChange{add}, nil)
		require.NoError(t, err, "a program that goes on to change each group")
		time.Sleep(time.Second)
		c.RequireVoters("n3", "n1", "n2", "n3", "n4")

		c.Stop("n1") // the call waits for the next leader
		time.Sleep(time.Millisecond)
		require.NoError(t, c.ChangeAll("n3", nil, clustertest.Remove("n1")))
		c.RequireVoters("n3", "n2", "n3", "n4")

		require.NoError(t, c.ChangeAll("n3", nil, clustertest.Remove("n3")))
		require.NoError(t, c.ChangeAll("n3", nil, clustertest.Remove("n3")), "on the node that is gone")
		time.Sleep(5 * time.Second)
		c.RequireVoters("n2", "n2", "n4")
		require.ErrorContains(t, c.ChangeAll("n3", nil, clustertest.Remove("n2")), "only a member")
	})
}

func TestForwardedRefusalsKeepTheirTypes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.StoreGroup(), clustertest.LogGroup())
		clustertest.TwoLeaders(t, c)
		stale := c.Nodes["n3"].Group("kv").Members().ID
		require.NoError(t, c.ChangeAll("n3", &stale, raft.MemberChange{Kind: raft.SetPriority, ID: "n3"}))
		require.ErrorAs(t, c.ChangeAll("n3", &stale, clustertest.Demote("n2")), new(*raft.ConfigurationChangedError))

		var refused *raft.ChangeError
		require.ErrorAs(t, c.ChangeAll("n3", nil, clustertest.Demote("n2"), clustertest.Demote("n9")), &refused)
		require.Equal(t, raft.ChangeError{Position: 1, Change: clustertest.Demote("n9"), Reason: refused.Reason},
			*refused)
		require.ErrorIs(t, c.ChangeAll("n3", nil, clustertest.Remove("n1"), clustertest.Remove("n2"),
			clustertest.Remove("n3")), raft.ErrNoVoterLeft)
		c.RequireVoters("n3", "n1", "n2", "n3")

		c.Stop("n3")
		_, err := c.Nodes["n2"].Group("kv").ChangeMembers(clustertest.Context(t),
			[]raft.MemberChange{clustertest.Remove("n2")}, nil)
		require.ErrorIs(t, err, config.ErrNoMajority)
		require.ErrorContains(t, err, "no answer from n3")
	})
}

func TestARefusalByOneGroupChangesNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.StoreGroup(), clustertest.LogGroup())
		clustertest.TwoLeaders(t, c)
		clustertest.ChangeMember(clustertest.Context(t), t, c.Nodes["n1"].Group("log"), clustertest.Remove("n3"))
		err := c.ChangeAll("n1", nil, clustertest.Demote("n3"))
		require.ErrorContains(t, err, `group "log"`)
		require.NotErrorIs(t, err, config.ErrUncertain)
		require.True(t, c.Nodes["n1"].Group("kv").Members().Configuration.IsVoter("n3"))

		// n3 is in one group only, and finds the other one's leader among its peers.
		require.NoError(t, c.ChangeAll("n3", nil,
			raft.MemberChange{Kind: raft.AddVoter, ID: "n3", Address: "memory:n3"}))
		c.RequireVoters("n2", "n1", "n2", "n3")
	})
}

// A new node replays configurations from before it was added. They don't mean that it was removed.
func TestANodeThatIsCatchingUpCanRemoveItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := clustertest.LogGroup()
		log.AppendBytes, log.UnsyncedBytes = 4096, 64<<10
		c := clustertest.New(t, 3, log)
		c.StartAll()
		leader := c.Leader("log")
		clustertest.ChangeMember(clustertest.Context(t), t, leader,
			raft.MemberChange{Kind: raft.SetPriority, ID: "n1", Priority: 1})
		for range 128 {
			c.Propose("log", strings.Repeat("x", 8<<10))
		}
		small, opts := disk.New(9), c.Options("n4")
		small.SetCapacity(512 << 10)
		opts.Join, opts.Peers, opts.FS = true, nil, small
		g := c.StartWith(opts).Group("log")
		clustertest.ChangeMember(clustertest.Context(t), t, leader,
			raft.MemberChange{Kind: raft.AddLearner, ID: "n4", Address: "memory:n4"})
		time.Sleep(time.Second)
		require.Equal(t, 3, len(g.Members().Configuration.Members), "n4 has no room for the entry that adds it")
		require.Len(t, leader.Members().Configuration.Members, 4)

		clustertest.ChangeMember(clustertest.Context(t), t, g, clustertest.Remove("n4"))
		require.Len(t, leader.Members().Configuration.Members, 3)
	})
}

// afterFirstChange is a context that ends once a group has lost a voter.
type afterFirstChange struct {
	context.Context
	first *replica.Group
}

func (c afterFirstChange) Err() error {
	if len(c.first.Members().Configuration.Voters()) < 3 {
		return context.Canceled
	}
	return nil
}

func TestAPartialChangeNamesItsGroupsAndCanBeRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.StoreGroup(), clustertest.LogGroup())
		clustertest.TwoLeaders(t, c)
		groups := c.Nodes["n1"].Groups()
		seen := groups[0].Members().ID
		ctx := afterFirstChange{t.Context(), groups[0]}
		_, err := replica.ChangeMembers(ctx, groups, []raft.MemberChange{clustertest.Demote("n3")}, &seen)
		require.ErrorIs(t, err, config.ErrUncertain)
		require.ErrorContains(t, err, `changed in "kv" but not yet in "log"`)
		require.NotContains(t, err.Error(), "nothing was done")

		require.NoError(t, c.ChangeAll("n1", &seen, clustertest.Demote("n3")))
		c.RequireVoters("n1", "n1", "n2")
	})
}

func TestANodeThatIsOnlyInvitedCannotAddItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := clustertest.LedByFirst(t, 3)
		c.Join("n4")
		_, err := c.Nodes["n1"].Invite(clustertest.Context(t), "n4", "memory:n4")
		require.NoError(t, err)
		time.Sleep(time.Second) // Invite returns after the first connection; the refusal may need another.
		err = c.ChangeAll("n4", nil, raft.MemberChange{Kind: raft.AddVoter, ID: "n4", Address: "memory:n4"})
		require.ErrorContains(t, err, "only a member")
		c.RequireVoters("n1", "n1", "n2", "n3")
	})
}
