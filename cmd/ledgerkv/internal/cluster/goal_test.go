package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
)

// TestWishesOfSeveralOperators: what another command has brought about meanwhile is not undone, and
// not taken for one's own.
func TestWishesOfSeveralOperators(t *testing.T) {
	t.Parallel()
	changes := func(w goal, members ...client.Member) ([]client.MemberChange, error) {
		return w.changes("kv", client.Members{Committed: true, Members: members})
	}
	n1, n2, n4 := client.Member{ID: "n1", Voter: true},
		client.Member{ID: "n2", Voter: true, Priority: 3},
		client.Member{ID: "n4", Peer: "a:4", Promote: true, Replaces: "n2"}

	add := addNode("n4", "a:4", false, true)
	wanted, err := changes(add, n1, n2)
	require.NoError(t, err)
	require.Len(t, wanted, 1)
	_, err = changes(add, n1, n2, client.Member{ID: "n4", Peer: "a:4", Promote: true})
	require.NoError(t, err)
	_, err = changes(add, n1, n2)
	require.ErrorContains(t, err, "another client has removed it meanwhile")

	_, err = changes(replaceNode("n2", "n5", "a:5"), n1, n2, n4)
	require.ErrorContains(t, err, "n4 is to replace n2 already")

	wanted, err = changes(replaceNode("n4", "n5", "a:5"), n1, n2, n4)
	require.NoError(t, err)
	require.Equal(t, []client.MemberChange{
		{Kind: client.RemoveMember, ID: "n4"},
		{Kind: client.AddLearner, ID: "n5", Address: "a:5", Promote: true, Replaces: "n2"},
	}, wanted,
		"n2 is still to be replaced")
}
