package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestAnOlderNodesWildcardsAreShownWithItsHost(t *testing.T) {
	report := model.NodeStatus{ID: "n1", Client: "0.0.0.0:7411", Peer: "[::]:7412", Admin: "127.0.0.1:7413"}
	n := describeNodes([]client.NodeStatus{{Endpoint: "host:7411", Reachable: true, Report: report}}, "")[0]
	require.Equal(t, []string{"host:7411", "host:7412", "127.0.0.1:7413", ""}, []string{n.Client, n.Peer, n.Admin, n.Etcd})
}
