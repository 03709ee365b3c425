package node_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// placeJobs creates the group "jobs" on n1 alone.
func (c *seeded) placeJobs() *node.Group {
	spec := node.NewGroup{Name: "jobs", SegmentSize: 1 << 16, Nodes: []node.NodeID{"n1"}}
	_, err := c.nodes["n1"].CreateGroup(testContext(c.t), spec)
	require.NoError(c.t, err)
	c.appendTo("n1", "jobs", "first")
	return c.nodes["n1"].Group("jobs")
}

func TestANodeGetsAPlacedReplicaBeforeItsVote(t *testing.T) {
	type calls = [][]node.MemberChange
	voter := func(id node.NodeID) node.MemberChange {
		return node.MemberChange{Kind: node.AddVoter, ID: id, Address: "memory:" + string(id)}
	}
	learner := node.MemberChange{Kind: node.AddLearner, ID: "n2", Address: "memory:n2"}
	successor := node.MemberChange{Kind: node.AddLearner, ID: "n2", Address: "memory:n2", Promote: true, Replaces: "n1"}
	promote := node.MemberChange{Kind: node.PromoteMember, ID: "n2"}
	for name, test := range map[string]struct {
		calls calls
		want  []node.NodeID
	}{
		"add":      {calls{{voter("n2")}}, []node.NodeID{"n1", "n2"}},
		"add two":  {calls{{voter("n2"), voter("n3")}}, []node.NodeID{"n1", "n2", "n3"}},
		"add back": {calls{{voter("n2")}, {remove("n2")}, {voter("n2")}}, []node.NodeID{"n1", "n2"}},
		"swap":     {calls{{voter("n2"), remove("n1")}}, []node.NodeID{"n2"}},
		"promote":  {calls{{learner}, {promote}}, []node.NodeID{"n1", "n2"}},
		"replace":  {calls{{successor}, {promote}}, []node.NodeID{"n2"}},
	} {
		for _, voters := range []int{0, 3} {
			for _, force := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s,voters=%d,force=%v", name, voters, force), func(t *testing.T) {
					withThree(t, func(o *node.Options) { o.Voters = voters }, func(t *testing.T, c *seeded) {
						g := c.placeJobs()
						for _, changes := range test.calls {
							changes[0].Force = force
							_, err := g.ChangeMembers(testContext(t), changes, nil)
							require.NoError(t, err)
						}
						time.Sleep(5 * time.Second)
						require.Equal(t, test.want, c.holders("jobs"))
						require.Equal(t, test.want, c.nodes["n2"].Group("jobs").Members().Configuration.Voters())
						c.appendTo("n2", "jobs", "second")
					})
				})
			}
		}
	}
}

func TestForceDoesNotMakeAGroupDependOnAMissingReplica(t *testing.T) {
	withThree(t, bySeeds, func(t *testing.T, c *seeded) {
		g, ctx := c.placeJobs(), testContext(t)
		add := node.MemberChange{Kind: node.AddVoter, ID: "n2", Address: "memory:n2", Force: true}
		pending, err := g.Internal().SubmitChange([]node.MemberChange{add}, nil)
		require.NoError(t, err)
		_, err = pending.Wait(ctx)
		require.ErrorAs(t, err, new(*raft.ChangeError))
		_, err = g.ChangeMembers(ctx, []node.MemberChange{add, {Kind: node.DemoteMember, ID: "n3"}}, nil)
		require.ErrorAs(t, err, new(*raft.ChangeError))
		require.Len(t, g.Members().Configuration.Members, 1)

		known, _ := c.nodes["n1"].Internal().Met("n2")
		add.Directory = known
		c.stop("n2")
		brief, cancel := context.WithTimeout(ctx, 3*time.Second)
		defer cancel()
		_, err = g.ChangeMembers(brief, []node.MemberChange{add}, nil)
		require.ErrorIs(t, err, node.ErrUncertain)
		c.appendTo("n1", "jobs", "second")
		c.run("n2")
		time.Sleep(10 * time.Second)
		require.Equal(t, []node.NodeID{"n1", "n2"}, g.Members().Configuration.Voters())
	})
}

func TestAConditionalSwapYieldsToAChangeBetweenItsSteps(t *testing.T) {
	for _, overtaken := range []bool{false, true} {
		withThree(t, bySeeds, func(t *testing.T, c *seeded) {
			g, ctx := c.placeJobs(), testContext(t)
			add := node.MemberChange{Kind: node.AddVoter, ID: "n2", Address: "memory:n2", Force: true}
			add.Directory, _ = c.nodes["n1"].Internal().Met("n2")
			c.stop("n2")
			swapped := make(chan error, 1)
			go func() {
				_, err := g.ChangeMembers(ctx, []node.MemberChange{add, remove("n1")}, new(g.Members().ID))
				swapped <- err
			}()
			time.Sleep(time.Second)
			if overtaken {
				other := node.MemberChange{Kind: node.AddLearner, ID: "n3", Address: "memory:n3"}
				_, err := g.ChangeMembers(ctx, []node.MemberChange{other}, nil)
				require.NoError(t, err)
			}
			c.run("n2")
			err := <-swapped
			require.Equal(t, overtaken, err != nil, "%v", err)
			time.Sleep(5 * time.Second)
			require.Equal(t, overtaken, c.nodes["n2"].Group("jobs").Members().Configuration.IsVoter("n1"))
		})
	}
}
