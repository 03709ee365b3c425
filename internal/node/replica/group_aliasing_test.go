package replica

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

func TestMembersAndPeersAreCopies(t *testing.T) {
	h := newHandNode(t, 1, nodetest.Log())
	h.lead()
	g := &Group{h.r}
	want := g.Members().Configuration.Clone()
	g.Members().Configuration.Members[0].ID = "changed"
	require.Equal(t, want, g.Members().Configuration)

	change, err := g.SubmitChange([]raft.MemberChange{{Kind: raft.PromoteMember, ID: want.Members[0].ID}}, nil)
	require.NoError(t, err)
	h.settle()
	unchanged, known, err := change.Poll()
	require.True(t, known)
	require.NoError(t, err)
	unchanged.Configuration.Members[0].ID = "changed"
	require.Equal(t, want.Voters(), h.r.driver.core.Configuration().Configuration.Voters())

	n := newHandNode(t, 3, nodetest.Log()).r.Node
	n.Peers()[0].Addresses[0] = "changed"
	require.NotEqual(t, "changed", n.Peers()[0].Addresses[0])
}

func TestOpenCopiesPeers(t *testing.T) {
	peers := []model.Peer{{ID: "n1"}}
	n, err := openNode(config.Options{Dir: "/n1", FS: disk.New(1), Peers: peers, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	defer n.Close()
	peers[0].ID = "other"
	g, err := n.OpenGroup(nodetest.Log())
	require.NoError(t, err)
	require.Equal(t, []raft.NodeID{"n1"}, g.Members().Configuration.Voters())
}
