package server

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

func TestNewCopiesMembers(t *testing.T) {
	t.Parallel()
	members := []Member{{ID: "n1", Client: "127.0.0.1:1"}}
	s, err := New(Options{id: "n1", Members: members, Metrics: NewMetrics(), Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	defer s.Close()
	members[0].ID = "changed"
	require.Equal(t, "n1", s.membersOf(raft.Configuration{})[0].ID)
}
