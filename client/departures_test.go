package client_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A remote backup begins with Status too.
func TestStatusDoesNotWaitLongForAnAbsentNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gone := newPipeNode(t, "b", hang)
		a := newPipeNode(t, "a", give(&rpc.NodeStatus{
			ID:      "a",
			Groups:  []model.GroupStatus{{Members: []model.Member{{ID: "b", Client: gone.address}}}},
			Cluster: &model.ClusterInfo{Voters: 1, Nodes: []model.NodeInfo{{ID: "b", Absent: true}}},
		}))
		began := time.Now()
		nodes, err := newClient(t, func(*client.Options) {}, a).Status(t.Context())
		require.NoError(t, err)
		require.Less(t, time.Since(began), time.Second)
		require.Len(t, nodes, 2)
		require.ErrorContains(t, nodes[0].Err, "absent")
	})
}
