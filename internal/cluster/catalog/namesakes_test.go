package catalog

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

func TestATombstoneHasItsNameFromMemoryOrFromTheArchive(t *testing.T) {
	s := &State{Dropped: []raft.GroupID{4, 1}, Groups: []Group{
		{Definition: Definition{ID: 2, Name: "started"}, Placement: &Placement{}, Active: true, Dropped: true},
		{Definition: Definition{ID: 3, Name: "abandoned"}, Placement: &Placement{}, Dropped: true},
	}}
	s.prune()
	require.Empty(t, s.Groups)
	all := s.Namesakes(map[raft.GroupID]string{1: "archived"})
	require.Equal(t, Namesakes{{1, "archived", true}, {2, "started", true}, {4, "", true}}, all)
	require.Equal(t, all[2:], all.After(2))
}
