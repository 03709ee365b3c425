package controller_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// placeJobs creates the group "jobs" on n1 alone.
func placeJobs(c *clustertest.Seeded) *replica.Group {
	spec := model.NewGroup{Name: "jobs", SegmentSize: 1 << 16, Nodes: []raft.NodeID{"n1"}}
	_, err := c.Nodes["n1"].CreateGroup(clustertest.Context(c.T), spec)
	require.NoError(c.T, err)
	c.AppendTo("n1", "jobs", "first")
	return c.Nodes["n1"].Group("jobs")
}

func TestANodeGetsAPlacedReplicaBeforeItsVote(t *testing.T) {
	type calls = [][]raft.MemberChange
	voter := func(id raft.NodeID) raft.MemberChange {
		return raft.MemberChange{Kind: raft.AddVoter, ID: id, Address: "memory:" + string(id)}
	}
	learner := raft.MemberChange{Kind: raft.AddLearner, ID: "n2", Address: "memory:n2"}
	successor := raft.MemberChange{Kind: raft.AddLearner, ID: "n2", Address: "memory:n2", Promote: true, Replaces: "n1"}
	promote := raft.MemberChange{Kind: raft.PromoteMember, ID: "n2"}
	for name, test := range map[string]struct {
		calls calls
		want  []raft.NodeID
	}{
		"add":      {calls{{voter("n2")}}, []raft.NodeID{"n1", "n2"}},
		"add two":  {calls{{voter("n2"), voter("n3")}}, []raft.NodeID{"n1", "n2", "n3"}},
		"add back": {calls{{voter("n2")}, {clustertest.Remove("n2")}, {voter("n2")}}, []raft.NodeID{"n1", "n2"}},
		"swap":     {calls{{voter("n2"), clustertest.Remove("n1")}}, []raft.NodeID{"n2"}},
		"promote":  {calls{{learner}, {promote}}, []raft.NodeID{"n1", "n2"}},
		"replace":  {calls{{successor}, {promote}}, []raft.NodeID{"n2"}},
	} {
		for _, voters := range []int{0, 3} {
			for _, force := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s,voters=%d,force=%v", name, voters, force), func(t *testing.T) {
					clustertest.WithThree(t, func(o *config.Options) { o.Voters = voters },
						func(t *testing.T, c *clustertest.Seeded) {
							g := placeJobs(c)
							for _, changes := range test.calls {
								changes[0].Force = force
								_, err := g.ChangeMembers(clustertest.Context(t), changes, nil)
								require.NoError(t, err)
							}
							time.Sleep(5 * time.Second)
							require.Equal(t, test.want, c.Holders("jobs"))
							require.Equal(t, test.want, c.Nodes["n2"].Group("jobs").Members().Configuration.Voters())
							c.AppendTo("n2", "jobs", "second")
						})
				})
			}
		}
	}
}

func TestForceDoesNotMakeAGroupDependOnAMissingReplica(t *testing.T) {
	clustertest.WithThree(t, clustertest.BySeeds, func(t *testing.T, c *clustertest.Seeded) {
		g, ctx := placeJobs(c), clustertest.Context(t)
		add := raft.MemberChange{Kind: raft.AddVoter, ID: "n2", Address: "memory:n2", Force: true}
		pending, err := g.SubmitChange([]raft.MemberChange{add}, nil)
		require.NoError(t, err)
		_, err = pending.Wait(ctx)
		require.ErrorAs(t, err, new(*raft.ChangeError))
		_, err = g.ChangeMembers(ctx, []raft.MemberChange{add, {Kind: raft.DemoteMember, ID: "n3"}}, nil)
		require.ErrorAs(t, err, new(*raft.ChangeError))
		require.Len(t, g.Members().Configuration.Members, 1)

		known, _ := c.Nodes["n1"].Harness().Met("n2")
		add.Directory = known
		c.Stop("n2")
		brief, cancel := context.WithTimeout(ctx, 3*time.Second)
		defer cancel()
		_, err = g.ChangeMembers(brief, []raft.MemberChange{add}, nil)
		require.ErrorIs(t, err, config.ErrUncertain)
		c.AppendTo("n1", "jobs", "second")
		c.Run("n2")
		time.Sleep(10 * time.Second)
		require.Equal(t, []raft.NodeID{"n1", "n2"}, g.Members().Configuration.Voters())
	})
}

func TestAConditionalSwapYieldsToAChangeBetweenItsSteps(t *testing.T) {
	for _, overtaken := range []bool{false, true} {
		clustertest.WithThree(t, clustertest.BySeeds, func(t *testing.T, c *clustertest.Seeded) {
			g, ctx := placeJobs(c), clustertest.Context(t)
			add := raft.MemberChange{Kind: raft.AddVoter, ID: "n2", Address: "memory:n2", Force: true}
			add.Directory, _ = c.Nodes["n1"].Harness().Met("n2")
			c.Stop("n2")
			swapped := make(chan error, 1)
			go func() {
				_, err := g.ChangeMembers(ctx, []raft.MemberChange{add, clustertest.Remove("n1")}, new(g.Members().ID))
				swapped <- err
			}()
			time.Sleep(time.Second)
			if overtaken {
				other := raft.MemberChange{Kind: raft.AddLearner, ID: "n3", Address: "memory:n3"}
				_, err := g.ChangeMembers(ctx, []raft.MemberChange{other}, nil)
				require.NoError(t, err)
			}
			c.Run("n2")
			err := <-swapped
			require.Equal(t, overtaken, err != nil, "%v", err)
			time.Sleep(5 * time.Second)
			require.Equal(t, overtaken, c.Nodes["n2"].Group("jobs").Members().Configuration.IsVoter("n1"))
		})
	}
}
