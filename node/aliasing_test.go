package node

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/raft"
)

func TestMembersAndPeersAreCopies(t *testing.T) {
	h := newHandNode(t, 1, handLog())
	h.lead()
	g := &Group{h.r}
	want := g.Members().Configuration.Clone()
	g.Members().Configuration.Members[0].ID = "changed"
	require.Equal(t, want, g.Members().Configuration)

	change, err := g.Internal().SubmitChange([]MemberChange{{Kind: raft.PromoteMember, ID: want.Members[0].ID}}, nil)
	require.NoError(t, err)
	h.settle()
	unchanged, known, err := change.Poll()
	require.True(t, known)
	require.NoError(t, err)
	unchanged.Configuration.Members[0].ID = "changed"
	require.Equal(t, want.Voters(), h.r.driver.core.Configuration().Configuration.Voters())

	n := newHandNode(t, 3, handLog()).r.node
	n.Peers()[0].Addresses[0] = "changed"
	require.NotEqual(t, "changed", n.Peers()[0].Addresses[0])
}

func TestOpenCopiesPeers(t *testing.T) {
	peers := []Peer{{ID: "n1"}}
	n, err := Open(Options{Dir: "/n1", FS: disk.New(1), Peers: peers, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	defer n.Close()
	peers[0].ID = "other"
	g, err := n.OpenGroup(handLog())
	require.NoError(t, err)
	require.Equal(t, []NodeID{"n1"}, g.Members().Configuration.Voters())
}
