package clusterinfo_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/store/clusterinfo"
	"github.com/ledgerkv/ledgerkv/raft"
)

func TestANameStandsForOneMember(t *testing.T) {
	c := raft.Configuration{Members: []raft.Member{
		{ID: "n1", Voter: true}, {ID: "n1~00000001"}, {ID: "n2~00000001"}, {ID: "n2~00000002", Voter: true},
		{ID: "n3~00000001"},
	}}
	var labels []raft.NodeID
	for _, m := range c.Members {
		labels = append(labels, clusterinfo.Label(c, m.ID))
		found, _ := c.Find(clusterinfo.Label(c, m.ID))
		require.Equal(t, m, found)
	}
	require.Equal(t, []raft.NodeID{"n1", "n1~00000001", "n2~00000001", "n2", "n3"}, labels)
	for _, absent := range []raft.NodeID{raft.None, "n4", "n3~00000002"} {
		_, found := c.Find(absent)
		require.False(t, found, absent)
	}
}
