package bridge_test

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/node"
)

func TestNilStaysNil(t *testing.T) {
	require.Nil(t, bridge.Node(nil))
	require.Nil(t, bridge.PublicNode(nil))
	require.Nil(t, bridge.Group(nil))
	require.Nil(t, bridge.PublicGroup(nil))
}

func TestEqualHandlesStayEqual(t *testing.T) {
	n, err := node.Open(node.Options{Dir: "data", FS: disk.New(1), Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	defer n.Close()
	g, err := n.OpenGroup(node.GroupOptions{ID: 1, Name: "log", SegmentSize: 1 << 16})
	require.NoError(t, err)

	require.Same(t, n, bridge.PublicNode(bridge.Node(n)))
	require.Same(t, g, bridge.PublicGroup(bridge.Group(g)))
	inner := bridge.Node(n).Group("log")
	require.Same(t, inner, bridge.Group(bridge.PublicGroup(inner)))
	require.Equal(t, g.ID(), inner.ID())
}

func TestOptionsKeepAUsersSettings(t *testing.T) {
	require.Equal(t, config.Options{Dir: "data", Voters: 3}, bridge.Options(node.Options{Dir: "data", Voters: 3}))
	require.Equal(t, config.GroupOptions{ID: 1, Name: "log"},
		bridge.GroupOptions(node.GroupOptions{ID: 1, Name: "log"}))
}
