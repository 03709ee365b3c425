package server_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
)

// TestStatusOfTheNode: the status has the disk's space and how many requests were answered.
func TestStatusOfTheNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		n, _ := c.leader("kv")
		n.disk.SetCapacity(1 << 30)
		before := call[rpc.NodeStatus](c, n, "", rpc.VerbStatus, &rpc.Empty{}).Requests
		call[rpc.PutResult](c, n, "kv", rpc.VerbPut, &rpc.PutArgs{Key: b("a")})
		require.Eventually(t, func() bool {
			st := call[rpc.NodeStatus](c, n, "", rpc.VerbStatus, &rpc.Empty{})
			return st.DiskTotal == 1<<30 && st.DiskFree > 0 && st.DiskFree < 1<<30 && st.Requests == before+1
		}, patience, time.Millisecond)
	})
}
