package client

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDrainNeedsBothMajoritiesOfAJointConfiguration(t *testing.T) {
	groups := []GroupStatus{{Name: "kv", Members: []Member{
		{ID: "n1", Voter: true, WasVoter: true}, {ID: "n2", Voter: true, WasVoter: true},
		{ID: "old", WasVoter: true}, {ID: "new", Voter: true},
	}}}
	var nodes []NodeStatus
	for _, id := range []string{"n1", "n2", "new", "old"} {
		var n NodeStatus
		n.ID, n.Groups = id, groups
		nodes = append(nodes, n)
	}
	noLeader, noQuorum := drainRisks(&nodes[0], nodes)
	require.NoError(t, noLeader)
	require.NoError(t, noQuorum)

	noLeader, noQuorum = drainRisks(&nodes[0], nodes[:3])
	require.NoError(t, noLeader)
	require.ErrorContains(t, noQuorum, "without n1 the old voters (n1, n2, old) have no quorum")
}

func TestDrainIgnoresACreatedGroupWithOneReplica(t *testing.T) {
	for _, declared := range []bool{false, true} {
		var n NodeStatus
		n.ID = "n1"
		n.Groups = []GroupStatus{{Name: "tmp", Members: []Member{{ID: "n1", Voter: true}}}}
		n.Report.Cluster = &ClusterInfo{Groups: []GroupInfo{{Name: "tmp", Declared: declared}}}
		noLeader, _ := drainRisks(&n, nil)
		require.Equal(t, declared, noLeader != nil)
	}
}
