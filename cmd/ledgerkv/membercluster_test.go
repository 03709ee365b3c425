package main

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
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
