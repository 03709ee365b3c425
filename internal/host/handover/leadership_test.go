package handover

import (
	"cmp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A closing leader offers its groups to connected voters, the most advanced first. One that has
// only just become leader knows nothing of their logs yet.
func TestSuccessors(t *testing.T) {
	t.Parallel()
	var members raft.Configuration
	var links []node.PeerState
	for _, id := range []node.NodeID{"a", "b", "learner", "d", "e", "down"} {
		members.Members = append(members.Members, raft.Member{ID: id, Voter: id != "learner"})
		links = append(links, node.PeerState{ID: id, Connected: id != "down"})
	}
	slices.SortFunc(members.Members, func(a, b raft.Member) int { return cmp.Compare(a.ID, b.ID) })
	status := replica.Status{Members: raft.ConfigurationEntry{Configuration: members}, Peers: []raft.PeerStatus{
		{ID: "b", Heard: 5}, {ID: "learner", Match: 90, Heard: 9}, {ID: "d", Heard: 7},
		{ID: "e", Match: 80, Heard: 1}, {ID: "down", Match: 95},
	}}
	require.Equal(t, []node.NodeID{"e", "d", "b"}, successors(status, links))
	require.Empty(t, successors(replica.Status{Members: status.Members}, links), "a follower has none")
}
