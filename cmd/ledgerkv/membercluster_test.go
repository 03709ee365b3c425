package main

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// slowMove is a cluster in which moving a group from n2 to n1 takes longer than a request may.
type slowMove struct {
	recorded atomic.Bool
	polls    atomic.Int32
	denied   rpc.Verb
}

// Handle refuses changes of single groups, which would remove the only copy.
func (n *slowMove) Handle(_ context.Context, call *rpc.Call) (rpc.Message, error) {
	cluster := model.ClusterInfo{
		ID: "c", Nodes: []model.NodeInfo{{ID: "n1", Voter: true}, {ID: "n2", Voter: true}},
		Groups: []model.GroupInfo{{ID: 9, Name: "big", Replicas: 1, Voters: []string{"n2"}}},
	}
	if n.recorded.Load() {
		cluster.Nodes = cluster.Nodes[:1]
	}
	switch call.Verb {
	case n.denied:
		return nil, &rpc.Error{Code: rpc.CodeDenied, Message: "lacks the right"}
	case rpc.VerbStatus:
		return &rpc.NodeStatus{ID: "n1", Cluster: &cluster}, nil
	case rpc.VerbCluster:
		return (*rpc.ClusterInfo)(&cluster), nil
	case rpc.VerbChangeCluster:
		n.recorded.Store(true)
		return nil, &rpc.Error{Code: rpc.CodeUncertain}
	case rpc.VerbMembers:
		holder := model.Member{ID: "n2", Voter: true}
		if n.recorded.Load() && n.polls.Add(1) > 4 {
			holder.ID = "n1"
		}
		return &rpc.MembersResult{Committed: true, Members: []model.Member{holder}}, nil
	}
	return nil, rpc.BadRequest("verb", "unexpected")
}

func TestARemovalWaitsForAMoveThatOutlastsItsRequest(t *testing.T) {
	t.Parallel()
	s := sessionWith(t, new(slowMove))
	require.Equal(t, "big: the members are changing\n", s.good("member", "remove", "n2", "--wait=false"))
	require.Equal(t, "big: the members are changing\nbig: n2 is no member\n", s.good("member", "remove", "n2"))
}

func TestARemovalWithFewerRightsNeverShrinksAPlacedGroup(t *testing.T) {
	t.Parallel()
	s := sessionWith(t, &slowMove{denied: rpc.VerbCluster})
	var out strings.Builder
	args := []string{"member", "remove", "n2", "--endpoints", s.endpoints}
	status := program().Run(t.Context(), args, cli.Streams{Out: &out, Err: &out}) // As in main, there is no deadline.
	require.Zero(t, status, out.String())
	require.Contains(t, out.String(), "n2 is no member")
	s = sessionWith(t, &slowMove{denied: rpc.VerbChangeCluster})
	require.Contains(t, s.run("member", "remove", "n2").err, "lacks the right")
}

func TestAForcedRemovalReachesTheClusterForANodeThatNoListHas(t *testing.T) {
	t.Parallel()
	cluster := new(slowMove)
	s := sessionWith(t, promptChange{cluster})
	r := s.run("member", "remove", "n7")
	require.Equal(t, cli.ExitNotFound, r.status)
	require.Contains(t, r.err, "add --force")
	require.False(t, cluster.recorded.Load())
	s.good("member", "remove", "n7", "--force")
	require.True(t, cluster.recorded.Load())
}

// promptChange is a cluster that accepts a change at once.
type promptChange struct{ *slowMove }

func (n promptChange) Handle(ctx context.Context, call *rpc.Call) (rpc.Message, error) {
	if call.Verb == rpc.VerbChangeCluster {
		n.recorded.Store(true)
		return &rpc.Empty{}, nil
	}
	return n.slowMove.Handle(ctx, call)
}

// stalledChange is a cluster that takes one change of its members, and never commits it.
type stalledChange struct {
	before, after []model.Member
	needsForce    bool
	changed       atomic.Bool
}

func (n *stalledChange) Handle(_ context.Context, call *rpc.Call) (rpc.Message, error) {
	cluster := model.ClusterInfo{ID: "c", Groups: []model.GroupInfo{{ID: 1, Name: "kv"}}}
	switch call.Verb {
	case rpc.VerbStatus:
		return &rpc.NodeStatus{ID: "n1", Cluster: &cluster, Groups: []model.GroupStatus{{ID: 1, Name: "kv"}}}, nil
	case rpc.VerbCluster:
		return (*rpc.ClusterInfo)(&cluster), nil
	case rpc.VerbMembers:
		if n.changed.Load() {
			return &rpc.MembersResult{Members: n.after}, nil
		}
		return &rpc.MembersResult{Members: n.before, Committed: true}, nil
	case rpc.VerbCheckChange, rpc.VerbChange, rpc.VerbChangeCluster:
		var args rpc.ChangeArgs
		if err := call.Decode(&args); err != nil {
			return nil, err
		}
		if n.needsForce && !args.Changes[0].Force {
			return nil, rpc.BadRequest("changes", "no majority responds")
		}
		n.changed.Store(call.Verb != rpc.VerbCheckChange)
		return &rpc.Empty{}, nil
	}
	return nil, rpc.BadRequest("verb", "unexpected")
}

func TestAMemberChangeCanBeForcedAndLeftPending(t *testing.T) {
	t.Parallel()
	peer, moved := testproc.Address(t), testproc.Address(t)
	n1 := model.Member{ID: "n1", Voter: true, Peer: peer}
	n2 := model.Member{ID: "n2", Voter: true}
	n3 := model.Member{ID: "n3"}
	for _, test := range []struct {
		line       string
		needsForce bool
		after      []model.Member
	}{
		{"member add --voter n4=" + moved, true, []model.Member{n1, n2, n3, {ID: "n4", Voter: true, Peer: moved}}},
		{"member replace n2 n1=" + peer, true, []model.Member{n1, n3}},
		{"member remove n2", true, []model.Member{n1, n3}},
		{"member promote n3", true, []model.Member{n1, n2, {ID: "n3", Voter: true}}},
		{"member demote n2", true, []model.Member{n1, {ID: "n2"}, n3}},
		{"member address n3=" + moved, false, []model.Member{n1, n2, {ID: "n3", Peer: moved}}},
		{"priority n3=7", false, []model.Member{n1, n2, {ID: "n3", Priority: 7}}},
	} {
		for _, scope := range []string{"", " --group kv"} {
			n := &stalledChange{before: []model.Member{n1, n2, n3}, after: test.after, needsForce: test.needsForce}
			s := sessionWith(t, n)
			args := strings.Fields(test.line + scope + " --wait=false -o json")
			if test.needsForce {
				require.Contains(t, s.run(args...).err, "no majority responds", args)
				args = append(args, "--force")
			}
			require.JSONEq(t, `{"groups": [{"group": "kv", "done": false, "waiting": "the members are changing"}]}`,
				s.good(args...), args)
		}
	}
}
