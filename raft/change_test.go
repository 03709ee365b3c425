package raft

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAMemberThatIsRemovedAndAddedInOneCallKeepsItsDirectory(t *testing.T) {
	c := Configuration{Members: []Member{{ID: "a", Voter: true}, {ID: "b", Voter: true, Directory: [16]byte{1}}}}
	changes := []MemberChange{{Kind: RemoveMember, ID: "b"}, {Kind: AddVoter, ID: "b"}}
	to, err := c.withChanges(changes)
	require.NoError(t, err)
	require.Equal(t, c.Members, to.Members)

	changes[1].Directory = [16]byte{2}
	_, err = c.withChanges(changes)
	require.ErrorContains(t, err, "must rejoin under a new id")
}
