package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestStatusListsVotersAndSpares(t *testing.T) {
	t.Parallel()
	cluster := &model.ClusterInfo{Nodes: []model.NodeInfo{
		{ID: "a", Voter: true, Zone: "x"}, {ID: "b", Voter: true, Absent: true}, {ID: "c", Leaving: true, Absent: true},
	}}
	nodes := []NodeJSON{{}, {NodeStatus: model.NodeStatus{Cluster: cluster}}}
	require.Empty(t, membershipLines(nodes))
	cluster.Voters = 3
	require.Equal(t, []string{"voters (3 wanted): a in x, b (absent)", "spares: c (stopped)"}, membershipLines(nodes))
}

func TestAStoppedNodeIsListedOnce(t *testing.T) {
	t.Parallel()
	var nodes []client.NodeStatus
	for id, address := range map[string]string{"n1": "n3:7411", "n2": "n3:17412"} {
		groups := []client.GroupStatus{{Members: []client.Member{{ID: "n3", Peer: "n3:7412", Client: address}}}}
		nodes = append(nodes, client.NodeStatus{Reachable: true, Groups: groups, Report: model.NodeStatus{ID: id}},
			client.NodeStatus{Endpoint: address, Err: client.ErrUnavailable})
	}
	listed := describeNodes(nodes, "")
	require.Len(t, listed, 3)
	require.Equal(t, "n3:7411", listed[2].Client)
}

func TestARefusedNodeIsASideOfASplit(t *testing.T) {
	t.Parallel()
	member := NodeJSON{Reachable: true, NodeStatus: model.NodeStatus{Cluster: &model.ClusterInfo{ID: "a"}}}
	refused := NodeJSON{foreign: true}
	require.True(t, hasTwoSides([]NodeJSON{member, refused}))
	require.False(t, hasTwoSides([]NodeJSON{member, {}}))
	require.False(t, hasTwoSides([]NodeJSON{refused}), "no node has reported anything to print")
}
